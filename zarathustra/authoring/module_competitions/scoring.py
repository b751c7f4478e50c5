"""Writes the evaluator of a module's competition, and scores the baseline both in torch and as operators will."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from math import ceil, log2, prod, sqrt
from statistics import stdev
from typing import Any, Final

import numpy as np
import torch

from zarathustra.authoring.competitions.flooding import round_gain_up
from zarathustra.authoring.continuous.direction import infer_direction
from zarathustra.authoring.continuous.torch_model import map_arrays
from zarathustra.authoring.module_competitions.counted_labels import list_chosen_labels, read_labels
from zarathustra.authoring.module_competitions.metric_keys import describe_metric
from zarathustra.authoring.module_competitions.options import ModuleOptions
from zarathustra.authoring.module_competitions.pipeline import Pipeline
from zarathustra.converters.modules import ConvertedModule
from zarathustra.converters.modules.state import copy_for_evaluation
from zarathustra.converters.modules.verification import DIFFERS
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Finding, Refusal, Rule
from zarathustra.core.promotion import mean_score
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Micro
from zarathustra.datasets.arrays import Arrays, count_rows, select_rows
from zarathustra.drafting.baselines.validation import PseudoValues, is_clearly_better
from zarathustra.drafting.options import Options
from zarathustra.drafting.parts import BATCH_VALUES, describe_scoring
from zarathustra.formats.evaluators.goals import MEAN, Goal
from zarathustra.formats.evaluators.holdout import BLOCKS
from zarathustra.formats.evaluators.numbers import MAX_BOUND
from zarathustra.formats.metrics import get_metric
from zarathustra.formats.metrics.positions import Positions
from zarathustra.formats.model_file import read_model
from zarathustra.formats.preprocessing import Array
from zarathustra.formats.spec import ProjectSpec
from zarathustra.scoring.engines import build_graph
from zarathustra.scoring.holdout import join_blocks, score_blocks, validate_baseline
from zarathustra.scoring.rows import RowScorer
from zarathustra.sdk.evaluation.label_check import are_probabilities, list_constants

BATCH_ROWS: Final = 8  # a language model's logits are large
PROBED_ROWS: Final = 64
PLAIN_ERRORS: Final = (0.05, 1.5)  # scores have six decimals, and the contracts allow a margin of at most 0.01
# The two scores may differ by this share of their standard error, because rounding can change a few rows' top class.
MAX_DISAGREEMENT: Final = 0.2
CLEAR_LEAD: Final = 3  # standard errors
EXTREME_OUTPUTS: Final = (0.0, 1e9, -1e9)
USELESS: Final = (
    "Your module is not clearly better than {}, so the prize is easy to win. Is it trained, and does it get its inputs "
    "and classes as in training?"
)
SOFTMAX: Final = (
    "The outputs are probabilities, but are scored as logits, so an entry could win just by being more confident. "
    "Remove the softmax, or pass `call=lambda model, x: model(x).log()`."
)
SIGMOID: Final = (
    "The outputs look like probabilities, but are scored as logits, so an entry could win just by shifting them. "
    "Remove the sigmoid, or pass `call=lambda model, x: model(x).logit()`."
)


def run_in_torch(pipeline: Pipeline, rows: Arrays) -> Array:
    """Return the graph's outputs as rows × columns. Raises Invalid if one is not finite."""
    return np.concatenate(list(_iter_outputs(pipeline, rows)))


def _iter_outputs(pipeline: Pipeline, rows: Arrays) -> Iterator[Array]:
    """Yield each batch's outputs up to the first that is not finite, and then count the failures and raise Invalid."""
    module, failed = copy_for_evaluation(pipeline.module).requires_grad_(False), 0
    for batch in _split_batches(rows):
        outputs = pipeline.run(module, pipeline.to_batch(batch)).detach()
        columns = outputs.reshape(len(outputs), -1).double().numpy()
        failed += int(np.count_nonzero(~np.isfinite(columns).all(axis=1)))
        if not failed:
            yield columns
    if failed:
        why = f"the module or its loss returns NaN or infinity for {failed:,} of {count_rows(rows):,} test rows"
        raise Invalid(Reason.NOT_FINITE, f"{why}. Look for a division by 0, as with an empty mask or text")


def _split_batches(rows: Arrays) -> Iterator[Arrays]:
    """Yield batches of nearly equal size. None has a single row, which `squeeze` would mistake."""
    count = count_rows(rows)
    return (select_rows(rows, part) for part in np.array_split(np.arange(count), ceil(count / BATCH_ROWS)))


def build_evaluator(
    pipeline: Pipeline,
    parts: Sequence[Arrays],
    own: ModuleOptions,
    options: Options,
    *,
    width: int,
    layout: Positions | None = None,
) -> dict[str, Any]:
    """Return the evaluator for a graph with `width` outputs, without its scale. Raises Invalid for unfit labels."""
    labels = {name: np.concatenate([part[name] for part in parts]) for name in pipeline.labels}
    scoring: dict[str, Any]
    if pipeline.loss is None:
        (target,) = pipeline.targets
        scoring = {"target": target, **describe_metric(target, labels[target], width, layout, own, options)}
    else:
        scoring = {"metric": MEAN, "name": own.name or "loss", "best": 0, "scale": 1}
    if pipeline.weight:
        weights = labels[pipeline.weight]
        if weights[0].size != 1 or weights.min() < 0:
            raise Invalid(Reason.BAD_DATA, f"the weight {pipeline.weight!r} must be one number of 0 or more per row")
        scoring["weight"] = pipeline.weight
    scoring["inputs"] = {name: {"generator": "data"} for name in pipeline.graph_inputs}
    evaluator = describe_scoring("", {"labels": {name: values[0].size for name, values in labels.items()}}, scoring)
    return list_chosen_labels(evaluator, own.labels, width)


def choose_scale(evaluator: Mapping[str, Any], outputs: Array, hidden: Arrays, own: ModuleOptions) -> dict[str, Any]:
    """Return the evaluator's keys that put the baseline's score near −1. A power of two reveals little of the rows."""
    metric = get_metric(evaluator["metric"])
    if metric.is_own_loss:
        weights = hidden[evaluator["weight"]].ravel() if "weight" in evaluator else np.ones(len(outputs))
        return _scale_loss(outputs[:, 0], weights.astype(float), own)
    if not metric.unit_power:
        return {}
    errors = np.abs(outputs - hidden[evaluator["target"]].reshape(outputs.shape))
    typical = np.mean(errors**metric.loss_power) ** (1 / metric.loss_power)
    if not typical or PLAIN_ERRORS[0] <= typical**metric.unit_power <= PLAIN_ERRORS[1]:
        return {}
    return {"target_scale": min(2.0 ** ceil(log2(typical)), MAX_BOUND)}


def _scale_loss(values: Array, weights: Array, own: ModuleOptions) -> dict[str, float]:
    if not weights.any():
        raise Invalid(Reason.BAD_DATA, "all test rows have the weight 0")
    sign, best = -1 if own.higher_is_better else 1, float(own.best or 0)
    mean = np.average(values, weights=weights)
    if own.best is None and (own.higher_is_better or values.min() < 0):
        raise Invalid(Reason.BAD_SETTING, f"pass `best`, the value of a perfect model. Your module has {mean:.4g}")
    if not sign * (mean - best) > 0 or abs(best) > MAX_BOUND:
        why = f"`best` must be better than your module's {mean:.4g}, and within ±{MAX_BOUND:,.0f}, but is {best:g}"
        raise Invalid(Reason.BAD_SETTING, f"{why}. Correct it, or `higher_is_better`")
    distance = np.average(np.abs(values - best), weights=weights)
    return {"best": best, "scale": sign * 2.0 ** -ceil(log2(distance))}


def settle_direction(pipeline: Pipeline, test: Arrays, own: ModuleOptions) -> ModuleOptions:
    """Fill in the direction that `best` implies for the owner's loss. Raises Invalid if it implies none."""
    if own.best is None or own.higher_is_better is not None:
        return own
    values = run_in_torch(pipeline, _sample_rows(test))[:, 0]
    return replace(own, higher_is_better=infer_direction(own.best, float(values.mean()), (values.min(), values.max())))


def _sample_rows(rows: Arrays) -> Arrays:
    return select_rows(rows, np.linspace(0, count_rows(rows) - 1, PROBED_ROWS).astype(int))


def check_loss(pipeline: Pipeline, hidden: Arrays, *, is_higher_better: bool) -> list[Finding]:
    """Test that the owner's loss rates the module above two kinds of useless predictions, and return findings.

    The module's predictions for other rows show whether the loss has the right direction. Constant outputs show whether
    an entrant could exploit it. Raises Invalid if the direction is clearly wrong.
    """
    lead_over_other_rows, *leads_over_constants = _measure_leads(pipeline, hidden, is_higher_better=is_higher_better)
    if lead_over_other_rows < -2 * CLEAR_LEAD:
        why = "`loss` rates your module's predictions worse than its predictions for other rows"
        raise Refusal.of(Rule.REVERSED_LOSS, f"{why}: check `higher_is_better`, which is {is_higher_better}")
    for value, lead in zip(EXTREME_OUTPUTS, leads_over_constants, strict=True):
        if lead < -CLEAR_LEAD:
            message = f"A model that always returns {value:g} beats your module, and could win."
            remedy = "Train the module, and use torch's own losses, which are safe from rounding."
            return [Finding(Rule.CONSTANT_WINS, message, remedy)]
    if lead_over_other_rows > 1:
        return []
    return [Finding(Rule.USELESS_BASELINE, USELESS.format("its own predictions for other rows"))]


def _measure_leads(pipeline: Pipeline, hidden: Arrays, *, is_higher_better: bool) -> list[float]:
    """Return by how many standard errors the module beats its predictions for other rows, and each extreme output.

    These are paired t-statistics on a sample of the rows. A constant that was not tried gets NaN.
    """
    module = copy_for_evaluation(pipeline.module).requires_grad_(False)
    differences = []
    for batch in map(pipeline.to_batch, _split_batches(_sample_rows(hidden))):
        outputs = pipeline.predict(module, batch)
        of_other_rows = map_arrays(outputs, lambda _, output: output.roll(1, 0) if output.ndim else output)
        constant_losses = [_apply_to_constant(pipeline, outputs, batch, value) for value in EXTREME_OUTPUTS]
        useless_losses = torch.stack([pipeline.apply_loss(of_other_rows, batch), *constant_losses])
        differences.append((useless_losses - pipeline.apply_loss(outputs, batch)).detach().double())
    sign = -1 if is_higher_better else 1
    row_leads = sign * torch.cat(differences, dim=1)  # useless predictions × rows
    standard_errors = row_leads.std(dim=1) / sqrt(PROBED_ROWS)
    return (row_leads.mean(dim=1) / standard_errors).tolist()


def _apply_to_constant(pipeline: Pipeline, outputs: Any, batch: dict[str, torch.Tensor], value: float) -> torch.Tensor:
    """Return the loss of outputs that all have this value, or NaN if the module seems unable to return it."""
    is_bounded = isinstance(outputs, torch.Tensor) and bool(outputs.abs().max() <= 1 or outputs.max() <= 0)
    if not is_bounded:  # as probabilities and their logarithms are
        with suppress(Invalid):
            return pipeline.apply_loss(map_arrays(outputs, lambda _, output: torch.full_like(output, value)), batch)
    return torch.full((count_rows(batch),), torch.nan)


def score_in_torch(
    pipeline: Pipeline, spec: ProjectSpec, test_set: bytes, hidden: Arrays, outputs: Array | None
) -> tuple[Micro, list[Finding]]:
    """Return the baseline's score and findings about it. `outputs` is None if each position has logits."""
    evaluator = spec.load_evaluator(test_set, BLOCKS)
    (goal,), scorer = evaluator.goals, RowScorer.of(*evaluator.goals)
    blocks = evaluator.iter_blocks(spec.architecture.inputs)
    targets = np.concatenate([evaluator.compute_targets(block)[0] for block in blocks])

    def score(predictions: Iterable[Array]) -> PseudoValues:
        return join_blocks(spec.fixed_architecture, evaluator, _measure_batches(scorer, predictions, targets)).scores

    extremes, are_normalized = [], []

    def predict(batch: Array) -> Array:
        extremes.extend([batch.min(), batch.max()])
        are_normalized.append(_sums_to_one(goal, batch))
        return scorer.to_predictions(batch)

    # The logits of all positions can take gigabytes.
    scores = score(map(predict, _iter_outputs(pipeline, hidden) if outputs is None else [outputs]))
    if pipeline.loss is not None:
        return mean_score(scores), []
    weights = None if pipeline.weight is None else hidden[pipeline.weight].ravel().astype(np.float64)
    width = prod(spec.architecture.output_shapes[0])
    constants = list_constants(goal, targets, weights, width)
    best_constant = max((score(_repeat(scorer.to_predictions(row[None]), len(targets))) for row in constants), key=sum)
    findings = []
    if not is_clearly_better(scores, best_constant):
        findings.append(Finding(Rule.USELESS_BASELINE, USELESS.format("a constant")))
    if are_probabilities(goal, np.array(extremes)) and _needs_logits(goal, width):
        findings.append(Finding(Rule.PROBABILITY_OUTPUTS, SOFTMAX if all(are_normalized) else SIGMOID))
    return mean_score(scores), findings


def _needs_logits(goal: Goal, width: int) -> bool:
    """Return whether a final sigmoid or softmax changes the score. Neither changes a ranking or the top class."""
    logits = goal.positions.logits if goal.positions else width
    is_compared_with_zero = goal.definition.uses_top_class and (logits == 1 or goal.has_tags)
    return goal.definition.takes_log_of_probability or is_compared_with_zero


def _sums_to_one(goal: Goal, outputs: Array) -> bool:
    """Return whether each row or position has outputs for several classes, whose sum is 1."""
    by_class = goal.positions.arrange(outputs) if goal.positions else outputs
    return not goal.has_tags and by_class.shape[-1] > 1 and np.allclose(by_class.sum(axis=-1), 1, atol=0.01)


def measure_muting_gain(pipeline: Pipeline, goal: Goal, hidden: Arrays, outputs: Array | None, mask: Array) -> Micro:
    """Return what the module gains if `mask` is added to each row's logits, so that it never predicts some classes.

    The gain is rounded up to two digits, because it becomes public and would be a checksum of the hidden labels.
    """
    scorer, (targets, weights) = RowScorer.of(goal), read_labels(pipeline, hidden)
    plain, muted, start = [], [], 0
    for batch in _iter_outputs(pipeline, hidden) if outputs is None else [outputs]:
        labels = targets[start : start + len(batch)]
        plain.append(scorer.measure(batch, labels))
        muted.append(scorer.measure(batch + mask, labels))
        start += len(batch)
    before, after = (sum(scorer.score(np.concatenate(parts), targets, weights) or ()) for parts in (plain, muted))
    return round_gain_up(float(after - before)) if after > before else Micro(0)


def _measure_batches(scorer: RowScorer, predictions: Iterable[Array], targets: Array) -> Array:
    measured, start = [], 0
    for batch in predictions:
        measured.append(scorer.measure_predictions(batch, targets[start : start + len(batch)]))
        start += len(batch)
    return np.concatenate(measured)


def _repeat(row: Array, count: int) -> Iterator[Array]:
    """Yield batches that have `count` copies of a row in all."""
    batch_rows = max(1, BATCH_VALUES // row.size)
    return (np.repeat(row, min(batch_rows, count - start), axis=0) for start in range(0, count, batch_rows))


def score_as_operators(spec: ProjectSpec, files: ConvertedModule, test_set: bytes, expected: Micro) -> PseudoValues:
    """Score the baseline with the operators' engine. Raises Invalid unless it has the score that torch has computed."""
    network, tensors = read_model(spec.architecture, files.weights, files.base)
    scores = score_blocks(network, build_graph(network, tensors), spec.load_evaluator(test_set, BLOCKS)).scores
    validate_baseline(scores)
    tolerance = max(MAX_DISAGREEMENT * stdev(scores) / sqrt(BLOCKS), abs(expected) / 10_000, 1)
    if abs(mean_score(scores) - expected) > tolerance:
        found, wanted = map(spec.measure.format_score, (mean_score(scores), expected))
        raise Refusal.of(Rule.INEXACT_CONVERSION, DIFFERS.format(f", with {found} instead of {wanted}"))
    return scores
