"""Compiles a forest of small or oblivious trees into the tables of the C kernel `scan_trees`.

That kernel applies every split of a tree to a block of rows with vector instructions. This beats walking from the root
to a leaf unless the tree has many more splits than levels. An oblivious tree, as CatBoost grows them, has the same
split throughout each level, so it needs only one test per level. Both kernels add the same leaves in the same order.
"""

from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial
from typing import Final

import numpy as np
from numpy.typing import NDArray

from zarathustra.formats.ops.trees import Forest, Indices
from zarathustra.scoring.float32.arena import allocate_aligned
from zarathustra.scoring.float32.native import WALKED_ELEMENTS, NativeKernels, to_sizes
from zarathustra.scoring.float32.reference import ACTIVATIONS, LANES, Array, Kernels

# As in trees.c.
BLOCK: Final = 32  # rows that are scanned together
LEAF_LANES: Final = 8
ENCODINGS: Final = 3  # of a feature as a column: NaN goes left, NaN goes right, or categories
TREE: Final = np.dtype([(name, "i4") for name in ("splits", "leftmost", "first_leaf", "leaves")])
SPLIT: Final = np.dtype([(name, "i4") for name in ("column", "mask", "threshold", "left", "jump")])

# These limits keep a scan within the op's price, which is that of a walk.
MAX_SPLITS_PER_LEVEL: Final = 8  # even for a batch of one row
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
    is_small = counts.sum() <= MAX_SPLITS_PER_LEVEL * (forest.depths.sum() + len(counts))
    is_complete = np.array_equal(counts + 1, 2.0**forest.depths)
    if not (is_small or is_complete) or not (tables := _list_trees_and_splits(kernels, forest, counts)):
        return None
    trees, splits = tables
    levels = _find_oblivious_levels(splits, forest.depths) if is_complete else None
    if levels is not None:
        trees["splits"], splits = forest.depths, splits.take(levels)
    elif not is_small:
        return None

    is_used = np.bincount(splits["column"]) > 0
    splits["column"] = (np.cumsum(is_used, dtype=np.int32) - 1).take(splits["column"])
    columns = np.stack(np.divmod(np.flatnonzero(is_used), ENCODINGS), axis=1, dtype=np.int32)
    width, values = forest.values.shape[1], np.append(forest.values, np.zeros(LANES, np.float32))
    scan = Scan(forest.features, forest.outputs // width, width, levels is not None, columns, trees, splits, values)
    workspace = BLOCK * (len(columns) + 2 * scan.groups * scan.stride)
    return scan if workspace <= min(WALKED_ELEMENTS + BLOCK * forest.features, MAX_WORKSPACE) else None


def _list_trees_and_splits(kernels: NativeKernels, forest: Forest, counts: Indices) -> tuple[Structs, Structs] | None:
    """Convert trees that have `counts` splits each. Return None if a category is too large for a mask."""
    nodes, sets = forest.nodes, forest.sets if len(forest.sets) else None
    trees, splits, leftmost = np.zeros(len(counts), TREE), np.empty(counts.sum(), SPLIT), np.empty(len(nodes), np.int32)
    if not kernels.bind("list_splits", nodes, len(nodes), sets, forest.members, leftmost, splits, len(splits))():
        return None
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
    tables = (scan.columns, scan.trees, scan.splits, scan.values)
    kernels.bind("scan_trees", x, len(x), to_sizes(*sizes), *tables, keys, sums, y)()
    return y
