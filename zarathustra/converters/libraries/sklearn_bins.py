"""Converters for scikit-learn's transformers that split a number's range into intervals: bins and splines."""

import copy
from typing import Any

import numpy as np

from zarathustra.converters.graph.arithmetic import add, affine, is_nan, multiply, sum_trees, where
from zarathustra.converters.graph.builder import Array, Value
from zarathustra.converters.graph.elementary import divide_with_remainder
from zarathustra.converters.graph.forests import Tree, below
from zarathustra.converters.graph.shaping import concatenate, lookup, take
from zarathustra.converters.tabular.columns import Columns
from zarathustra.converters.tabular.features import Feature, Frame, compute_features, to_frame
from zarathustra.converters.tabular.splits import Forest, convert_forest, make_stump


def convert_bins(step: Any, frame: Frame, columns: Columns) -> Frame:
    """Convert a KBinsDiscretizer. Its edges are folded as the splits of trees are, so that no row changes its bin."""
    groups = [_build_stumps(index, edges[1:-1]) for index, edges in enumerate(step.bin_edges_)]
    bins = convert_forest(Forest(groups, np.float64, splits_at_values=True), frame, columns)
    features: list[Feature] = []
    for index, (count, given) in enumerate(zip(step.n_bins_, frame.features, strict=True)):
        key = Feature(bins, index, keys=np.arange(count, dtype=np.float32))
        entries = np.append(key.keys, [0, 0]).astype(step.dtype or (np.float64 if given.is_wide else np.float32))
        tables = [entries] if step.encode == "ordinal" else np.equal.outer(key.keys, entries).astype(entries.dtype)
        features += map(key.encode, tables)
    return Frame(tuple(features), is_sparse=step.encode == "onehot")


def _build_stumps(feature: int, edges: Array) -> list[Tree]:
    """Return trees whose sum counts the edges that a feature has reached."""
    return [make_stump(feature, edge) for edge in below(edges).tolist()]


def convert_splines(step: Any, frame: Frame, _: Columns) -> Frame:
    """Convert a SplineTransformer. Between two knots and beyond the last ones, each of its outputs is a polynomial."""
    knots = np.array([spline.t[step.degree : len(spline.t) - step.degree] for spline in step.bsplines_]).T
    margin = (knots[-1:] - knots[:1]).clip(1e-6)
    starts, widths = np.vstack([knots[:1] - margin, knots]), np.vstack([margin, np.diff(knots, axis=0), margin])
    coefficients, x = _fit_polynomials(step, starts, widths), compute_features(frame.features)
    if step.extrapolation == "periodic":
        x = affine(divide_with_remainder(affine(x, shift=-knots[0]), margin[0])[1], shift=knots[0])
    parts = []
    for index in range(x.size):
        column = take(x, [index])
        y = _evaluate_pieces(column, starts[:, index], widths[:, index], coefficients[:, :, index])
        parts.append(where(is_nan(column), 0, y) if getattr(step, "handle_missing", "") == "zeros" else y)
    return Frame(to_frame(concatenate(parts)).features, is_sparse=step.sparse_output)


def _fit_polynomials(step: Any, starts: Array, widths: Array) -> Array:
    """Return each piece's coefficients in (x - start) / width, as pieces × powers × inputs × outputs."""
    probe = copy.deepcopy(step).set_params(sparse_output=False).set_output(transform="default")
    probe.extrapolation = "constant" if step.extrapolation == "error" else step.extrapolation
    points = (np.arange(step.degree + 1) + 0.5) / (step.degree + 1)
    found = probe.transform((starts[:, None] + widths[:, None] * points[:, None]).reshape(-1, starts.shape[1]))
    solved = np.linalg.solve(np.vander(points, increasing=True), found.reshape(len(starts), len(points), -1))
    return np.where(np.abs(solved) < 1e-9, 0, solved).reshape(len(starts), len(points), starts.shape[1], -1)


def _evaluate_pieces(x: Value, starts: Array, widths: Array, coefficients: Array) -> Value:
    piece = sum_trees(x, [_build_stumps(0, starts[1:])])

    def select(table: Array) -> Value:
        return lookup(piece, np.arange(len(starts)), table).reshape((table[0].size,))

    position = multiply(add(x, select(-starts)), select(1 / np.where(widths > 0, widths, 1)))
    y = select(coefficients[:, -1])
    for power in reversed(range(coefficients.shape[1] - 1)):
        y = add(multiply(y, position), select(coefficients[:, power]))
    return y
