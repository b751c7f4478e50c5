"""Turns the owner's evaluator into the file that operators run, by trying it on the owner's module."""

import secrets
import time
from collections.abc import Iterator, Mapping, Sequence
from copy import deepcopy
from dataclasses import dataclass, replace
from functools import cached_property, partial
from math import inf
from typing import Final, SupportsFloat

import numpy as np

from zarathustra.authoring.continuous import limits, sizing, supervised
from zarathustra.authoring.continuous.attached_data import check_data
from zarathustra.authoring.continuous.comparison import check_wrapper
from zarathustra.authoring.continuous.direction import require_direction
from zarathustra.authoring.continuous.drafts import ContinuousOptions
from zarathustra.authoring.continuous.goals import Objective, choose_scale, count_samples_for_goal
from zarathustra.authoring.continuous.non_finite import check_non_finite_outputs
from zarathustra.authoring.continuous.own_code import OwnFile, generate_arrays
from zarathustra.authoring.continuous.signature import Signature
from zarathustra.authoring.continuous.torch_model import TorchModel, list_arrays
from zarathustra.authoring.continuous.trial import TorchTrial, check_variety, repeat_trial, score_in_torch
from zarathustra.authoring.continuous.wrapper import SCALED_LOSSES, Wrapper, write_evaluator
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Finding, Rule
from zarathustra.core.promotion import MIN_ROUNDS
from zarathustra.core.reasons import Reason
from zarathustra.core.statistics.worst_half import get_batching
from zarathustra.formats import versions
from zarathustra.formats.architecture import Architecture
from zarathustra.formats.evaluators.evaluator import DEFAULT_SAMPLES
from zarathustra.formats.metrics import Metric
from zarathustra.formats.python_imports import GOAL_IMPORTS, iter_imports, remove_unreachable_blocks, validate_imports
from zarathustra.formats.work import Effort
from zarathustra.scoring.owner_code.arrays import Array

FEW_SAMPLES: Final = 32
ROUND_SECONDS: Final = 0.5  # the goal for a round whose size the owner leaves open
LARGE_MODEL_ACTIVATIONS: Final = 2**28  # of one call in torch, which keeps them for gradients
SAMPLE_BYTES: Final = 4 * 2**20
FEW_COLUMNS: Final = 16  # so few are features with their own units, and not the points of a field
TINY: Final = 1e-8
TINY_VALUES: Final = Finding(
    Rule.FLOAT32_LIMITS,
    "Some inputs, outputs or targets are below 1e-8. Operators round values below 1e-12 to 0, so a trained model may "
    "score worse than in torch.",
    "Choose units in which the model's values are near 1.",
)
DOUBLE_PRECISION: Final = Finding(
    Rule.FLOAT32_LIMITS,
    "Your module is in float64, but operators compute in float32, so a trained model may score worse than in torch.",
    "If its outputs need more than six digits, move large constant offsets into the evaluator.",
)


@dataclass(frozen=True)
class PreparedEvaluator:
    """The evaluator to publish, and what its trial showed. `sample` holds training data, if the file generates any."""

    file: OwnFile
    wrapper: Wrapper
    trial: TorchTrial
    size: limits.Size
    sample: Sequence[Array]

    @cached_property
    def source(self) -> bytes:
        return write_evaluator(self.file, self.wrapper)

    @property
    def data(self) -> bytes:
        """The data file to publish, with any packages."""
        return self.wrapper.packed_data or self.file.data


@dataclass(frozen=True)
class Training:
    """Published training data for contributors, and the wrapper's setting that names a loss for them."""

    sample: Sequence[Array]
    settings: Mapping[str, str]
    findings: Sequence[Finding] = ()


def validate_evaluator(file: OwnFile, options: ContinuousOptions) -> None:
    """Raise Invalid for the mistakes that show without running the file."""
    if options.goal is not None and (not isinstance(options.goal, SupportsFloat) or isinstance(options.goal, bool)):
        raise Invalid(Reason.BAD_ARGUMENT, f"the goal must be a number in your metric's unit, not {options.goal!r}")
    if file.find_function(SCALED_LOSSES):
        why = f"{file.path.name} is a published evaluator: pass your original file, or delete the code that was added"
        raise Invalid(Reason.BAD_EVALUATOR, why)
    imports = dict(iter_imports(remove_unreachable_blocks(deepcopy(file.tree))))
    if options.packages is None:
        validate_imports(imports, GOAL_IMPORTS | {versions.__name__})
    if file.find_function("evaluate"):
        if options.goal is not None:  # otherwise one later error asks for both, once the baseline is measured
            require_direction("evaluate", higher_is_better=options.higher_is_better, best=options.best)
        return
    if not file.find_function("generate"):
        why = f"{file.path.name} must define a function evaluate(model, rng), or generate(rng, n)"
        raise Invalid(Reason.BAD_EVALUATOR, why)
    if options.metric is None:
        why = f"{file.path.name} has no evaluate(model, rng): define it, or name a metric of {supervised.OPTIONS}"
        raise Invalid(Reason.BAD_SETTING, why)
    if options.higher_is_better not in (None, supervised.find_metric(options.metric).is_higher_better):
        raise Invalid(Reason.BAD_SETTING, f"{options.metric} itself decides whether higher is better: leave that out")


def prepare_evaluator(
    file: OwnFile, signature: Signature, architecture: Architecture, options: ContinuousOptions, findings: list[Finding]
) -> PreparedEvaluator:
    """Run the evaluator in torch, derive its scale and settings, and add to `findings`. Raises Invalid if it fails."""
    declared = limits.read_declared_settings(file)
    metric = None if file.find_function("evaluate") else supervised.find_metric(options.metric or "")
    if metric:
        file = _add_metric(file, signature.model, architecture, metric, declared)
    single = score_in_torch(file, signature, options.metric, declared.get("LOSS_RANGE", inf), options.torch_rounds)
    findings += check_variety(single)
    objective = build_objective(metric, options, single.baseline.mean)
    if file.settings is not None:  # the owner has not written this test
        objective = replace(objective, has_fixed_direction=True, sample_name=options.sample_name)
    choose_size = partial(
        sizing.choose_size,
        single,
        architecture,
        declared,
        has_fixed_calls=metric is not None,
        longest_round_seconds=options.longest_round_seconds,
    )
    wanted_samples = max(sizing.FULL_ROUND, count_samples_for_goal(single.baseline, objective))
    trial, size = single, choose_size(wanted_samples=wanted_samples if file.settings is None else 0)
    if size.repetition.runs > 1:
        options.progress(f"repeating the test {size.repetition.runs:,} times in each round")
        trial = repeat_trial(single, file, signature, options.metric, size.repetition) or single
        size = choose_size(wanted_samples=0) if trial is single else size
    scale, about_goal = choose_scale(trial.baseline, objective, get_batching(size.effort.rounds).size)
    settings: dict[str, float | str] = {"SAMPLES": size.effort.samples, "CALLS": size.effort.times}
    if declared.get("HANDLES_NON_FINITE"):
        findings += check_non_finite_outputs(file, signature, single, scale, max_calls=size.effort.times)
        settings["HANDLES_NON_FINITE"] = True

    rows = min(size.effort.samples, DEFAULT_SAMPLES)
    training = prepare_training(file, signature, metric, rows=rows)
    needs_adapter = signature.needs_adapter or any(trial_round.needs_adapter for trial_round in trial.rounds)
    wrapper = Wrapper(
        scale,
        {**settings, **training.settings},
        highest_loss=trial.highest_loss if trial.highest_loss < inf else None,
        adapter=signature.adapter if needs_adapter else "",
        repetition=size.repetition,
    )
    findings += [
        *check_wrapper(file, wrapper, signature, trial, rows=rows if training.sample else 0),
        *about_goal,
        *size.findings,
        *training.findings,
        *check_data(file, signature, trial, options.metric),
        *supervised.check_pooled_outputs(file, signature.model, metric),
        *_check_own_clip(trial),
        *_check_precision(signature, training.sample),
    ]
    return PreparedEvaluator(file, wrapper, trial, size, training.sample)


def build_objective(metric: Metric | None, options: ContinuousOptions, baseline: float) -> Objective:
    """Return the objective of a built-in metric, or else of the owner's `evaluate`, whose mean is `baseline`."""
    goal, best = (None if value is None else float(value) for value in (options.goal, options.best))
    if metric:
        perfect = 1.0 if metric.is_higher_better else 0.0
        return Objective(metric.label, metric.is_higher_better, goal, perfect if best is None else best, True)
    is_score = options.higher_is_better or (options.higher_is_better is None and best is not None and best > baseline)
    return Objective(options.metric or ("score" if is_score else "loss"), options.higher_is_better, goal, best)


def prepare_training(file: OwnFile, signature: Signature, metric: Metric | None, *, rows: int) -> Training:
    """Generate the sample of training data, and choose the loss with which the pulled script trains on such data."""
    sample, settings = [], {}
    try:
        sample = _generate_sample(file, rows) if file.find_function("generate") else []
        with file.explaining_errors():
            # A large model may not fit in memory on more samples than the evaluator passes.
            count = min(256, max(FEW_SAMPLES, rows))
            batch, flat = [array[:count] for array in sample], TorchModel(signature.model.module, signature.example)
            if batch and signature.is_plain and (loss := supervised.choose_training_loss(flat, batch, metric)):
                settings = {"TRAINING_LOSS": loss.value}
    except Invalid as error:
        why = f"Contributors cannot train on the data of generate(rng, n): {error.message.rstrip('.')}."
        return Training(sample, {}, [Finding(Rule.INCOMPLETE_KIT, why)])
    return Training(sample, settings)


def _check_own_clip(trial: TorchTrial) -> Iterator[Finding]:
    if any(trial_round.values.max() > trial.highest_loss for trial_round in trial.rounds):
        why = f"Some of your module's losses exceed your LOSS_RANGE, and count as {trial.highest_loss:g}."
        yield Finding(Rule.CLIPPED_LOSSES, why)


def _check_precision(signature: Signature, sample: Sequence[Array]) -> Iterator[Finding]:
    """Warn of the limits of float32, which an untrained module is too imprecise to show in its score."""
    if signature.model.is_double:
        yield DOUBLE_PRECISION
    arrays = [*signature.example, *list_arrays(signature.result).values(), *sample]
    sizes = [
        np.abs(1.0 * one).max(axis=0 if np.ndim(one) == 2 and one.shape[1] <= FEW_COLUMNS else None) for one in arrays
    ]
    if any(((size > 0) & (size < TINY)).any() for size in sizes):
        yield TINY_VALUES


def _add_metric(
    file: OwnFile, model: TorchModel, architecture: Architecture, metric: Metric, declared: Mapping[str, float]
) -> OwnFile:
    """Add `evaluate` for the owner's SAMPLES, or else for as many as operators can score quickly."""
    started = time.thread_time()
    data = generate_arrays(file, FEW_SAMPLES)
    seconds, samples = (time.thread_time() - started) / FEW_SAMPLES, limits.LARGE_ROUND
    while samples > FEW_SAMPLES and (
        samples * architecture.activations > LARGE_MODEL_ACTIVATIONS
        or samples * seconds > ROUND_SECONDS
        or not limits.fits_budget(architecture, Effort(samples, MIN_ROUNDS))
    ):
        samples //= 2
    return supervised.add_evaluate(file, model, data, metric, int(declared.get("SAMPLES", samples)))


def _generate_sample(file: OwnFile, rows: int) -> list[Array]:
    """Generate about as much training data as one evaluation does, within SAMPLE_BYTES."""
    first = generate_arrays(file, rows, secrets.token_bytes(16))
    limit = max(1, SAMPLE_BYTES // sum(one[0].nbytes for one in first))
    more = [generate_arrays(file, rows, secrets.token_bytes(16)) for _ in range(min(MIN_ROUNDS - 1, limit // rows))]
    with file.explaining_errors():
        return [np.concatenate(parts)[:limit] for parts in zip(first, *more, strict=True)]
