"""Export of a forest as ONNX's TreeEnsembleRegressor, which more runtimes support than its successor TreeEnsemble."""

from typing import Any, Final

import numpy as np
from numpy.typing import NDArray

from zarathustra.formats.ops.trees import Forest
from zarathustra.scoring.onnx_export.graph import ML_DOMAIN, GraphBuilder

MODES: Final = np.array(["LEAF", "BRANCH_GT", "BRANCH_EQ"], object)
LEAF, GREATER, EQUAL = range(3)


def add_forest(graph: GraphBuilder, x: str, forest: Forest) -> str:
    """Append the forest, and return the name of its output. A categorical split becomes a chain of equality tests."""
    nodes = forest.nodes
    is_leaf = nodes["left"] == np.arange(len(nodes))
    tree = np.repeat(np.arange(len(forest.roots)), np.diff([*forest.roots, len(nodes)]))
    categories = _list_categories(forest)
    lengths = np.ones(len(nodes), np.int64)
    lengths[list(categories)] = [len(codes) for codes in categories.values()]
    first = np.cumsum(lengths) - lengths  # the first ONNX node of each of ours
    source = np.repeat(np.arange(len(nodes)), lengths)

    modes, values = np.where(is_leaf, LEAF, GREATER)[source], np.where(is_leaf, 0, nodes["threshold"])[source]
    if_false, if_true = first[nodes["left"]][source], first[nodes["left"] + ~is_leaf][source]
    for node, codes in categories.items():
        start, stop = first[node], first[node] + len(codes)
        modes[start:stop], values[start:stop], if_false[start : stop - 1] = EQUAL, codes, range(start + 1, stop)

    root = first[forest.roots][tree]  # ONNX numbers the nodes of each tree from 0
    width = forest.values.shape[1]
    attributes: dict[str, NDArray[Any]] = {
        "nodes_treeids": tree[source],
        "nodes_nodeids": np.arange(len(source)) - root[source],
        "nodes_modes": MODES[modes],
        "nodes_featureids": nodes["feature"][source],
        "nodes_values": values,
        "nodes_missing_value_tracks_true": nodes["missing_right"][source],
        "nodes_truenodeids": np.where(modes == LEAF, 0, if_true - root[source]),
        "nodes_falsenodeids": np.where(modes == LEAF, 0, if_false - root[source]),
        "target_treeids": np.repeat(tree[is_leaf], width),
        "target_nodeids": np.repeat((first - root)[is_leaf], width),
        "target_ids": (tree[is_leaf, None] * width + np.arange(width)).ravel() % forest.outputs,
        "target_weights": forest.values.ravel(),
    }
    lists = {name: array.tolist() for name, array in attributes.items()}
    return graph.add("TreeEnsembleRegressor", x, domain=ML_DOMAIN, n_targets=forest.outputs, **lists)


def _list_categories(forest: Forest) -> dict[int, NDArray[np.intp]]:
    """Return, for each categorical split, the category codes that go to its right child.

    A split with no such codes is left out, and keeps its infinite threshold.
    """
    bits = np.unpackbits(forest.members, bitorder="little")
    sets = {node: forest.sets[node].item() for node in np.flatnonzero(forest.sets["count"]).tolist()}
    codes = {node: np.flatnonzero(bits[first : first + count]) for node, (first, count) in sets.items()}
    return {node: found for node, found in codes.items() if len(found)}
