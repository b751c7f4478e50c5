"""Randomly generated tree ensembles, input rows that hit their edge cases, and a simple reference predictor."""

import math

import numpy as np

from zarathustra.scoring.float32.open_ops import OPEN_BUILDERS
from zarathustra.scoring.float32.ops import Layer
from zarathustra.scoring.float32.reference import Kernels
from zarathustra.sdk.converters.forests import Tree, encode_forest

VALUES = np.array([np.nan, np.inf, -np.inf, 0, -1, 0.1, 0.5, 1, 2, 7, 8, 31, 32, 33, 299, 300, 2**24, 2**32], "f4")
THRESHOLDS = [0, -1e-300, 1e-35, 0.1, float(np.float32(0.1)), -1, 1, 7.5, 300, 1e30]
CODES = [0, 1, 2, 7, 8, 31, 32, 33, 299]


def draw_forest(seed: int, rows: int = 21) -> tuple[list[list[Tree]], np.ndarray]:
    """Generate groups of trees and input rows from a seed."""
    random = np.random.default_rng(seed)
    groups, width, features = random.integers(1, 4, 3)
    share = random.choice([0, 0.5])
    forest = [[_draw_tree(random, features, width, share) for _ in range(random.integers(1, 6))] for _ in range(groups)]
    return forest, random.choice(VALUES, (rows, features))


def _draw_tree(random: np.random.Generator, features: int, width: int, categorical_share: float) -> Tree:
    splits = random.integers(0, 12)
    count = 2 * splits + 1
    left = np.full(count, -1)
    for child in range(1, count, 2):
        left[random.choice(np.flatnonzero(left[:child] < 0))] = child
    sets = {
        int(node): {code for code in CODES if random.random() < 0.3}
        for node in np.flatnonzero((left >= 0) & (random.random(count) < categorical_share))
    }
    tests = random.integers(0, features, count), random.choice(THRESHOLDS, count), random.random(count) < 0.5
    return Tree(left, left + 1, *tests, random.normal(size=(count, width)).astype(np.float32), sets)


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


def run_forest(kernels: Kernels, forest: list[list[Tree]], rows: np.ndarray) -> np.ndarray:
    return OPEN_BUILDERS["Trees"](Layer(kernels, "Trees", *encode_forest(forest, rows.shape[1])))(rows)
