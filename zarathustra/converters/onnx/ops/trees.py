"""The tree ensembles of `ai.onnx.ml`: TreeEnsembleRegressor, TreeEnsembleClassifier, and TreeEnsemble of opset 5."""

from collections import defaultdict
from collections.abc import Hashable, Mapping, Sequence
from typing import Any, Final, NamedTuple

import numpy as np

from zarathustra.converters.graph.arithmetic import affine, divide, sum_trees
from zarathustra.converters.graph.builder import Value, require
from zarathustra.converters.graph.forests import Tree, below
from zarathustra.converters.graph.shaping import concatenate, take
from zarathustra.converters.onnx.ops.classical import transform_scores
from zarathustra.converters.onnx.registry import converts
from zarathustra.formats.ops.open_ops import MAX_FLOAT32

# The names of TreeEnsemble's integer enum attributes.
MODES: Final = ("LEQ", "LT", "GTE", "GT", "EQ", "NEQ", "MEMBER")
AGGREGATES: Final = ("AVERAGE", "SUM", "MIN", "MAX")
TRANSFORMS: Final = ("NONE", "SOFTMAX", "LOGISTIC", "SOFTMAX_ZERO", "PROBIT")

Leaf = Mapping[int, float]  # its weight for each output that it adds to


class Split(NamedTuple):
    """A tree split as the engine evaluates it: values above `threshold`, or in `categories`, go right."""

    feature: int
    threshold: float
    categories: frozenset[int] | None
    missing_right: bool
    left: Hashable
    right: Hashable


Nodes = Mapping[Hashable, Split | Leaf]


@converts("TreeEnsembleRegressor")
def convert_tree_regressor(
    x: Value, *, n_targets: int = 1, aggregate_function: str = "SUM", post_transform: str = "NONE", **attributes: Any
) -> Value:
    given = _merge_tensor_attributes(attributes)
    scores = _run_forest(x, *_read_listed_nodes(given, "target"), outputs=n_targets, aggregate=aggregate_function)
    return transform_scores(affine(scores, shift=given.get("base_values") or 0), post_transform)


@converts("TreeEnsembleClassifier")
def convert_tree_classifier(x: Value, *, post_transform: str = "NONE", **attributes: Any) -> list[Value | None]:
    given = _merge_tensor_attributes(attributes)
    count, base = len(given.get("classlabels_int64s") or given["classlabels_strings"]), given.get("base_values") or [0]
    if count != 2 or len(set(given["class_ids"])) > 1:
        scores = affine(_run_forest(x, *_read_listed_nodes(given, "class"), outputs=count), shift=base)
        return [None, transform_scores(scores, post_transform)]
    # One score stands for two classes. It is a probability if no weight is negative, and otherwise a margin.
    nodes, roots = _read_listed_nodes(given | {"class_ids": [0] * len(given["class_ids"])}, "class")
    score = affine(_run_forest(x, nodes, roots, outputs=1), shift=base[-1])
    is_probability = post_transform == "NONE" and min(given["class_weights"]) >= 0
    return [None, transform_scores(affine(score, [-1, 1], [is_probability, 0]), post_transform)]


@converts("TreeEnsemble")
def convert_tree_ensemble(
    x: Value, *, n_targets: int, aggregate_function: int = 1, post_transform: int = 0, **attributes: Any
) -> Value:
    given = _merge_tensor_attributes(attributes)
    members = np.asarray(given.get("membership_values", []), np.float64)
    sets = iter(np.split(members, np.flatnonzero(np.isnan(members)) + 1))  # NaN ends each set
    leaves = enumerate(zip(given["leaf_targetids"], given["leaf_weights"], strict=True))
    nodes: dict[Hashable, Split | Leaf] = {(1, number): {target: weight} for number, (target, weight) in leaves}
    for number, code in enumerate(given["nodes_modes"]):
        values = next(sets)[:-1].tolist() if MODES[code] == "MEMBER" else [given["nodes_splits"][number]]
        true, false = (
            (given[f"nodes_{to}leafs"][number], given[f"nodes_{to}nodeids"][number]) for to in ("true", "false")
        )
        nodes[0, number] = _build_split(given, number, MODES[code], values, (true, false))
    roots = [(0, root) for root in given["tree_roots"]]
    scores = _run_forest(x, nodes, roots, outputs=n_targets, aggregate=AGGREGATES[aggregate_function])
    return transform_scores(scores, TRANSFORMS[post_transform])


def _merge_tensor_attributes(attributes: Mapping[str, Any]) -> dict[str, Any]:
    """Return the attributes as lists. Those that end in `_as_tensor` hold the same numbers in float64."""
    return {
        name.removesuffix("_as_tensor"): value.tolist() if isinstance(value, np.ndarray) else value
        for name, value in attributes.items()
        if len(value)
    }


def _read_listed_nodes(given: Mapping[str, Any], prefix: str) -> tuple[Nodes, list[Hashable]]:
    """Parse the nodes of a TreeEnsembleRegressor or TreeEnsembleClassifier.

    Return them by (tree, id), and the roots.
    """
    leaves: dict[Hashable, dict[int, float]] = defaultdict(lambda: defaultdict(float))
    weights = zip(*(given[f"{prefix}_{name}"] for name in ("treeids", "nodeids", "ids", "weights")), strict=True)
    for tree, node, output, weight in weights:
        leaves[tree, node][output] += weight
    nodes: dict[Hashable, Split | Leaf] = {}
    roots: dict[int, Hashable] = {}
    for number, key in enumerate(zip(given["nodes_treeids"], given["nodes_nodeids"], strict=True)):
        roots.setdefault(key[0], key)
        if (mode := given["nodes_modes"][number].removeprefix("BRANCH_")) == "LEAF":
            nodes[key] = leaves[key]
        else:
            children = (key[0], given["nodes_truenodeids"][number]), (key[0], given["nodes_falsenodeids"][number])
            nodes[key] = _build_split(given, number, mode, [given["nodes_values"][number]], children)
    return nodes, list(roots.values())


def _build_split(
    given: Mapping[str, Any], number: int, mode: str, values: Sequence[float], children: tuple[Hashable, Hashable]
) -> Split:
    """Convert one ONNX tree node to a `Split`. `children` are its true and false branches."""
    tracks = given.get("nodes_missing_value_tracks_true")
    is_missing_true = mode == "NEQ" or bool(tracks and tracks[number])  # NaN differs from every number
    is_true_right = mode in ("GT", "GTE", "EQ", "MEMBER")
    left, right = children[::-1] if is_true_right else children
    threshold, categories = 0.0, None
    if mode in ("EQ", "NEQ", "MEMBER"):
        require(all(value >= 0 and value % 1 == 0 for value in values), "it tests for a category that is not a code")
        categories = frozenset(map(int, values))
    else:
        threshold = float(below(values[0])) if mode in ("LT", "GTE") else values[0]
    return Split(
        given["nodes_featureids"][number], threshold, categories, is_missing_true == is_true_right, left, right
    )


def _run_forest(x: Value, nodes: Nodes, roots: Sequence[Hashable], *, outputs: int, aggregate: str = "SUM") -> Value:
    require(aggregate in ("SUM", "AVERAGE"), f"the aggregate_function {aggregate} is not supported")
    if x.dtype == np.float64:
        nodes = {key: _adapt_split_to_float32(node) if isinstance(node, Split) else node for key, node in nodes.items()}
    listed = [_flatten_tree(nodes, root) for root in roots]
    targets = [{target for node in tree if not isinstance(node, Split) for target in node} or {0} for tree in listed]
    if max(map(len, targets)) > 1:
        groups = [[_build_tree(tree, range(outputs)) for tree in listed]]
    else:  # boosting grows each tree for one class, so its leaves need one number only
        groups = [[] for _ in range(outputs)]
        for tree, (target,) in zip(listed, targets, strict=True):
            groups[target].append(_build_tree(tree, [target]))
    rows = x.reshape((x.size // x.shape[-1], x.shape[-1]))
    sums = [sum_trees(take(rows, row, 0), groups).reshape((1, outputs)) for row in range(rows.shape[0])]
    return divide(concatenate(sums, 0), len(roots) if aggregate == "AVERAGE" else 1)


def _adapt_split_to_float32(split: Split) -> Split:
    """Round a tree split's float64 threshold to float32, so that decimal inputs still take the same branch.

    For example, float32(1.2) is slightly above 1.2, but must still satisfy the split x ≤ 1.2.
    """
    nearest = np.float32(np.clip(split.threshold, -MAX_FLOAT32, MAX_FLOAT32))
    return split._replace(threshold=float(nearest if float(str(nearest)) <= split.threshold else below(nearest)))


def _flatten_tree(nodes: Nodes, root: Hashable) -> list[Split | Leaf]:
    """Flatten a tree into a list of nodes, root first, in which children are referred to by their list index.

    Exporters write a set of categories as a chain of equality tests, and some copy the same subtree for each of them.
    Equal subtrees therefore get one position, so that the chain can become one split again.
    """
    listed: list[Split | Leaf] = [{}]
    positions: dict[Hashable, int] = {}
    distinct: dict[Hashable, int] = {}
    stack = [root]
    while stack:
        require(len(stack) <= len(nodes), "a tree has a cycle")
        node = nodes[stack[-1]]
        if isinstance(node, Split):
            if waiting := [child for child in (node.left, node.right) if child not in positions]:
                stack.append(waiting[0])
                continue
            node = _merge_equality_chain(
                Split(*node[:4], positions[node.left], positions[node.right]), listed[positions[node.left]]
            )
        content = node if isinstance(node, Split) else frozenset(node.items())
        positions[stack.pop()] = position = distinct.setdefault(content, len(listed))
        if position == len(listed):
            listed.append(node)
    return [listed[positions[root]], *listed[1:]]


def _merge_equality_chain(split: Split, left: Split | Leaf) -> Split:
    if not isinstance(left, Split) or split.categories is None or left.categories is None:
        return split
    if (left.feature, left.right) != (split.feature, split.right):
        return split
    is_missing_right = split.missing_right or left.missing_right
    return left._replace(categories=split.categories | left.categories, missing_right=is_missing_right)


def _build_tree(nodes: Sequence[Split | Leaf], targets: Sequence[int]) -> Tree:
    splits = [node if isinstance(node, Split) else Split(0, 0.0, None, False, -1, -1) for node in nodes]
    feature, threshold, categories, missing_right, left, right = zip(*splits, strict=True)
    value = [[0 if isinstance(node, Split) else node.get(target, 0) for target in targets] for node in nodes]
    sets = {position: codes for position, codes in enumerate(categories) if codes is not None}
    return Tree(left, right, feature, threshold, missing_right, value, sets)
