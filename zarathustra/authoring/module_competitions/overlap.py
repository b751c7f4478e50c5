"""Detects rows that overlap, such as sliding windows, and measures how many hidden targets other rows give away."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from enum import Enum
from math import ceil
from typing import Final, NamedTuple

import numpy as np
from numpy.lib.stride_tricks import sliding_window_view

from zarathustra.authoring.module_competitions.sequences import CHUNK_VALUES, NO_ROW, find_runs, find_successors
from zarathustra.datasets.arrays import Arrays, count_rows
from zarathustra.formats.preprocessing import Array

SAMPLE_ROWS: Final = (64, 512)  # fewer if the rows are large
MIN_STEPS, MAX_RUN = 4, 8
SOME, MOST, NEARLY_ALL = 0.05, 0.5, 0.9  # shares of the rows
MIN_LEAD: Final = 4  # a search must find this many times as much as its control, which measures chance
MAX_FEATURES: Final = 512  # in a column that is searched for single values
MAX_SCALED_VALUES: Final = 4_096  # in a row that is searched for scaled windows
ANGLES: Final = 16  # in a half turn; scaling each column by itself rarely moves an angle to the next one


class Order(Enum):
    INDEPENDENT = "independent"
    OLDEST_FIRST = "oldest first"
    NEWEST_FIRST = "newest first"
    SHUFFLED = "shuffled"  # the rows overlap, but are in no order


@dataclass(frozen=True)
class Series:
    """The column that holds windows, and its time axis. Lagged values are reversed: the latest comes first."""

    column: str
    axis: int
    is_reversed: bool = False
    is_scaled: bool = False  # then windows are compared by their shapes, because they share no values

    def read(self, rows: Arrays) -> Array:
        """Return the windows with their latest step last."""
        values = rows[self.column]
        if self.is_scaled:
            return _compute_shapes(values, self.axis)
        return np.flip(values, self.axis) if self.is_reversed else _move_padding_to_front(values)


@dataclass(frozen=True)
class Overlap:
    """How rows overlap. A row's successor is `distance` rows away, which is more than 1 if series are interleaved."""

    order: Order
    series: Series | None = None
    distance: int = 1


class _Links(NamedTuple):
    """The share of the rows that have a successor in a series, a sample of those rows, and their successors."""

    series: Series
    share: float
    earlier: Array
    later: Array


def find_overlap(rows: Arrays, inputs: Sequence[str], targets: Sequence[str]) -> Overlap:
    """Return whether most rows are continued by another one, whose inputs begin with their end or hold their target."""
    forecasts = [name for name in targets if rows[name].dtype.kind == "f"]  # they overlap even if inputs are normalized
    series = None
    if links := _find_links(rows, inputs) or _find_links(rows, forecasts):
        series, share, earlier, later = links
        is_forwards = _holds_targets(rows, inputs, targets, earlier, later)
        if not is_forwards and _holds_targets(rows, inputs, targets, later, earlier):
            series, earlier, later = replace(series, is_reversed=True), later, earlier
        if share > MOST:
            return Overlap(_find_direction(earlier, later), series, int(np.median(np.abs(later - earlier))))
    upper = np.arange(count_rows(rows) - 1)
    if _holds_targets(rows, inputs, targets, upper, upper + 1):
        return Overlap(Order.OLDEST_FIRST, series)
    if _holds_targets(rows, inputs, targets, upper + 1, upper):
        return Overlap(Order.NEWEST_FIRST, series)
    return _find_scaled_overlap(rows, inputs) or Overlap(Order.INDEPENDENT, series)


def _find_scaled_overlap(rows: Arrays, inputs: Sequence[str]) -> Overlap | None:
    """Search for windows that were normalized one by one, or column by column.

    No value shows which end of such a window is the latest, so rows in either order are taken to be oldest first.
    """
    columns = [name for name in inputs if rows[name].dtype.kind == "f" and rows[name][0].size <= MAX_SCALED_VALUES]
    links = _find_links(rows, [name for name in columns if rows[name].ndim <= 3], is_scaled=True)
    if links is None or links.share <= MOST:
        return None
    is_shuffled = _find_direction(links.earlier, links.later) is Order.SHUFFLED
    return Overlap(Order.SHUFFLED if is_shuffled else Order.OLDEST_FIRST, links.series)


def _compute_shapes(windows: Array, axis: int) -> Array:
    """Return the rounded angle between each two consecutive changes, which no shift or positive scale alters."""
    changes = np.moveaxis(np.diff(windows.astype(np.float32, copy=False), axis=axis), axis, 0)
    angles = np.rint(np.arctan2(changes[1:], changes[:-1]) * (ANGLES / np.pi))
    return np.moveaxis(angles, 0, axis)


def _find_links(rows: Arrays, columns: Sequence[str], *, is_scaled: bool = False) -> _Links | None:
    """Return the links along the axis on which most rows have a successor, unless they are as few as by chance."""
    axes = [Series(name, axis, is_scaled=is_scaled) for name in columns for axis in range(1, rows[name].ndim)]
    min_steps = MIN_STEPS + 2 if is_scaled else MIN_STEPS  # an angle takes three values
    found = [_link_rows(series, rows) for series in axes if rows[series.column].shape[series.axis] >= min_steps]
    return max((links for links in found if links.share >= SOME), key=lambda links: links.share, default=None)


def _link_rows(series: Series, rows: Arrays) -> _Links:
    windows = series.read(rows)
    # A recommender repeats one history for each candidate item.
    is_new = (windows[1:] != windows[:-1]).reshape(len(windows) - 1, -1).any(axis=1)
    firsts = np.flatnonzero(np.append(True, is_new))
    distinct = windows if is_new.all() else windows[firsts]
    sample = _sample_rows(distinct)
    successors = find_successors(distinct, sample, None, series.axis)
    is_linked = successors != NO_ROW
    return _Links(series, float(is_linked.mean()), firsts[sample[is_linked]], firsts[successors[is_linked]])


def _find_direction(earlier: Array, later: Array) -> Order:
    if np.mean(later > earlier) >= NEARLY_ALL:
        return Order.OLDEST_FIRST
    return Order.NEWEST_FIRST if np.mean(later < earlier) >= NEARLY_ALL else Order.SHUFFLED


def _move_padding_to_front(values: Array) -> Array:
    """Return sequences of ids that are padded at their end as if they were padded at their start."""
    if values.ndim != 2 or values.dtype.kind == "f":
        return values
    is_padding = values == _find_mode(values[:, -1])
    if (is_padding[:, :-1] & ~is_padding[:, 1:]).any():
        return values
    moved = np.empty_like(values)
    moved[is_padding[:, ::-1]], moved[~is_padding[:, ::-1]] = values[is_padding], values[~is_padding]
    return moved


def _holds_targets(rows: Arrays, inputs: Sequence[str], targets: Sequence[str], earlier: Array, later: Array) -> bool:
    """Return whether most later rows have the earlier row's first target value at one position of their inputs."""
    return any(
        _find_copy(rows[target], rows[name], earlier, later) is not None for target in targets for name in inputs
    )


def _find_copy(source: Array, column: Array, rows: Array, partners: Array) -> int | None:
    """Return the flat position in `column` at which most partners have the first value of their row in `source`.

    A match counts only as far as the row itself lacks the value there, which rules out chance and constants.
    """
    values = _get_first_values(source)[rows]
    unusual = np.flatnonzero(values != _find_mode(values))
    if len(unusual) < SAMPLE_ROWS[0] or len(np.unique(values)) < MIN_STEPS:
        return None
    pairs = np.random.default_rng(0).permutation(unusual)[: _count_samples(column)]
    in_partner, in_row = (
        np.mean(column[chosen[pairs]].reshape(len(pairs), -1) == values[pairs, None], axis=0)
        for chosen in (partners, rows)
    )
    leads = in_partner - in_row
    return int(leads.argmax()) if leads.max() > MOST else None


def count_gap_rows(target: Array, distance: int) -> int:
    """Return how many of the next rows share a part of a row's target, as forecasts do. The oldest row is first."""
    earlier = np.arange(len(target) - distance)
    position = _find_copy(target, target, earlier + distance, earlier)
    if position is None:
        return 0
    shifts = np.unravel_index(position, target.shape[1:])
    axis = int(np.argmax(shifts))
    horizon, stride = int(target.shape[1 + axis]), int(shifts[axis])
    return distance * (ceil(horizon / stride) - 1)


def measure_leak(
    hidden: Arrays, public: Iterable[Arrays], series: Series | None, numeric_targets: Sequence[str]
) -> float:
    """Estimate the share of the hidden rows whose target occurs in the public rows, or whose series goes on there.

    The targets must be numbers, because classes and tokens recur anyway. The public parts are iterated several times.
    """
    shares = [0.0] if series is None else [_measure_continued(series, hidden, public)]
    for name in numeric_targets:
        if max(hidden[name].shape[1:], default=1) >= MIN_STEPS:
            shares.append(_measure_runs(hidden[name], public))
        else:
            shares.append(_measure_values(hidden[name], name, public))
    return max(shares)


def _measure_continued(series: Series, hidden: Arrays, public: Iterable[Arrays]) -> float:
    windows, shape = series.read(hidden), hidden[series.column].shape[1:]
    parts = (part for part in public if series.column in part and part[series.column].shape[1:] == shape)
    successors = find_successors(windows, _sample_rows(windows), map(series.read, parts), series.axis)
    return float(np.mean(successors != NO_ROW))


def _measure_runs(target: Array, public: Iterable[Arrays]) -> float:
    """Search for a random run of values from each target. The same runs in reverse are the control."""
    sample = target[_sample_rows(target)]
    if len({row.tobytes() for row in sample}) < MOST * len(sample):  # such as one embedding for each class
        return 0.0
    axis = 1 + int(np.argmax(target.shape[1:]))
    windows = sliding_window_view(sample, min(target.shape[axis], MAX_RUN), axis)
    starts = np.random.default_rng(0).integers(windows.shape[1:-1], size=(len(sample), target.ndim - 1))
    runs = windows[np.arange(len(sample)), *starts.T]
    is_varied = np.array([len(np.unique(run)) >= MIN_STEPS for run in runs])
    columns = (column for part in public for column in part.values())
    is_found = find_runs(np.vstack([runs, runs[:, ::-1]]), columns).reshape(2, -1)
    found, by_chance = np.mean(is_found & is_varied, axis=1).tolist()
    return _unless_chance(found, by_chance)


def _measure_values(target: Array, name: str, public: Iterable[Arrays]) -> float:
    """Search each public feature, such as a lagged value, for single targets. The public targets are the control."""
    values = _get_first_values(target)
    in_targets, in_features = np.zeros(len(values), bool), dict[tuple[str, int], Array]()
    for part in public:
        if name not in part:
            return 0.0
        in_targets |= np.isin(values, _get_first_values(part[name]))
        tables = {
            key: column.reshape(len(column), -1) for key, column in part.items() if column[0].size <= MAX_FEATURES
        }
        for key, table in tables.items():
            for number, feature in enumerate(table.T):
                in_features[key, number] = np.isin(values, feature) | in_features.get((key, number), False)
    found = max((float(is_found.mean()) for is_found in in_features.values()), default=0.0)
    return _unless_chance(found, float(in_targets.mean()))


def _unless_chance(found: float, by_chance: float) -> float:
    return found if found > MIN_LEAD * by_chance else 0.0


def _sample_rows(column: Array) -> Array:
    return np.random.default_rng(0).permutation(len(column))[: _count_samples(column)]


def _count_samples(column: Array) -> int:
    return int(np.clip(CHUNK_VALUES // column[0].size, *SAMPLE_ROWS))


def _get_first_values(column: Array) -> Array:
    return column.reshape(len(column), -1)[:, 0]


def _find_mode(values: Array) -> Array:
    distinct, counts = np.unique(values, return_counts=True)
    return np.asarray(distinct[counts.argmax()])
