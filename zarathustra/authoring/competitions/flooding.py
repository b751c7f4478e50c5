"""Estimates the gain from flooding: registering many variations of the baseline, and claiming with the luckiest.

A variation shifts or scales all outputs, and adds noise that depends on a hash of the row. Luck grows in proportion to
the noise and the harm with its square, so one amount of noise is best, and the estimate searches for it. It is no
bound: an attacker who predicts better which rows have large errors gains more.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import partial
from itertools import product
from math import ceil, inf, prod, sqrt
from statistics import NormalDist
from typing import Final

import numpy as np

from zarathustra.core.types import Micro
from zarathustra.drafting.tensors import GROUP
from zarathustra.formats.evaluators.holdout import BLOCKS
from zarathustra.formats.model_file import read_model
from zarathustra.formats.preprocessing import Array
from zarathustra.formats.spec import ProjectSpec
from zarathustra.scoring.engines import build_graph
from zarathustra.scoring.metrics import MICRO
from zarathustra.scoring.rows import RowScorer

VARIATIONS: Final = 10_000
CONFIDENCE: Final = 0.95
# An attacker learns the errors' sizes from the training rows, and so gains more than we can from the hidden ones.
SIZE_ALLOWANCE: Final = 1.4
MAX_ROWS, MAX_CELLS, MIN_SAMPLE = 50_000, 200_000, 2_000  # a larger test set is sampled
MAX_COLUMNS: Final = 8  # whose shifts are tried
MAX_FEATURES: Final = 100  # from which the size of the errors is predicted
STEPS: Final = tuple(2.0**power for power in range(-8, 3))  # in logits, or in typical errors
ERROR_QUANTILES: Final = (0.7, 0.9, 0.95, 0.98, 0.99, 0.995, 0.998)  # above which rows get all the noise
PERIODS: Final = (8, 32, 128)  # into which a variation may divide a test set by time, and shift each
TEXT_SCALES: Final = tuple(np.geomspace(0.5, 2, 41))
PILOT_DRAWS, FLIP_DRAWS, DRAWS = 12, 48, 128

Variation = Callable[[np.random.Generator], Array]  # samples a variation's outputs


def compute_rarity(variations: int) -> float:
    """Return how many standard deviations above the mean the luckiest variation stays below, 19 times in 20."""
    return NormalDist().inv_cdf(CONFIDENCE ** (1 / variations))


DEVIATIONS: Final = compute_rarity(VARIATIONS)


@dataclass(frozen=True)
class Luck:
    """A bot's gain in score: from shifting and scaling all outputs, and then from noise, which more rows reduce."""

    calibration: float
    noise: float

    @property
    def margin(self) -> Micro:
        """The whole gain, rounded up to two digits, so that it can be published without revealing a label."""
        return round_gain_up(self.calibration + self.noise)


@dataclass(frozen=True)
class Sample:
    """The baseline's outputs on a `share` of the test set. Inputs, outputs and targets are rows × columns."""

    scorer: RowScorer
    inputs: Array
    outputs: Array
    targets: Array
    weights: Array | None = None
    groups: Array | None = None
    share: float = 1.0
    rarity: float = DEVIATIONS  # of the luckiest variation, in standard deviations
    is_by_time: bool = False  # the rows are in time order

    @property
    def deviations(self) -> float:
        """The luck on the whole test set, in standard deviations of a score on this sample."""
        return self.rarity * sqrt(self.share)

    def measure(self, outputs: Array) -> Array:
        return self.scorer.measure(outputs, self.targets)

    def score_measured(self, measured: Array) -> float:
        scores = self.scorer.score(measured, self.targets, self.weights)
        return -inf if scores is None else float(scores[0])

    def score(self, outputs: Array) -> float:
        return self.score_measured(self.measure(outputs))


def estimate_luck(
    spec: ProjectSpec,
    baseline: bytes,
    test_set: bytes,
    *,
    base: bytes = b"",
    rarity: float = DEVIATIONS,
    is_by_time: bool = False,
) -> Luck:
    """Estimate the gain of the luckiest variation of a baseline that predicts labelled rows.

    Raises Invalid if the baseline cannot be scored on the test set.
    """
    sample = sample_test_set(spec, baseline, test_set, base=base)
    return compute_luck(replace(sample, rarity=rarity, is_by_time=is_by_time))


def sample_test_set(spec: ProjectSpec, baseline: bytes, test_set: bytes, *, base: bytes = b"") -> Sample:
    """Run the baseline on the test set, or on a random part of a large one."""
    loaded = spec.load_evaluator(test_set, BLOCKS)
    if loaded.data is None:
        raise ValueError("only a competition has a test set")
    scorer, (model, tensors) = RowScorer.of(*loaded.goals), read_model(spec.architecture, baseline, base)
    (given,) = model.inputs
    (targets,) = loaded.compute_targets({name: one for name, one in loaded.data.tensors.items() if name != given.id})
    chosen = _choose_rows(targets, prod(model.output_shapes[0]), has_classes=scorer.metric.is_classification)
    columns = {name: values[chosen] for name, values in loaded.data.tensors.items()}
    inputs = columns[given.id]
    if inputs.dtype != np.uint8:  # pixels are converted batch by batch
        inputs = inputs.astype(np.int64 if given.is_integer else np.float64)
    (outputs,) = build_graph(model, tensors).run({given.id: inputs}).values()
    features = inputs[:, :MAX_FEATURES] if inputs.ndim == 2 and not given.is_integer else outputs[:, :0]
    weights, groups = loaded.compute_weights(columns), columns.get(GROUP)
    return Sample(scorer, features, outputs, targets[chosen], weights, groups, share=chosen.mean())


def compute_luck(sample: Sample) -> Luck:
    """Return the gain in score from the best shift and scale, followed by the luckiest noise."""
    metric, original = sample.scorer.metric, sample.score(sample.outputs)
    sample = replace(sample, outputs=_recalibrate(sample))
    if metric.uses_top_class or metric.top_k:
        lucky = [_extrapolate(sample, FLIP_DRAWS, flip) for flip in _list_flips(sample)]
    elif metric.statistic and metric.is_regression:
        lucky = [_simulate(sample, _list_jitters(sample, np.arange(len(sample.outputs))))]
    elif metric.statistic:
        lucky = [_simulate(sample, variations) for variations in _list_reorderings(sample)]
    else:
        even, *focused = (_climb(partial(_score_luckiest, sample, shape, None)) for shape in _list_shapes(sample))
        lucky = [even, *(even + SIZE_ALLOWANCE * (score - even) for score in focused)]
    lucky += [_score_luckiest_by_group(sample, groups) for groups in _list_groupings(sample)]
    calibrated = sample.score(sample.outputs)
    return Luck(calibrated - original, max(calibrated, *lucky) - calibrated)


def compute_text_luck(public: Array, hidden: Array, *, vocabulary: int, unit: float, rarity: float) -> float:
    """Return the gain from changing a language model's output biases, because the hidden text has other topics.

    The tokens' frequencies in the public text stand in for the model, whose logits would take minutes to compute.
    `unit` converts nats to the unit of the score.
    """
    logits = np.log(np.bincount(public.ravel(), minlength=vocabulary) + 1)
    observed = np.bincount(hidden.ravel(), minlength=vocabulary) / hidden.size

    def score(scale: float) -> float:
        return float(scale * logits @ observed - np.logaddexp.reduce(scale * logits))

    scaling = max(map(score, TEXT_SCALES)) - score(1)
    expected = np.exp(logits - np.logaddexp.reduce(logits))
    squared_surplus = np.square(observed - expected)
    one_token = (squared_surplus / (observed + expected)).max()
    all_tokens = rarity**2 / 2 * max(squared_surplus.sum(), 1 / hidden.size)
    return unit * float(max(0, scaling) + max(one_token, all_tokens))


def _choose_rows(targets: Array, width: int, *, has_classes: bool) -> Array:
    """Return a mask of a random sample, in which each target still has two classes."""
    count = max(MIN_SAMPLE, min(MAX_ROWS, MAX_CELLS // width))
    is_chosen = np.random.default_rng(0).permutation(len(targets)) < count
    if has_classes:
        is_chosen[[*targets.argmin(axis=0), *targets.argmax(axis=0)]] = True
    return is_chosen


def round_gain_up(gain: float) -> Micro:
    """Return a gain in millionths, rounded up to two digits."""
    micro = max(1, ceil(gain * MICRO))
    return Micro(micro + -micro % 10 ** max(0, len(str(micro)) - 2))


def _climb(score: Callable[[float], float]) -> float:
    """Return the highest score of any step, for a score that rises and then falls."""
    best = -inf
    for step in STEPS:
        if (found := score(step)) < best:
            break
        best = found
    return best


def _find_unit(sample: Sample) -> Array:
    """Return the size of a large change to each output. Of several classes, only the predicted one changes."""
    outputs, metric = sample.outputs, sample.scorer.metric
    if metric.is_regression:
        is_relative = metric.needs_raw_values & (outputs != 0)
        return np.where(is_relative, np.abs(outputs) / 2, np.abs(outputs - sample.targets).mean(axis=0))
    if outputs.shape == sample.targets.shape:
        return np.ones_like(outputs)
    changed = outputs.argmax(axis=1, keepdims=True) if outputs.shape[1] > 2 else np.ones((len(outputs), 1))
    return np.asarray(np.arange(outputs.shape[1]) == changed, np.float64)


def _recalibrate(sample: Sample) -> Array:
    """Return the outputs after the best shift of each column and the best scaling, which a few variations find.

    The steps halve, so that a large gain, as from the level of a later period, is found as precisely as a bot would.
    """
    outputs, best, width = sample.outputs, sample.score(sample.outputs), sample.outputs.shape[1]
    unit = _find_unit(sample) if sample.scorer.metric.is_regression else 1
    shifts = [unit * column for column in np.eye(min(width, MAX_COLUMNS), width)]
    scaling = (outputs - outputs.mean(axis=0)) / 5  # the largest step must not make the outputs constant
    for step, direction in product(reversed(STEPS), [*shifts, scaling]):
        for sign in (1, -1):
            if (found := sample.score(moved := outputs + sign * step * direction)) > best:
                outputs, best = moved, found
                break
    return outputs


def _list_groupings(sample: Sample) -> Iterator[Array]:
    """Yield each row's group number, for each way in which a variation can move rows with similar errors together."""
    if sample.groups is not None:
        yield np.unique(sample.groups.ravel(), return_inverse=True)[1]
    if sample.is_by_time:
        rows = len(sample.outputs)
        yield from (np.arange(rows) * periods // rows for periods in PERIODS)


def _list_shapes(sample: Sample) -> Iterator[Array]:
    """Yield ways to distribute noise over the rows. Squared errors gain most where the errors are largest."""
    yield (unit := _find_unit(sample))
    if sample.scorer.metric.is_regression and len(unit) >= MIN_SAMPLE // 2:
        for sizes in _predict_error_sizes(sample):
            yield from (8 * unit * (sizes[:, None] >= limit) for limit in np.quantile(sizes, ERROR_QUANTILES))


def _predict_error_sizes(sample: Sample) -> Iterator[Array]:
    """Predict the size of each row's error from other rows, as an entrant can from the training rows.

    Two models do this, because the estimate is much too low if one of them overlooks a few outliers. The outputs
    themselves are a third guess, because the errors of prices and counts grow with them.
    """
    from sklearn.ensemble import ExtraTreesRegressor, HistGradientBoostingRegressor  # optional, and slow to import
    from sklearn.model_selection import cross_val_predict
    from threadpoolctl import threadpool_limits

    yield sample.outputs.mean(axis=1)
    features = np.nan_to_num(np.hstack([sample.outputs, sample.inputs]))
    sizes = np.sqrt(sample.measure(sample.outputs).mean(axis=1))
    forest = ExtraTreesRegressor(20, min_samples_leaf=10, max_features=min(10, features.shape[1]), random_state=0)
    forest.set_params(bootstrap=True, max_samples=0.4, oob_score=True)
    yield forest.fit(features, sizes).oob_prediction_
    boosted = HistGradientBoostingRegressor(loss="poisson", learning_rate=0.3, max_iter=30, max_leaf_nodes=8)
    positive = sizes / (sizes.mean() or 1) + 1e-6
    with threadpool_limits(1):  # OpenMP's threads stall each other on a busy machine
        predicted = cross_val_predict(boosted.set_params(early_stopping=False), features, positive, cv=3)
    yield predicted


def _score_luckiest(sample: Sample, shape: Array, groups: Array | None, step: float) -> float:
    """Return the score of the luckiest variation that moves each output, or each group, up or down by step × shape."""
    up, down = (sample.measure(sample.outputs + sign * step * shape) for sign in (1, -1))
    mean, swing = (up + down) / 2, (up - down) / 2
    stakes = swing * _compute_slopes(sample, mean) * (1 if sample.weights is None else sample.weights[:, None])
    if groups is None:
        return sample.score_measured(mean - swing * _tilt(stakes, sample.deviations))
    totals = np.column_stack([np.bincount(groups, column) for column in stakes.T])
    return sample.score_measured(mean - swing * _tilt(totals, sample.rarity)[groups])


def _compute_slopes(sample: Sample, losses: Array) -> Array:
    """Return how much a unit of each target's loss counts in the score, up to a common factor."""
    metric = sample.scorer.metric
    if metric.divides_by_variance:
        return np.asarray(1 / sample.targets.var(axis=0))
    return np.asarray(losses.mean(axis=0).clip(1e-30) ** (-0.5 if metric.takes_root else 0))


def _tilt(stakes: Array, deviations: float) -> Array:
    """Return the mean of each random sign, given that the sum of sign × stake is as rare as this many deviations.

    This is exponential tilting. Unlike a normal approximation, it holds when a few outliers dominate the sum.
    """
    means = scaled = stakes * deviations / (np.linalg.norm(stakes) or 1)
    for _ in range(8):
        means = np.tanh(scaled).clip(-1 + 1e-9, 1 - 1e-9)
        reached = sqrt(np.sum(2 * means * np.arctanh(means) + np.log1p(-np.square(means))))  # √(2 · KL divergence)
        if not 0 < reached < 0.995 * deviations:
            break
        scaled = scaled * deviations / reached
    return np.asarray(means)


def _score_luckiest_by_group(sample: Sample, groups: Array) -> float:
    """Return the luckiest score if the rows of a group move together. A sample is taken to have all groups."""
    metric, unit = sample.scorer.metric, _find_unit(sample)
    is_discrete = metric.uses_top_class or metric.top_k
    if not is_discrete and not metric.statistic:
        return _climb(partial(_score_luckiest, sample, unit, groups))
    if metric.is_regression:
        return _simulate(replace(sample, share=1.0), _list_jitters(sample, groups))
    outputs, unit = (sample.outputs, unit) if is_discrete else (_compute_rank_logits(sample), unit[:, -1:])
    moves = [partial(_add_noise, outputs, step * unit, groups) for step in STEPS[3:-1]]
    return _simulate(replace(sample, share=1.0), moves)


def _simulate(sample: Sample, variations: Sequence[Variation]) -> float:
    """Return the luckiest score of the kind of variation that is most promising after a few draws."""
    return _extrapolate(sample, DRAWS, max(variations, key=partial(_extrapolate, sample, PILOT_DRAWS)))


def _extrapolate(sample: Sample, draws: int, vary: Variation) -> float:
    """Return the luckiest score of one kind of variation, from the mean and standard deviation of some draws."""
    random = np.random.default_rng(draws)  # all kinds get the same numbers, which makes them comparable
    scores = np.array([sample.score(vary(random)) for _ in range(draws)])
    return float(scores.mean() + sample.deviations * scores.std(ddof=1))


def _list_flips(sample: Sample) -> Iterator[Variation]:
    """Yield variations that predict the runner-up for some of the least certain rows, from a few rows to half."""
    outputs = sample.outputs
    if outputs.shape == sample.targets.shape:
        gaps, flipped = np.abs(outputs), np.where(outputs > 0, -1.0, 1.0)
    else:
        best_two = np.partition(outputs, -2, axis=1)[:, -2:]
        gaps, second = np.diff(best_two), np.nextafter(best_two[:, :1], -inf)
        flipped = np.where(np.arange(outputs.shape[1]) == outputs.argmax(axis=1, keepdims=True), second, outputs)

    def flip(chances: Array, random: np.random.Generator) -> Array:
        return np.where(random.random(chances.shape) < chances, flipped, outputs)

    for count in np.geomspace(16, gaps.size, 8):
        is_close = gaps <= np.quantile(gaps, min(1, count / gaps.size))  # with ties, these are more than `count`
        yield partial(flip, is_close * count / 2 / is_close.sum())


def _list_jitters(sample: Sample, groups: Array) -> list[Variation]:
    """Return variations for a correlation, which ignores scale. Their noise is relative to the outputs' own spread."""
    unit = np.where(np.ptp(sample.outputs, axis=0) > 0, sample.outputs.std(axis=0), 1)
    return [partial(_add_noise, sample.outputs, step * unit, groups) for step in STEPS]


def _list_reorderings(sample: Sample) -> Iterator[list[Variation]]:
    """Yield variations of a ranking, with noise of several sizes: first on all rows, and then near the top."""
    logits, rows = _compute_rank_logits(sample), np.arange(len(sample.outputs))
    step = sample.deviations / sqrt(len(rows))
    for shape in (np.ones_like(logits), 2.0 * (logits * (1 if sample.scorer.positive_class else -1) > 1)):
        yield [partial(_add_noise, logits, factor * step * shape, rows) for factor in (1, 2, 3, 5, 8, 16)]


def _compute_rank_logits(sample: Sample) -> Array:
    """Return the logit of each row's rank, which orders the rows as the outputs do, on a known scale."""
    scores = sample.outputs if sample.outputs.shape == sample.targets.shape else np.diff(sample.outputs)
    ranks = np.column_stack([np.searchsorted(np.sort(column), column) + 0.5 for column in scores.T])
    return np.asarray(np.log(ranks / (len(ranks) - ranks)))


def _add_noise(outputs: Array, sizes: Array, groups: Array, random: np.random.Generator) -> Array:
    return np.asarray(outputs + sizes * random.standard_normal(outputs.shape)[groups])
