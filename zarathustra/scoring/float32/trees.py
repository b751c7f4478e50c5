"""Compiles a forest of small or oblivious trees into the tables of the C kernel `scan_trees`.

That kernel applies every split of a tree to a block of rows with vector instructions. This beats walking from the root
to a leaf unless the tree has many more splits than levels. An oblivious tree, as CatBoost grows them, has the same
split throughout each level, so it needs only one test per level. Both kernels add the same leaves in the same order.

A categorical split tests one bit of a key. Small codes are that bit's position. Larger sets are transposed into tables,
so that one read answers 31 splits, however many categories there are.
"""

from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial
from typing import Final

import numpy as np
from numpy.typing import ArrayLike, NDArray

from zarathustra.formats.ops.trees import Forest, Indices
from zarathustra.scoring.float32.arena import allocate_aligned
from zarathustra.scoring.float32.native import WALKED_ELEMENTS, NativeKernels, to_sizes
from zarathustra.scoring.float32.reference import ACTIVATIONS, LANES, Array, Kernels

# As in trees.c.
BLOCK: Final = 32  # rows that are scanned together
LEAF_LANES: Final = 8
TABLE, ENCODINGS = 3, 4  # of a feature as a column: NaN goes left, NaN goes right, small categories, or a table
TABLE_SETS: Final = 31  # the bits of a positive key
TREE: Final = np.dtype([(name, "i4") for name in ("splits", "leftmost", "first_leaf", "leaves")])
SPLIT: Final = np.dtype([(name, "i4") for name in ("column", "mask", "threshold", "left", "jump")])

# These limits keep a scan within the op's price, which is that of a walk.
MAX_SPLITS_PER_LEVEL: Final = 12  # twice as many with categories, which double the price
SPARE_KEYS: Final = 2**11  # in tables, besides those that the price of the nodes and sets covers
MAX_WORKSPACE: Final = 2**18  # floats; each split reads a column's keys, so they must stay in the second-level cache
MAX_NODES: Final = 2**19  # bounds the temporary arrays while compiling
MAX_TREES: Final = 2**16  # compiling a tree of one leaf takes more memory than its price includes

Structs = NDArray[np.void]


@dataclass(frozen=True)
class Scan:
    """A compiled forest. `columns` has a row for each C struct `Column`."""

    features: int
    groups: int
    width: int
    is_oblivious: bool
    columns: Indices
    trees: Structs
    splits: Structs
    tables: Indices
    values: Array  # flat, and followed by LANES zeros

    @property
    def stride(self) -> int:
        return 1 if self.width == 1 else self.width + -self.width % LEAF_LANES


def build_forest(kernels: Kernels, forest: Forest) -> Callable[[Array], Array]:
    """Return the fastest function that computes `kernels.sum_trees` of the forest, whose values it flushes."""
    if isinstance(kernels, NativeKernels) and (scan := compile_scan(kernels, forest)):
        kernels.bind("activate", list(ACTIVATIONS).index("Identity"), scan.values, scan.values.size, scan.values)()
        return partial(_run_scan, kernels, scan)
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

    in_tables = splits["column"] % ENCODINGS == TABLE
    tabulated = _tabulate_sets(kernels, forest, splits, np.flatnonzero(in_tables))
    if tabulated is None or 2 * len(tabulated[0]) > steps:
        return None
    (table_columns, tables), others = tabulated, splits["column"][~in_tables]
    is_used = np.bincount(others) > 0
    splits["column"][~in_tables] = (np.cumsum(is_used, dtype=np.int32) + len(table_columns) - 1).take(others)
    columns = np.concatenate([table_columns, _describe_columns(np.flatnonzero(is_used))])
    width, values = forest.values.shape[1], np.append(forest.values, np.zeros(LANES, np.float32))
    groups = forest.outputs // width
    scan = Scan(forest.features, groups, width, levels is not None, columns, trees, splits, tables, values)
    priced = WALKED_ELEMENTS + BLOCK * forest.features + len(forest.sets)
    return scan if BLOCK * (len(columns) + 2 * groups * scan.stride) <= min(priced, MAX_WORKSPACE) else None


def _describe_columns(numbers: ArrayLike, starts: ArrayLike = 0, steps: ArrayLike = 0, codes: ArrayLike = 0) -> Indices:
    return np.stack(np.broadcast_arrays(*np.divmod(numbers, ENCODINGS), starts, steps, codes), axis=1, dtype=np.int32)


def _tabulate_sets(
    kernels: NativeKernels, forest: Forest, splits: Structs, at: NDArray[np.intp]
) -> tuple[Indices, Indices] | None:
    """Make the splits at these positions read tables. Return their columns and keys, or None if those are too many."""
    # Sets of similar lengths share a table. Otherwise they keep their order, so that a key is used while it is cached.
    numbers, sets = splits["column"][at], forest.sets.take(splits["threshold"][at])
    keys = 32 * numbers.astype(np.int64) + np.frexp(sets["count"])[1]
    order = np.sort(keys << 32 | np.arange(len(at))) & 0xFFFFFFFF  # several times as fast as a stable argsort
    at, numbers, sets = at[order], numbers[order], sets.take(order)
    bits = ((np.arange(len(at)) - np.searchsorted(numbers, numbers)) % TABLE_SETS).astype(np.int32)
    firsts, owners, masks = np.flatnonzero(bits == 0), np.cumsum(bits == 0, dtype=np.int32) - 1, 1 << bits
    codes = np.maximum.reduceat(sets["count"], firsts).astype(np.int64)
    # A feature's tables of similar lengths are interleaved, so that a row finds many keys in one cache line.
    _, heads, steps = np.unique(32 * numbers[firsts] + np.frexp(codes)[1], return_index=True, return_counts=True)
    codes = np.repeat(np.maximum.reduceat(codes, heads), steps)
    if (size := (codes + 2).sum()) > 2 * len(forest.members) // 3 + 2 * len(forest.nodes) + SPARE_KEYS:
        return None
    tables, starts = np.zeros(size, np.int32), (np.cumsum(codes + 2) - codes - 2).astype(np.int32)
    kernels.bind("fill_tables", sets, starts[owners], masks, len(at), forest.members, tables)()
    tables[starts + codes + 1] = np.add.reduceat(masks * splits["mask"][at], firsts)
    splits["column"][at], splits["mask"][at], splits["threshold"][at] = owners, masks, 0
    for head, step in zip(heads[steps > 1], steps[steps > 1], strict=True):
        bundle = tables[starts[head] :][: step * (codes[head] + 2)]
        bundle[:] = bundle.reshape(step, -1).T.ravel()
    offsets = np.repeat(starts[heads] - heads, steps) + np.arange(len(starts))
    return _describe_columns(numbers[firsts], offsets, np.repeat(steps, steps), codes), tables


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


def _run_scan(kernels: NativeKernels, scan: Scan, rows: Array) -> Array:
    if rows.shape[1:] != (scan.features,):
        raise ValueError("the rows do not have the forest's number of features")
    x, y = np.require(rows, np.float32, ["C", "A"]), np.empty((len(rows), scan.groups * scan.width), np.float32)
    sizes = (scan.features, len(scan.columns), len(scan.trees), scan.is_oblivious, scan.groups, scan.width, scan.stride)
    keys, sums = allocate_aligned(BLOCK * len(scan.columns)), allocate_aligned(2 * BLOCK * scan.groups * scan.stride)
    tables = (scan.columns, scan.trees, scan.splits, scan.tables, scan.values)
    kernels.bind("scan_trees", x, len(x), to_sizes(*sizes), *tables, keys, sums, y)()
    return y
