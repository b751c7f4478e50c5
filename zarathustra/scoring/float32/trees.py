"""Compiles a forest of small or oblivious trees into the tables of the C kernel `scan_trees`.

That kernel applies every split of a tree to a block of rows with vector instructions. This beats walking from the root
to a leaf unless the tree has many more splits than levels. An oblivious tree, as CatBoost grows them, has the same
split throughout each level, so it needs only one test per level. Both kernels add the same leaves in the same order.

A categorical split tests one bit of a key. Small codes are that bit's position. Larger sets are transposed into tables,
so that one read answers 31 splits, however many categories there are. Long sets that are too few to fill a table are
read one by one.
"""

from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial
from typing import Final, cast

import numpy as np
from numpy.typing import ArrayLike, NDArray

from zarathustra.formats.ops.trees import Forest, Indices
from zarathustra.scoring.float32.arena import Call, allocate_aligned
from zarathustra.scoring.float32.native import WALKED_ELEMENTS, NativeKernels, to_sizes
from zarathustra.scoring.float32.reference import ACTIVATIONS, LANES, Array, Kernels

# As in trees.c.
BLOCK: Final = 32  # rows that are scanned together
LEAF_LANES: Final = 8
TABLE, BIT_SET, ENCODINGS = 3, 4, 5  # of a column; the others are NaN goes left, NaN goes right, and small categories
TABLE_SETS: Final = 31  # the bits of a positive key
SET_LENGTHS: Final = 17
TABLE_INFO: Final = np.dtype([(name, "i4") for name in ("column", "sets", "codes", "start")])
TREE: Final = np.dtype([(name, "i4") for name in ("splits", "leftmost", "first_leaf", "leaves")])
SPLIT: Final = np.dtype([(name, "i4") for name in ("column", "mask", "threshold", "left", "jump")])

# These limits keep a scan within the op's price, which is that of a walk.
MAX_SPLITS_PER_LEVEL: Final = 12  # twice as many with categories, which double the price
SPARE_KEYS: Final = 2**11  # in tables, besides those that the price of the nodes and sets covers
SPARE_READS: Final = 32  # of tables and sets for a row, which the price of as many features covers
MAX_WORKSPACE: Final = 2**18  # floats; each split reads a column's keys, so they must stay in the second-level cache
MAX_NODES: Final = 2**19  # bounds the temporary arrays while compiling
MAX_TREES: Final = 2**16  # compiling a tree of one leaf takes more memory than its price includes

Structs = NDArray[np.void]
Positions = NDArray[np.int64]


@dataclass(frozen=True)
class Scan:
    """A compiled forest. `columns` has a row for each C struct `Column`."""

    kernels: NativeKernels
    features: int
    groups: int
    width: int
    is_oblivious: bool
    columns: Indices
    trees: Structs
    splits: Structs
    tables: Indices
    members: NDArray[np.uint8]
    values: Array  # flat, flushed, and followed by LANES zeros

    @property
    def stride(self) -> int:
        return 1 if self.width == 1 else self.width + -self.width % LEAF_LANES

    @property
    def workspace(self) -> int:
        """The floats that hold a block's keys and float64 sums."""
        return BLOCK * (len(self.columns) + 2 * self.groups * self.stride)

    def __call__(self, rows: Array) -> Array:
        if rows.shape[1:] != (self.features,):
            raise ValueError("the rows do not have the forest's number of features")
        x, y = np.require(rows, np.float32, ["C", "A"]), np.empty((len(rows), self.groups * self.width), np.float32)
        self.bind(x, y, allocate_aligned(self.workspace))()
        return y

    def bind(self, x: Array, y: Array, workspace: Array) -> Call:
        """Prepare the kernel's call for contiguous rows."""
        counts = (self.features, len(self.columns), len(self.trees))
        sizes = to_sizes(*counts, self.is_oblivious, self.groups, self.width, self.stride)
        tables = (self.columns, self.trees, self.splits, self.tables, self.members, self.values)
        return self.kernels.bind("scan_trees", x, len(x), sizes, *tables, workspace, workspace[BLOCK * counts[1] :], y)


def build_forest(kernels: Kernels, forest: Forest) -> Callable[[Array], Array]:
    """Return the fastest function that computes `kernels.sum_trees` of the forest, whose values it flushes."""
    if isinstance(kernels, NativeKernels) and (scan := compile_scan(kernels, forest)):
        return scan
    return partial(kernels.sum_trees, replace(forest, values=kernels.activate("Identity", forest.values)))


def compile_scan(kernels: NativeKernels, forest: Forest) -> Scan | None:
    """Return the forest's tables, or None if it must be walked."""
    if not len(forest.roots) < len(forest.nodes) <= MAX_NODES or len(forest.roots) > MAX_TREES:
        return None
    counts = np.diff(forest.roots, append=np.int32(len(forest.nodes))) // 2
    steps = int(forest.depths.sum()) + len(counts)
    is_small = counts.sum() <= MAX_SPLITS_PER_LEVEL * steps * (2 if len(forest.sets) else 1)
    is_complete = np.array_equal(counts + 1, 2.0**forest.depths)
    if not (is_small or is_complete):
        return None
    trees, splits = _list_trees_and_splits(kernels, forest, counts)
    levels = _find_oblivious_levels(splits, forest.depths) if is_complete else None
    if levels is not None:
        trees["splits"], splits = forest.depths, splits.take(levels)
    elif not is_small:
        return None

    has_set = splits["column"] % ENCODINGS == TABLE
    set_columns, tables = _encode_sets(kernels, forest, splits, np.flatnonzero(has_set))
    if len(set_columns) > steps // 2 + min(forest.features, SPARE_READS):
        return None
    others = splits["column"][~has_set]
    is_used = np.bincount(others) > 0
    splits["column"][~has_set] = (np.cumsum(is_used, dtype=np.int32) + len(set_columns) - 1).take(others)
    columns = np.concatenate([set_columns, _describe_columns(np.flatnonzero(is_used))])
    width, values = forest.values.shape[1], np.append(forest.values, np.zeros(LANES, np.float32))
    kernels.bind("activate", list(ACTIVATIONS).index("Identity"), values, values.size, values)()
    groups, is_oblivious = forest.outputs // width, levels is not None
    scan = Scan(
        kernels, forest.features, groups, width, is_oblivious, columns, trees, splits, tables, forest.members, values
    )
    priced = WALKED_ELEMENTS + BLOCK * forest.features + len(forest.sets)
    return scan if scan.workspace <= min(priced, MAX_WORKSPACE) else None


def _describe_columns(numbers: ArrayLike, starts: ArrayLike = 0, steps: ArrayLike = 0, codes: ArrayLike = 0) -> Indices:
    return np.stack(np.broadcast_arrays(*np.divmod(numbers, ENCODINGS), starts, steps, codes), axis=1, dtype=np.int32)


def _encode_sets(kernels: NativeKernels, forest: Forest, splits: Structs, at: Positions) -> tuple[Indices, Indices]:
    """Make the splits at these positions read tables, or else their own sets. Return their columns, and the tables."""
    if not len(at):
        return _describe_columns(at), np.zeros(0, np.int32)
    slots, workspace = np.empty(len(at), np.int32), np.zeros((forest.features, SET_LENGTHS), np.int32)
    tables, given = np.zeros(len(at) // TABLE_SETS + forest.features, TABLE_INFO), (splits, at, len(at), forest.sets)
    tables = tables[: cast(int, kernels.bind("assign_slots", *given, forest.features, workspace, slots, tables)())]
    heads, steps = _find_bundles(tables["column"], tables["codes"])
    tables["codes"] = np.repeat(np.maximum.reduceat(tables["codes"], heads), steps)

    fits = _choose_tables(forest, tables["codes"], tables["sets"])
    numbers, codes = tables["column"][fits], tables["codes"][fits]
    keys, starts = np.zeros((codes + 2).sum(), np.int32), np.cumsum(codes + 2) - codes - 2
    tables["column"], tables["start"][fits] = np.where(fits, np.cumsum(fits) - 1, -1), starts
    kernels.bind("fill_tables", *given, forest.members, slots, tables, keys)()
    singles = _list_single_sets(forest, splits, at[~fits.take(slots // TABLE_SETS)], len(numbers))
    return np.concatenate([_interleave_bundles(keys, numbers, starts, codes), singles]), keys


def _find_bundles(numbers: Indices, codes: Indices) -> tuple[Positions, Positions]:
    """Return the first table of each bundle, and the number of its tables.

    A bundle is a feature's tables of similar lengths. They are interleaved, so a row finds many keys in one cache line.
    """
    return np.unique(32 * numbers + np.frexp(codes)[1], return_index=True, return_counts=True)[1:]


def _choose_tables(forest: Forest, codes: Indices, sets: Indices) -> NDArray[np.bool_]:
    """Return which tables fit the memory that the price includes. Those with the fewest keys for each set go first."""
    order, fits = np.argsort(codes / sets), np.empty(len(codes), bool)
    fits[order] = np.cumsum(codes[order] + 2) <= 2 * len(forest.members) // 3 + 2 * len(forest.nodes) + SPARE_KEYS
    return fits


def _list_single_sets(forest: Forest, splits: Structs, at: Positions, first: int) -> Indices:
    """Give each of these splits a column of its own, numbered from `first`, and return the columns."""
    numbers, sets = splits["column"][at] - TABLE + BIT_SET, forest.sets.take(splits["threshold"][at])
    masks = 1 + 2 * splits["mask"][at]
    splits["column"][at], splits["mask"][at], splits["threshold"][at] = first + np.arange(len(at)), masks, 0
    return _describe_columns(numbers, starts=sets["first"] // 8, codes=sets["count"])


def _interleave_bundles(keys: Indices, numbers: Indices, starts: Indices, codes: Indices) -> Indices:
    """Rearrange the keys of consecutive tables in place, and return the tables' columns."""
    heads, steps = _find_bundles(numbers, codes)
    for head, step in zip(heads[steps > 1], steps[steps > 1], strict=True):
        bundle = keys[starts[head] :][: step * (codes[head] + 2)]
        bundle[:] = bundle.reshape(step, -1).T.ravel()
    offsets = np.repeat(starts[heads] - heads, steps) + np.arange(len(starts))
    return _describe_columns(numbers, offsets, np.repeat(steps, steps), codes)


def _list_trees_and_splits(kernels: NativeKernels, forest: Forest, counts: Indices) -> tuple[Structs, Structs]:
    """Convert trees that have `counts` splits each."""
    nodes, sets = forest.nodes, forest.sets if len(forest.sets) else None
    trees, splits, leftmost = np.zeros(len(counts), TREE), np.empty(counts.sum(), SPLIT), np.empty(len(nodes), np.int32)
    kernels.bind("list_splits", nodes, len(nodes), sets, forest.members, leftmost, splits, len(splits))()
    trees["splits"], trees["leaves"], trees["leftmost"] = counts, counts + 1, leftmost[forest.roots]
    trees["first_leaf"][1:] = np.cumsum(counts[:-1] + 1, dtype=np.int32)
    return trees, splits


def _find_oblivious_levels(splits: Structs, depths: Indices) -> Indices | None:
    """Return the first split of each level of complete trees, or None if the splits of some level differ."""
    starts = np.cumsum(depths, dtype=np.int32) - depths
    sizes = 1 << np.arange(depths.sum(), dtype=np.int32) - np.repeat(starts, depths)
    firsts = np.cumsum(sizes, dtype=np.int32) - sizes
    tests = (splits[name] for name in ("column", "mask", "threshold"))
    return firsts if all(np.array_equal(np.repeat(field[firsts], sizes), field) for field in tests) else None
