"""Detects from a model's training errors that a column was probably edited before `fit`.

Fitting leaves little in the residuals that one column explains. Where much is left, the model may just be weak. But a
weak model does not improve when the column is edited, and its response to the column does not add to its errors.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import Final

import numpy as np

from zarathustra.converters.graph.builder import Array
from zarathustra.converters.outputs import MIN_PROBABILITY, compute_probabilities
from zarathustra.converters.tabular.columns import format_first_values
from zarathustra.formats.preprocessing import RawColumn

MIN_ROWS, MAX_ROWS = 100, 2_048
MAX_SUSPECTS: Final = 8
MAX_WORK: Final = 4 * 10**10  # of one run for each suspect; each takes about ten runs, so the limit is ten seconds
BINS: Final = 12
MIN_CORRELATION: Final = 0.15
MIN_EXCESS: Final = 0.05  # of the response to a column; less only shows in a model that is nearly perfect
MIN_REPAIR: Final = 0.1  # the share of the squared error that an edit must remove
ONE_SIDED: Final = 0.8  # share of the rows


@dataclass(frozen=True)
class Probe:
    """A model of a table, with training rows `x`. A classifier `run`s to logits, and has one-hot `targets`."""

    run: Callable[[Array], Array]
    x: Array
    targets: Array
    has_classes: bool

    def compute_errors(self, x: Array) -> Array:
        """Return the predictions minus the targets. The effect of class weights and resampling is taken out."""
        if not self.has_classes:
            return np.asarray(self.run(x).reshape(self.targets.shape).astype(np.float64) - self.targets)
        shares = compute_probabilities(self.run(x), are_logits=True).clip(MIN_PROBABILITY)
        for _ in range(10):
            shares = shares * self.targets.mean(axis=0) / shares.mean(axis=0).clip(MIN_PROBABILITY)
            shares /= shares.sum(axis=1, keepdims=True)
        return np.asarray(shares - self.targets)

    def try_column(self, index: int, values: Array) -> Array:
        x = self.x.copy()
        x[:, index] = values
        return self.compute_errors(x)


def describe_suspicion(probe: Probe, columns: Sequence[RawColumn], *, work: int) -> str:
    """Return a sentence if the model seems to expect other inputs, or else "". `work` is its cost for one row."""
    if (count := len(probe.x)) < MIN_ROWS:
        return ""
    errors, least = probe.compute_errors(probe.x), max(MIN_CORRELATION, 4 / count**0.5)
    bins = [_assign_bins(values, column) for values, column in zip(probe.x.T, columns, strict=True)]
    explained = np.array([_correlate(errors, _average_by(one, errors)) ** 2 - one.max() / count for one in bins])
    suspects = np.argsort(-explained)[: min(MAX_SUSPECTS, MAX_WORK // max(work * count, 1))].tolist()
    names = [
        columns[index].label
        for index in suspects
        if explained[index] > least**2
        and (_is_harmful(probe, index, bins[index], errors, least) or _is_repairable(probe, index, columns, errors))
    ]
    if names:
        return f"the model's training errors suggest that it misreads {format_first_values(names)}"
    share = np.mean(errors * errors.mean() > 0)
    if (
        not probe.has_classes
        and share > ONE_SIDED
        and abs(errors.mean()) > max(errors.std(), probe.targets.std() / 5) / 2
    ):
        side = "high" if errors.mean() > 0 else "low"
        return f"the model's predictions are too {side} on {share:.0%} of the training rows"
    return ""


def _is_harmful(probe: Probe, index: int, bins: Array, errors: Array, least: float) -> bool:
    """Return whether the errors follow the model's own response to a column, and not only in some outliers."""
    shuffled = np.random.default_rng(0).permutation(probe.x[:, index])
    response = _average_by(bins, errors - probe.try_column(index, shuffled))
    is_general = probe.has_classes or _correlate(np.sign(errors - np.median(errors, axis=0)), response) > least / 2
    is_large = np.sum(errors * response) > MIN_EXCESS * np.sum(response**2)
    return bool(_correlate(errors, response) > least and is_general and is_large)


def _is_repairable(probe: Probe, index: int, columns: Sequence[RawColumn], errors: Array) -> bool:
    """Return whether one of the usual edits of a numeric column makes the model clearly better."""
    if columns[index].categories or columns[index].date_order is not None:
        return False
    needed = _measure_spread(errors) * (1 - MIN_REPAIR, 1 - MIN_REPAIR / 3)
    edits = _list_edits(probe, index, errors)
    return any((_measure_spread(probe.try_column(index, one)) < needed).all() for one in edits)


def _list_edits(probe: Probe, index: int, errors: Array) -> Iterator[Array]:
    x = probe.x[:, index]
    known = x[~np.isnan(x)]
    edits = np.log1p(x.clip(0)), np.sqrt(x.clip(0)), x / 2, x / 10, x / 1000
    scaled = (x - known.mean()) / known.std(), (x - known.min()) / np.ptp(known)
    # A wider spread would also improve a model that is only regularized. Few values can be moved to fit by chance.
    if len(np.unique(known)) > BINS:
        yield from (one for one in (*edits, *scaled) if one[~np.isnan(x)].std() < known.std())
    # Trees that saw no gaps may send them right at every split. A model that imputes them itself does not.
    if len(known) < len(x) and np.array_equal(probe.try_column(index, np.nan_to_num(x, nan=1e30)), errors):
        yield from (np.nan_to_num(x, nan=fill) for fill in (np.median(known), min(known.min(), 0)))


def _measure_spread(errors: Array) -> Array:
    """Return the squared and the absolute error without their bias, which another edited column may cause."""
    return np.array([errors.var(axis=0).mean(), np.abs(errors - np.median(errors, axis=0)).mean()])


def _assign_bins(x: Array, column: RawColumn) -> Array:
    if not column.categories and len(np.unique(x)) > BINS:
        x = np.where(np.isnan(x), -1, np.searchsorted(np.nanquantile(x, np.arange(1, BINS) / BINS), x))
    return np.asarray(np.unique(x, return_inverse=True)[1])


def _average_by(bins: Array, values: Array) -> Array:
    """Return for each row how far the mean of its bin is from the overall mean."""
    sums = np.column_stack([np.bincount(bins, one) for one in values.T])
    return np.asarray((sums / np.bincount(bins)[:, None])[bins] - values.mean(axis=0))


def _correlate(values: Array, centered: Array) -> float:
    return float(np.mean(values * centered) / np.sqrt(values.var(axis=0).mean() * np.mean(centered**2)))
