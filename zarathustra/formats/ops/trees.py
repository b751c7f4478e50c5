"""Reader for the tensors of the op `Trees`, which store a forest of decision trees without pointers.

Nodes are listed tree after tree, and each tree level by level. The children of a tree's j-th split are its nodes
2j + 1 and 2j + 2, so no file can express a cycle or a shared subtree.

    tree_splits  the number of splits in each tree
    kind         for each node: LEAF, NUMERIC or CATEGORICAL; a split adds MISSING_RIGHT if NaN goes right
    feature      for each split, the element of x that it tests
    threshold    for each numeric split: x > threshold goes right
    set_bytes    for each categorical split, the length of its bit set
    members      those bit sets, lowest bit first: x goes right if it is an integer whose bit is set
    value        for each leaf, `width` numbers

The outputs form groups of `width`, and tree t adds its leaf to group t mod groups. The arguments `depth` and `steps`
are the maximum and the sum of the trees' depths, so that the compute cost is known before any tensor is read.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final

import numpy as np
from numpy.typing import NDArray

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.ops.costs import Arguments, get_integer

LEAF, NUMERIC, CATEGORICAL, MISSING_RIGHT = 0, 1, 2, 4
KINDS: Final = (LEAF, NUMERIC, CATEGORICAL, NUMERIC | MISSING_RIGHT, CATEGORICAL | MISSING_RIGHT)

# The kernel's structs. A leaf is its own left child and never goes right, so a walk may continue after reaching it.
NODE: Final = np.dtype(
    [("threshold", "f4"), ("left", "i4"), ("feature", "u2"), ("missing_right", "u2"), ("leaf", "i4")]
)
BIT_SET: Final = np.dtype([("first", "u4"), ("count", "u4")])  # in bits of `Forest.members`

Indices = NDArray[np.int32]


@dataclass(frozen=True)
class Forest:
    """A validated forest with explicit child indices. The right child follows the left one."""

    features: int
    outputs: int
    roots: Indices
    depths: Indices
    nodes: NDArray[np.void]
    sets: NDArray[np.void]  # for each node; empty if no split is categorical
    members: NDArray[np.uint8]  # starts with a zero byte
    values: NDArray[np.float32]  # leaves × width


def read_forest(arguments: Arguments, tensors: Mapping[str, NDArray[Any]]) -> Forest:
    """Decode a tree ensemble from its tensors, whose shapes must already be validated.

    Raises Invalid(BAD_GRAPH) if the tensors contradict the op's arguments.
    """
    kind = tensors["kind"]
    _require(np.isin(kind, KINDS).all(), "a node has an unknown kind")
    roots, depths, left = _link_children(kind != LEAF, tensors["tree_splits"], get_integer(arguments, "depth"))
    _require((depths.max(), depths.sum()) == (arguments["depth"], arguments["steps"]), "depth or steps is wrong")
    is_categorical = (kind & CATEGORICAL) != 0
    _require(is_categorical.sum() == arguments["sets"], "sets is not the number of categorical splits")

    nodes = np.zeros(len(kind), NODE)
    nodes["left"], nodes["missing_right"], nodes["threshold"] = left, kind >= MISSING_RIGHT, np.inf
    nodes["feature"][kind != LEAF] = tensors.get("feature", ())
    nodes["threshold"][(kind & NUMERIC) != 0] = tensors.get("threshold", ())
    nodes["leaf"][kind == LEAF] = np.arange(len(tensors["value"]), dtype=np.int32)
    features, outputs = get_integer(arguments, "in_features"), get_integer(arguments, "out_features")
    _require(int(nodes["feature"].max()) < features, "a split tests a feature that does not exist")
    # A process that treats denormals as zero would compare them differently.
    magnitudes = nodes["threshold"].view(np.uint32) & 0x7FFFFFFF
    _require(not ((magnitudes > 0) & (magnitudes < 0x00800000)).any(), "a threshold is denormal")

    members = np.concatenate([np.zeros(1, np.uint8), tensors.get("members", np.zeros(0, np.uint8))])
    sets = _locate_category_sets(is_categorical, tensors.get("set_bytes", np.zeros(0, np.uint16)), len(members) - 1)
    return Forest(features, outputs, roots, depths, nodes, sets, members, tensors["value"])


def _link_children(
    is_split: NDArray[np.bool_], tree_splits: Indices, max_depth: int
) -> tuple[Indices, Indices, Indices]:
    """Return each tree's root and depth, and each node's left child. Depths are counted up to `max_depth` + 1."""
    sizes = 2 * tree_splits.astype(np.int64) + 1
    _require(sizes.min() > 0 and sizes.sum() == len(is_split), "tree_splits does not add up to splits")
    ends = np.cumsum(sizes).astype(np.int32)
    roots = ends - sizes.astype(np.int32)
    earlier = np.zeros(len(is_split) + 1, np.int32)  # the splits before each node
    np.cumsum(is_split, out=earlier[1:])
    _require((earlier[ends] - earlier[roots] == tree_splits).all(), "a tree's splits do not match tree_splits")

    # Each earlier split has two children, and each tree so far has a root.
    children = 2 * earlier[:-1] + np.repeat(np.arange(1, len(roots) + 1, dtype=np.int32), sizes)
    own = np.arange(len(is_split), dtype=np.int32)
    _require((children > own).all(), "a node has no parent")

    depths, trees, level = np.zeros_like(roots), np.arange(len(roots)), roots  # `level` is a level's first node
    while len(trees) and depths[trees[0]] <= max_depth:
        is_deeper = children[level] < ends[trees]
        trees, level = trees[is_deeper], children[level[is_deeper]]
        depths[trees] += 1
    return roots, depths, np.where(is_split, children, own)


def _locate_category_sets(
    is_categorical: NDArray[np.bool_], set_bytes: NDArray[np.uint16], total: int
) -> NDArray[np.void]:
    bits = 8 * set_bytes.astype(np.int64)
    _require(bits.sum() == 8 * total, "set_bytes does not add up to member_bytes")
    if len(bits) == 0:
        return np.zeros(0, BIT_SET)
    sets = np.zeros(len(is_categorical), BIT_SET)
    sets["first"][is_categorical], sets["count"][is_categorical] = 8 + np.cumsum(bits) - bits, bits
    return sets


def _require(condition: bool | np.bool_, message: str) -> None:
    if not condition:
        raise Invalid(Reason.BAD_GRAPH, f"Trees: {message}")
