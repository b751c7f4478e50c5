"""Encodes decision trees, in the array layout that libraries use, as the arguments and tensors of the op `Trees`."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import zip_longest
from typing import Any, Final

import numpy as np
from numpy.typing import ArrayLike, NDArray

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.ops.open_ops import MAX_DEPTH, MAX_FLOAT32, MAX_SPLITS
from zarathustra.formats.ops.trees import CATEGORICAL, MISSING_RIGHT, NUMERIC

MAX_CATEGORIES: Final = 8 * 65_535  # the bits of the longest set
MIN_NORMAL: Final = np.finfo(np.float32).tiny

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
    categories: Mapping[int, Collection[int]] = field(default_factory=dict)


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
    encoded = [_encode_tree(tree, width) for trees in zip_longest(*groups, fillvalue=padding) for tree in trees]
    depths = [depth for depth, _ in encoded]
    tensors = {name: np.concatenate([tree[name] for _, tree in encoded]) for name in encoded[0][1]}
    arguments = {
        "in_features": features,
        "out_features": width * len(groups),
        "width": width,
        "trees": len(encoded),
        "splits": len(tensors["feature"]),
        "depth": max(depths),
        "steps": sum(depths),
        "sets": len(tensors["set_bytes"]),
        "member_bytes": len(tensors["members"]),
    }
    return arguments, {name: values for name, values in tensors.items() if values.size}


def _encode_tree(tree: Tree, width: int) -> tuple[int, Tensors]:
    """Encode one decision tree in breadth-first order. Return its depth and its slice of each `Trees` tensor."""
    levels = _list_levels(np.asarray(tree.left), np.asarray(tree.right))
    order = np.concatenate(levels)
    is_split = np.asarray(tree.left)[order] >= 0
    is_categorical = is_split & np.isin(order, list(tree.categories))
    kind = np.where(is_categorical, CATEGORICAL, NUMERIC) + MISSING_RIGHT * np.asarray(tree.missing_right, bool)[order]
    sets = [_pack_categories(tree.categories[node]) for node in order[is_categorical].tolist()]
    return len(levels) - 1, {
        "tree_splits": np.array([is_split.sum()], np.int32),
        "kind": (kind * is_split).astype(np.uint8),
        "feature": np.asarray(tree.feature)[order[is_split]].astype(np.uint16),
        "threshold": _round_down(np.asarray(tree.threshold, np.float64)[order[is_split & ~is_categorical]]),
        "set_bytes": np.array([len(bits) for bits in sets], np.uint16),
        "members": np.frombuffer(b"".join(sets), np.uint8),
        "value": np.asarray(tree.value, np.float32).reshape(-1, width)[order[~is_split]],
    }


def _list_levels(left: NDArray[Any], right: NDArray[Any]) -> list[NDArray[Any]]:
    """Return a tree's node indices grouped by depth. A subtree that has several parents is listed once for each."""
    levels, count = [np.zeros(1, np.int64)], 0
    while len(splits := levels[-1][left[levels[-1]] >= 0]):
        count += len(splits)
        if len(levels) > MAX_DEPTH or count > MAX_SPLITS:
            raise Invalid(Reason.TOO_EXPENSIVE, f"a tree has more than {MAX_DEPTH} levels or {MAX_SPLITS:,} splits")
        levels.append(np.column_stack([left[splits], right[splits]]).ravel())
    return levels


def _round_down(thresholds: NDArray[np.float64]) -> NDArray[np.float32]:
    """Return the largest float32 at or below each threshold, which splits all float32 inputs in the same way."""
    bounded = np.clip(thresholds, -MAX_FLOAT32, MAX_FLOAT32)
    nearest = bounded.astype(np.float32)
    lower = np.where(nearest > bounded, np.nextafter(nearest, np.float32(-MAX_FLOAT32)), nearest)
    return np.where(np.abs(lower) < MIN_NORMAL, np.where(bounded < 0, -MIN_NORMAL, np.float32(0)), lower)


def _pack_categories(categories: Collection[int]) -> bytes:
    codes = np.fromiter(categories, np.int64)
    if len(codes) and not 0 <= codes.min() <= codes.max() < MAX_CATEGORIES:
        raise Invalid(Reason.BAD_GRAPH, f"a tree tests a category whose code is not from 0 to {MAX_CATEGORIES - 1:,}")
    return np.packbits(np.bincount(codes) > 0, bitorder="little").tobytes()
