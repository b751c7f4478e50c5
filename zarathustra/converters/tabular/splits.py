"""Converts trees over `Feature`s into one `Trees` node over the project's raw columns.

Imputers, scalers and encoders are folded into the splits. A threshold becomes the last raw float32 that still goes
left, found with the original's own arithmetic, and a split on an encoded category becomes a set of the project's codes.
Every row therefore reaches the same leaf as in the original.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Final

import numpy as np

from zarathustra.converters.graph.arithmetic import add, affine, clip, sum_trees
from zarathustra.converters.graph.builder import Array, Value, require
from zarathustra.converters.graph.forests import Tree, pack_categories, pack_rows, stack_sets
from zarathustra.converters.graph.precision import (
    READINGS,
    Reading,
    find_last,
    floor_to_float32,
    read_as_decimal,
    read_as_float32,
    round_to_digits,
)
from zarathustra.converters.graph.shaping import concatenate
from zarathustra.converters.tabular.columns import Columns
from zarathustra.converters.tabular.features import FILL, Feature, Frame, map_values

FAR: Final = 1e38  # moves a number past every threshold
MIN_LEAF: Final = 1e-4
MAX_SET_KEYS: Final = 64  # above this, categories are sorted so that a threshold can replace a large set
MAX_SAMPLE: Final = 256  # thresholds of each feature that help to detect the training precision
BLOCK_CELLS: Final = 2**20  # splits × categories that are compared at a time
TIE_MARGIN: Final = 2e-6  # of a computed feature's range: covers float32 rounding, so that XGBoost's ties go right


@dataclass(frozen=True)
class Forest:
    """A tree ensemble whose feature indices refer to a `Frame`, and how its library compares values with thresholds."""

    groups: Sequence[Sequence[Tree]]
    dtype: type[np.floating[Any]] = np.float32  # the library casts its input to this
    splits_at_values: bool = False  # thresholds are data values, not midpoints
    missing: Mapping[int, Collection[float]] = field(default_factory=dict)  # by feature: numbers that count as NaN
    saw_gaps: Mapping[int, bool] = field(default_factory=dict)  # by feature: whether it had NaN in training, if known


def convert_forest(forest: Forest, frame: Frame, columns: Columns) -> Value:
    """Convert a tree ensemble to a `Trees` node, and return its output: the sum of each group of trees."""
    splits = _Splits(forest, columns)
    for index, at in _group_by_feature(splits.feature).items():
        feature, missing = frame.features[index], forest.missing.get(index, ())
        sets = [splits.categories[node] for node in at.tolist() if node in splits.categories]
        codes = np.flatnonzero(np.unpackbits(np.bitwise_or.reduce(stack_sets(sets)), bitorder="little")).tolist()
        if columns.is_input(feature) and not feature.is_encoded:
            splits.collect_clues(feature, at, codes, forest.saw_gaps.get(index))
        if codes and not feature.is_discrete:
            feature = columns.discretize(feature, codes)
        (splits.fold_discrete if feature.is_discrete else splits.fold_numeric)(feature, at, missing)
    # The engine flushes tiny numbers to 0, so the leaves of a tiny target are stored larger, by a power of two.
    largest = max(np.abs(tree.value).max() for group in forest.groups for tree in group)
    unit = 2.0 ** np.floor(np.log2(largest)) if 0 < largest < MIN_LEAF else 1.0
    return affine(sum_trees(concatenate(list(splits.offsets) or [columns.x]), splits.list_groups(unit)), unit)


def _group_by_feature(features: Array) -> dict[int, Array]:
    """Return the nodes that split on each feature. A leaf's feature is negative."""
    nodes = np.flatnonzero(features >= 0)
    nodes = nodes[np.argsort(features[nodes], kind="stable")]
    indices, starts = np.unique(features[nodes], return_index=True)
    return dict(zip(indices.tolist(), np.split(nodes, starts)[1:], strict=True))


def make_stump(feature: int, threshold: float, *, missing_right: bool = False) -> Tree:
    """Return the tree that gives 1 if a feature exceeds the threshold, and otherwise 0."""
    return Tree([1, -1, -1], [2, -1, -1], [feature] * 3, [threshold] * 3, [missing_right] * 3, [[0], [0], [1]])


def _compute_tie_margins(thresholds: Array) -> Array:
    """Return how far to lower each threshold. The outliers of a ratio must not widen the margins of the others."""
    sizes = np.where(np.abs(thresholds) < FAR, np.abs(thresholds), 0)
    return np.asarray(TIE_MARGIN * np.maximum(sizes, np.quantile(sizes, 0.9)))


class _Splits:
    """The nodes of all trees in flat arrays, which are rewritten one feature at a time."""

    def __init__(self, forest: Forest, columns: Columns) -> None:
        self._forest, self._columns = forest, columns
        trees = [tree for group in forest.groups for tree in group]
        require(trees, "the model has no trees")
        self._starts = np.cumsum([0, *(np.size(tree.left) for tree in trees)])
        left, feature, threshold, missing_right = (
            np.concatenate([getattr(tree, name) for tree in trees])
            for name in ("left", "feature", "threshold", "missing_right")
        )
        self.feature = np.where(left < 0, -1, feature).astype(np.int64)
        self.threshold, self.missing_right = threshold.astype(np.float64), missing_right.astype(bool)
        self.categories = {
            start + node: pack_categories(codes)
            for start, tree in zip(self._starts.tolist(), trees, strict=False)
            for node, codes in tree.categories.items()
        }
        self.offsets: dict[Value, int] = {}  # the parts of the node's input
        self._positions: dict[object, Value] = {}

    def _collect_precision_evidence(self, feature: Feature, thresholds: Array) -> None:
        evidence, sample = self._columns.evidence, thresholds[:: 1 + len(thresholds) // MAX_SAMPLE]
        evidence.total += len(sample)
        evidence.at_values += len(sample) * self._forest.splits_at_values
        for position, read in enumerate(READINGS):
            last = self._to_raw_thresholds(feature, sample, read)
            short, attained = (
                np.isclose(self._preprocess(feature, x, read), sample, rtol=1e-12, atol=0).sum()
                for x in (round_to_digits(last).astype(np.float32), np.nextafter(last, np.float32(np.inf)))
            )
            evidence.short[position] += short
            evidence.attained[position] += attained * self._forest.splits_at_values

    def collect_clues(self, feature: Feature, at: Array, codes: Collection[int], saw_gaps: bool | None) -> None:
        """Record what the splits on one of the project's columns reveal about its training data."""
        clues = self._columns.clues
        if saw_gaps is not None and all(function is not FILL for function, _ in feature.steps):
            clues.note_gaps(feature.index, saw_gaps)
        if codes and feature.is_discrete:
            clues.cuts[feature.index].append(np.array([max(*codes, 1) - 0.5]))
        elif feature.values.dtype == np.float32 and feature.is_discrete:
            cuts = self._to_raw_thresholds(feature, np.unique(self.threshold[at]), self._columns.read)
            if self._forest.splits_at_values and saw_gaps is not False:
                # XGBoost sets NaN apart with a threshold beyond all values. The others are values of the data.
                cuts = cuts[np.isclose(cuts, np.round(cuts), rtol=0, atol=2e-6) & (cuts < np.nanmax(feature.values))]
            clues.cuts[feature.index].append(cuts[np.abs(cuts) < FAR])

    def _preprocess(self, feature: Feature, x: Array, read: Reading) -> Array:
        return feature.transform(read(x)).astype(self._forest.dtype).astype(np.float64)

    def _to_raw_thresholds(self, feature: Feature, thresholds: Array, read: Reading) -> Array:
        if not feature.steps and read is not read_as_decimal:
            return floor_to_float32(np.fmin(thresholds, np.inf))  # no number exceeds NaN either
        near = None if feature.steps else thresholds
        return find_last(lambda x: self._preprocess(feature, x, read) > thresholds, len(thresholds), near=near)

    def fold_numeric(self, feature: Feature, at: Array, missing: Collection[float]) -> None:
        thresholds, defaults, read = self.threshold[at], self.missing_right[at], self._columns.read
        has_same_bits = feature.is_encoded or (feature.has_same_bits and read is read_as_float32)
        distinct, inverse = np.unique(thresholds, return_inverse=True)
        last = self._to_raw_thresholds(feature, distinct, read)
        if self._columns.is_input(feature):
            self._collect_precision_evidence(feature, distinct)
            self._columns.probes[feature.index] += [last, np.nextafter(np.minimum(last, FAR), np.float32(np.inf))]
        elif not has_same_bits:
            self._columns.is_exact = False
            last -= self._forest.splits_at_values * _compute_tie_margins(last)
        self.threshold[at], self.feature[at] = last[inverse], self._get_input_offset(feature.source) + feature.index
        (filled,) = self._preprocess(feature, np.full(1, np.nan, np.float32), read)
        if not np.isnan(filled) and filled not in missing:
            self.missing_right[at] = filled > thresholds
        if missing:
            self._treat_flagged_as_missing(feature, at, defaults, self._flag_equal_values(feature, missing, read))
        elif self._columns.is_input(feature):
            self._columns.clues.splits[feature.index].append((self.threshold[at], self.missing_right[at]))

    def _flag_equal_values(self, feature: Feature, numbers: Collection[float], read: Reading) -> Value:
        """Return a symbolic flag: the huge constant FAR where the feature equals one of `numbers`, and else 0."""
        edges = self._to_raw_thresholds(feature, np.ravel([[np.nextafter(one, -np.inf), one] for one in numbers]), read)
        if self._columns.is_input(feature):
            self._columns.probes[feature.index].append(edges[1::2])
        stumps = [make_stump(0, edge) for edge in edges]
        signed = [replace(one, value=np.multiply(one.value, (-1) ** k)) for k, one in enumerate(stumps)]
        return affine(sum_trees(feature.value, [signed]), FAR)

    def _treat_flagged_as_missing(self, feature: Feature, at: Array, goes_right: Array, flag: Value) -> None:
        """Make tree splits send the values that `flag` marks down the same branch as missing values.

        `at` holds the indices of the splits. Each is changed to read a copy of the feature in which marked values are
        shifted by a huge constant: up if missing values go right, and otherwise down.
        """
        for nodes, sign in ((at[goes_right], 1), (at[~goes_right], -1)):
            if len(nodes):
                self.feature[nodes] = self._get_input_offset(add(feature.value, affine(flag, sign)))
                self.threshold[nodes] = np.clip(self.threshold[nodes], -FAR / 2, FAR / 2)

    def fold_discrete(self, feature: Feature, at: Array, missing: Collection[float]) -> None:
        self._columns.evidence.total += 1
        values = feature.tabulate(self._columns.read).astype(self._forest.dtype).astype(np.float64)
        is_missing = np.isnan(values) | np.isin(values, list(missing))
        is_ranked = len(values) > MAX_SET_KEYS and len(np.unique(values)) > 3 and int(at[0]) not in self.categories
        order = np.argsort(values[:-1], kind="stable") if is_ranked else np.arange(len(values) - 1)
        self.feature[at], order = self._locate_rank_column(feature, order)
        for nodes in np.array_split(at, 1 + len(at) * len(values) // BLOCK_CELLS):
            goes_right = self._pop_directions(nodes, values)
            goes_right[:, is_missing] = self.missing_right[nodes, None]
            self.missing_right[nodes], right = goes_right[:, -1], goes_right.take(order, axis=1)
            counts, is_set = right.sum(axis=1), (right[:, :-1] > right[:, 1:]).any(axis=1)
            self.threshold[nodes] = len(order) - counts - 0.5
            self.categories.update(zip(nodes[is_set].tolist(), pack_rows(right[is_set]), strict=True))

    def _pop_directions(self, nodes: Array, values: Array) -> Array:
        """Return whether each split sends each value right, and remove the splits' sets of categories."""
        is_set = np.array([node in self.categories for node in nodes.tolist()], bool)
        sets = stack_sets([self.categories.pop(node) for node in nodes[is_set].tolist()])
        is_code = (values >= 0) & (values < 8 * sets.shape[1]) & (values == np.floor(values))
        codes, goes_right = np.where(is_code, values, -1).astype(np.intp), np.empty((len(nodes), len(values)), bool)
        goes_right[is_set] = sets.take(codes // 8, axis=1) & (1 << codes % 8).astype(np.uint8)
        goes_right[~is_set] = values > self.threshold[nodes[~is_set], None]
        return goes_right

    def _locate_rank_column(self, feature: Feature, order: Array) -> tuple[int, Array]:
        """Find or add an input column of the `Trees` node that holds each category's position in the ordering `order`.

        Returns the column's index, and the positions that can occur in it.
        """
        is_sorted = np.array_equal(order, np.arange(len(order)))
        if is_sorted and self._columns.get_labels(replace(feature, is_encoded=False)):
            return self._get_input_offset(feature.source) + feature.index, order[
                :-1
            ]  # the project's codes are the positions
        key = (feature.source, feature.index, id(feature.keys), order.tobytes())
        if key not in self._positions:
            ranks = np.argsort(order)
            self._positions[key] = add(map_values(feature, np.append(ranks, ranks[-1])), clip(feature.value, 0, 0))
        return self._get_input_offset(self._positions[key]), order

    def _get_input_offset(self, part: Value) -> int:
        if part not in self.offsets:
            self.offsets[part] = sum(one.size for one in self.offsets)
        return self.offsets[part]

    def list_groups(self, unit: float) -> list[list[Tree]]:
        bounds = zip(self._starts[:-1].tolist(), self._starts[1:].tolist(), strict=True)
        return [[self._rebuild_tree(tree, unit, *next(bounds)) for tree in group] for group in self._forest.groups]

    def _rebuild_tree(self, tree: Tree, unit: float, start: int, stop: int) -> Tree:
        nodes = range(start, stop) if self.categories else ()
        categories = {node - start: self.categories[node] for node in nodes if node in self.categories}
        arrays = (self.feature[start:stop], self.threshold[start:stop], self.missing_right[start:stop])
        return Tree(tree.left, tree.right, *arrays, np.divide(tree.value, unit), categories)
