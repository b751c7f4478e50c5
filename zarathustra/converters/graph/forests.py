"""Encodes decision trees, in the array layout that libraries use, as the arguments and tensors of the op `Trees`."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import zip_longest
from typing import Any, Final

import numpy as np
from numpy.typing import ArrayLike, NDArray

from zarathustra.converters.graph.precision import floor_to_float32
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.ops.open_ops import MAX_DEPTH, MAX_SPLITS
from zarathustra.formats.ops.trees import CATEGORICAL, MISSING_RIGHT, NUMERIC

MAX_CATEGORIES: Final = 8 * 65_535  # the bits of the longest set
BAD_CODE: Final = f"a tree tests a category whose code is not from 0 to {MAX_CATEGORIES - 1:,}"
MIN_NORMAL: Final = np.finfo(np.float32).tiny

Categories = Collection[int] | bytes  # codes, or a bit for each code, lowest bit first
Tensors = dict[str, NDArray[Any]]


@dataclass(frozen=True)
class Tree:
    """A decision tree stored as parallel arrays with one entry per node, as in scikit-learn.

    Node 0 is the root, and a leaf has `left` < 0. A row goes right if its feature exceeds the threshold, or is NaN and
    `missing_right` is set. `categories` maps each categorical split node to the category codes that go right; all other
    numbers go left. `value` has a row of outputs for each node.
    """

    left: ArrayLike
    right: ArrayLike
    feature: ArrayLike
    threshold: ArrayLike
    missing_right: ArrayLike
    value: ArrayLike
    categories: Mapping[int, Categories] = field(default_factory=dict)


def below(threshold: ArrayLike) -> NDArray[np.float64]:
    """Return the next float64 below `threshold`, which turns a split x ≥ threshold into the form x > t."""
    return np.nextafter(np.asarray(threshold, np.float64), -np.inf)


def encode_forest(groups: Sequence[Sequence[Tree]], features: int) -> tuple[dict[str, int], Tensors]:
    """Return the arguments and tensors of a `Trees` node. Each group's trees are summed into their own outputs.

    Raises Invalid if there are no trees, a tree is too large, or a category code is out of range.
    """
    first = next((tree for group in groups for tree in group), None)
    if first is None:
        raise Invalid(Reason.BAD_GRAPH, "the model has no trees: was it fitted?")
    width = np.size(first.value) // np.size(first.left)
    padding = Tree([-1], [-1], [0], [0], [False], np.zeros((1, width)))
    trees = [tree for trees in zip_longest(*groups, fillvalue=padding) for tree in trees]
    depths, tensors = _encode_trees(trees, width)
    arguments = {
        "in_features": features,
        "out_features": width * len(groups),
        "width": width,
        "trees": len(trees),
        "splits": len(tensors["feature"]),
        "depth": int(depths.max()),
        "steps": int(depths.sum()),
        "sets": len(tensors["set_bytes"]),
        "member_bytes": len(tensors["members"]),
    }
    return arguments, {name: values for name, values in tensors.items() if values.size}


def _encode_trees(trees: Sequence[Tree], width: int) -> tuple[NDArray[Any], Tensors]:
    """Encode decision trees, each in breadth-first order. Return their depths and the tensors of `Trees`."""

    def join(name: str) -> NDArray[Any]:
        return np.concatenate([getattr(tree, name) for tree in trees], axis=None)

    sizes, left = np.array([np.size(tree.left) for tree in trees]), join("left")
    starts = np.cumsum(sizes) - sizes
    order, owners, depths = _order_nodes(left, join("right"), starts, sizes)
    pairs = zip(starts.tolist(), trees, strict=True)
    categories = {start + node: codes for start, tree in pairs for node, codes in tree.categories.items()}
    is_split = left[order] >= 0
    is_categorical = is_split & np.isin(order, list(categories))
    kind = np.where(is_categorical, CATEGORICAL, NUMERIC) + MISSING_RIGHT * join("missing_right").astype(bool)[order]
    sets = [pack_categories(categories[node]) for node in order[is_categorical].tolist()]
    if max(map(len, sets), default=0) > MAX_CATEGORIES // 8:
        raise Invalid(Reason.BAD_GRAPH, BAD_CODE)
    return depths, {
        "tree_splits": (np.bincount(owners) // 2).astype(np.int32),
        "kind": (kind * is_split).astype(np.uint8),
        "feature": join("feature")[order[is_split]].astype(np.uint16),
        "threshold": _round_down(join("threshold")[order[is_split & ~is_categorical]].astype(np.float64)),
        "set_bytes": np.array(list(map(len, sets)), np.uint16),
        "members": np.frombuffer(b"".join(sets), np.uint8),
        "value": join("value").reshape(-1, width)[order[~is_split]].astype(np.float32),
    }


def _order_nodes(
    left: NDArray[Any], right: NDArray[Any], starts: NDArray[Any], sizes: NDArray[Any]
) -> tuple[NDArray[Any], NDArray[Any], NDArray[Any]]:
    """Return the nodes by tree and level, their trees, and each tree's depth.

    Children are numbered within their tree. A subtree that has several parents is listed once for each.
    """
    levels, owners, depths, count = [starts], [np.arange(len(starts))], np.zeros_like(starts), 0
    while (is_split := left[levels[-1]] >= 0).any():
        splits, trees = levels[-1][is_split], np.repeat(owners[-1][is_split], 2)
        count += len(splits)
        if len(levels) > MAX_DEPTH or count > MAX_SPLITS:
            why = f"the trees have more than {MAX_DEPTH} levels or {MAX_SPLITS:,} splits. Use fewer or shallower ones"
            raise Invalid(Reason.TOO_EXPENSIVE, why)
        children = np.column_stack([left[splits], right[splits]]).ravel()
        if ((children < 0) | (children >= sizes[trees])).any():
            raise Invalid(Reason.BAD_GRAPH, "a tree has a child that does not exist")
        depths[trees] = len(levels)
        levels.append(starts[trees] + children)
        owners.append(trees)
    order = np.argsort(trees := np.concatenate(owners), kind="stable")
    return np.concatenate(levels)[order], trees[order], depths


def _round_down(thresholds: NDArray[np.float64]) -> NDArray[np.float32]:
    """Return the largest float32 at or below each threshold, which splits all float32 inputs in the same way."""
    lower = floor_to_float32(thresholds)
    return np.where(np.abs(lower) < MIN_NORMAL, np.where(thresholds < 0, -MIN_NORMAL, np.float32(0)), lower)


def pack_categories(categories: Categories) -> bytes:
    """Return a set of categories as bits, without trailing zero bytes."""
    if isinstance(categories, bytes):
        return categories.rstrip(b"\0")
    codes = np.fromiter(categories, np.int64)
    if len(codes) and not 0 <= codes.min() <= codes.max() < MAX_CATEGORIES:
        raise Invalid(Reason.BAD_GRAPH, BAD_CODE)
    return np.packbits(np.bincount(codes) > 0, bitorder="little").tobytes()


def pack_rows(is_member: NDArray[np.bool_]) -> list[bytes]:
    """Return each row of a matrix of sets × codes as bits."""
    return list(map(np.ndarray.tobytes, np.packbits(is_member, axis=1, bitorder="little")))


def stack_sets(sets: Sequence[bytes]) -> NDArray[np.uint8]:
    """Return bit sets as the rows of a matrix of bytes, whose last column is zero."""
    width = max(map(len, sets), default=0) + 1
    return np.array(sets, f"S{width}").view(np.uint8).reshape(len(sets), width)
