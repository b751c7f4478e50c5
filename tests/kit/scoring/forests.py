"""Randomly generated tree ensembles, input rows that hit their edge cases, and a simple reference predictor."""

import math
from collections.abc import Sequence

import numpy as np

from tests.kit.scoring.fused_graphs import RULES
from zarathustra.converters.graph.forests import Tree, encode_forest
from zarathustra.formats.architecture import FLOAT32, build_architecture
from zarathustra.formats.nodes import Input, parse_nodes
from zarathustra.formats.ops.trees import Forest, read_forest
from zarathustra.scoring.float32.graph import Graph
from zarathustra.scoring.float32.open_ops import OPEN_BUILDERS
from zarathustra.scoring.float32.ops import Layer
from zarathustra.scoring.float32.reference import Kernels

SPECIALS = [np.nan, np.inf, -np.inf, 0, -0.0, -1.5]
VALUES = np.array([*SPECIALS, -1, 0.1, 0.5, 1, 2, 7, 8, 29, 30, 31, 32, 33, 299, 300, 5000, 5008, 2**24, 2**32], "f4")
THRESHOLDS = [0, -0.0, -1e-300, 1e-35, 0.1, float(np.float32(0.1)), -1, 1, 7.5, 300, 1e30]
CODES = [0, 1, 2, 7, 8, 29, 30, 31, 32, 33, 299, 5000]


def draw_forest(seed: int, rows: int = 21) -> tuple[list[list[Tree]], np.ndarray]:
    """Generate groups of trees and input rows from a seed."""
    random = np.random.default_rng(seed)
    (groups, features), width = random.integers(1, 4, 2), random.choice([1, 1, 1, 2, 3, 8, 9])
    codes = CODES[: random.choice([0, 0, 0, 6, 6, 7, 8, 11, 12])]  # a mask ends at 29, and few sets fill no long table
    draw = random.choice([_draw_tree, _draw_oblivious_tree])
    forest = [[draw(random, features, width, codes) for _ in range(random.integers(1, 6))] for _ in range(groups)]
    return forest, random.choice(VALUES, (rows, features))


def _draw_tree(random: np.random.Generator, features: int, width: int, codes: Sequence[int]) -> Tree:
    splits = random.integers(0, 12)
    count = 2 * splits + 1
    left = np.full(count, -1)
    for child in range(1, count, 2):
        left[random.choice(np.flatnonzero(left[:child] < 0))] = child
    return _draw_splits(random, left, np.arange(count), features, width, codes)


def _draw_oblivious_tree(random: np.random.Generator, features: int, width: int, codes: Sequence[int]) -> Tree:
    """Generate a complete tree with one split for each level. In one tree of 20, the last split is another."""
    depth = random.choice([0, 1, 2, 3, 4, 5, 6, 6, 9])
    levels = np.repeat(np.arange(depth + 1), 2 ** np.arange(depth + 1))
    left = np.where(levels < depth, 2 * np.arange(len(levels)) + 1, -1)
    levels[2**depth - 2] += random.random() < 0.05
    return _draw_splits(random, left, levels, features, width, codes)


def _draw_splits(
    random: np.random.Generator, left: np.ndarray, labels: np.ndarray, features: int, width: int, codes: Sequence[int]
) -> Tree:
    """Fill a tree's shape with splits and leaves. Nodes with the same label get the same split."""
    count = labels.max() + 1
    tests = random.integers(0, features, count), random.choice(THRESHOLDS, count), random.random(count) < 0.5
    sets = [{code for code in codes if random.random() < 0.3} for _ in range(count)]
    is_categorical = (left >= 0) & (random.random(count) < 0.5)[labels] & bool(codes)
    categories = {int(node): sets[labels[node]] for node in np.flatnonzero(is_categorical)}
    values = random.normal(size=(len(left), width))
    return Tree(left, left + 1, *(one[labels] for one in tests), values.astype(np.float32), categories)


def predict_plainly(forest: list[list[Tree]], rows: np.ndarray) -> np.ndarray:
    sums = [[sum(_walk(tree, row).astype(float) for tree in group) for group in forest] for row in rows.tolist()]
    return np.array(sums, np.float32).reshape(len(rows), -1)


def _walk(tree: Tree, row: list[float]) -> np.ndarray:
    node = 0
    while tree.left[node] >= 0:
        x = row[tree.feature[node]]
        is_right = x in tree.categories[node] if node in tree.categories else x > tree.threshold[node]
        node = (tree.right if (tree.missing_right[node] if math.isnan(x) else is_right) else tree.left)[node]
    return tree.value[node]


def parse_forest(forest: list[list[Tree]], features: int) -> Forest:
    return read_forest(*encode_forest(forest, features))


def walk_forest(kernels: Kernels, forest: list[list[Tree]], rows: np.ndarray) -> np.ndarray:
    """Run a forest with the kernel for large trees, whichever the engine would choose."""
    return kernels.sum_trees(parse_forest(forest, rows.shape[1]), rows)


def plan_forest(kernels: Kernels, forest: list[list[Tree]], rows: np.ndarray) -> np.ndarray:
    """Run a forest in a graph, behind another op that leaves its values in the arena."""
    arguments, tensors = encode_forest(forest, rows.shape[1])
    inputs, spread = (Input("x", rows.shape[1:], False),), {"dim": 1, "count": 999}
    nodes = [
        {"id": "a", "op": "Gather", "in": ["x"], "args": spread},
        {"id": "b", "op": "Slice", "in": ["a"], "args": {"stop": rows.shape[1]}},
        {"id": "y", "op": "Trees", "in": ["b"], "args": arguments},
    ]
    architecture = build_architecture(inputs, parse_nodes(nodes, inputs, RULES), ("y",), engine=FLOAT32)
    named = {f"y.{name}": values for name, values in tensors.items()}
    named["a.index"] = np.arange(spread["count"], dtype=np.int32) % rows.shape[1]
    return Graph(architecture, named, kernels).compute({"x": rows})["y"]


def run_forest(kernels: Kernels, forest: list[list[Tree]], rows: np.ndarray) -> np.ndarray:
    return OPEN_BUILDERS["Trees"](Layer(kernels, "Trees", *encode_forest(forest, rows.shape[1])))(rows)
