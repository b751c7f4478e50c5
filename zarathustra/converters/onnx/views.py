"""Reads what a chain of converted nodes computes: a constant, or a scaled view of an earlier node's elements."""

from dataclasses import dataclass
from math import isclose, prod
from typing import Any, Final

import numpy as np

from zarathustra.converters.graph.arithmetic import affine, linear
from zarathustra.converters.graph.builder import POSITION, Array, Node, Value, require
from zarathustra.converters.graph.shaping import take, transpose

RESHAPES: Final = ("Reshape", "Flatten")
MOVES: Final = (*RESHAPES, "Transpose", "Slice", "Gather", "Expand")
SCALE_ROUNDING: Final = 1e-6  # exporters store a scale, or its square root twice, as float32
MIN_FOLDED_SCALE: Final = 2**-20  # the engine flushes weights below 2^-40 to zero


@dataclass(frozen=True)
class View:
    """The tensor `base.flat[index] * scale`."""

    base: Node
    index: Array
    scale: float = 1.0

    @classmethod
    def of(cls, node: Node) -> "View":
        return cls(node, np.arange(prod(node.shape)).reshape(node.shape))


def get_output(node: Node) -> Value:
    return Value(node, node.shape)


def is_anchor(node: Node) -> bool:
    """Return whether a node is the zero that `to_value` builds a constant from. Its source is only a formality."""
    if node.op != "Lookup" or prod(node.shape) != 1:
        return False
    table = node.tensors["value"]
    is_trainable = table.dtype == POSITION
    return not is_trainable and not table.any()


def read_constant(node: Node) -> Array | None:
    """Return a node's output if it is a constant from `to_value`, or else None."""
    chain = []
    while node.op in (*MOVES, "Affine"):
        chain.append(node)
        (node,) = node.sources
    if any(one.dtype == POSITION for step in (*chain, node) for one in step.tensors.values()):
        return None
    if is_anchor(node):
        x = np.zeros(node.shape)
    elif node.op == "Div" and (b := read_constant(node.sources[1])) is not None:  # infinity is stored as 1 / 0
        if (a := read_constant(node.sources[0])) is None:
            return None
        x = a / b
    else:
        return None
    for step in reversed(chain):
        x = _move(step, x) if step.op in MOVES else x * step.tensors.get("scale", 1) + step.tensors.get("shift", 0)
    return x


def read_scale(node: Node) -> float | None:
    """Return the factor if a node scales its first source by one finite number other than 0. Ignores any shift."""
    if node.op == "Affine":
        factors = node.tensors.get("scale", np.ones(1))
    elif node.op == "Div" and (divisor := read_constant(node.sources[1])) is not None:
        factors = 1 / divisor
    else:
        return None
    factor = float(factors.flat[0])
    return factor if factor and np.isfinite(factor) and (factors == factor).all() else None


def trace(node: Node) -> View:
    """Follow a node back through all ops that only move or scale elements."""
    moves, scale = [], 1.0
    while True:
        if node.op in MOVES:
            moves.append(node)
        elif "shift" not in node.tensors and (factor := read_scale(node)):
            scale *= factor
        else:
            break
        node = node.sources[0]
    index = View.of(node).index
    for move in reversed(moves):
        index = _move(move, index)
    return View(node, index, scale)


def _move(node: Node, x: Array) -> Array:
    given: Any = node.arguments
    match node.op:
        case "Transpose":
            return x.swapaxes(given["a"] - 1, given["b"] - 1)
        case "Slice":
            return x.take(range(given["start"], given["stop"], given["step"]), given["dim"] - 1)
        case "Gather":
            return x.take(node.tensors["index"], given["dim"] - 1)
        case "Expand":
            return np.broadcast_to(x, node.shape)
    return x.reshape(node.shape)


def build_view(view: View) -> Value | None:
    """Compute a view as some rows and columns of its base, transposed if need be. Return None if it is no such view.

    If the base is a Linear, the columns and the scale go into its weights.
    """
    base, index, width = view.base, view.index, view.base.shape[-1]
    order = np.argsort([-np.diff(index, axis=axis).max(initial=0) for axis in range(index.ndim)])  # by stride
    ordered = index.transpose(order)
    rows, columns = map(np.unique, np.divmod(ordered, width))
    if not np.array_equal(ordered.ravel(), (rows[:, None] * width + columns).ravel()):
        return None
    scale = 1.0 if isclose(view.scale, 1, rel_tol=SCALE_ROUNDING) else view.scale
    if base.op == "Linear" and (len(columns) < width or scale != 1):
        y = take(_as_matrix(rebuild_linear(base, columns, scale)), rows, 0)
    else:
        y = affine(take(take(_as_matrix(get_output(base)), rows, 0), columns, 1), scale)
    return transpose(y.reshape(ordered.shape), np.argsort(order).tolist())


def _as_matrix(x: Value) -> Value:
    return x.reshape((prod(x.shape[:-1]), x.shape[-1]))


def rebuild_linear(node: Node, columns: Array, scale: Array | float = 1.0, shift: Array | float = 0.0) -> Value:
    """Return `node[..., columns] * scale + shift` as one Linear, for a node that is a Linear."""
    require(np.all((scale == 0) | (np.abs(scale) >= MIN_FOLDED_SCALE)), "the scaled weights would be too small")
    weight = node.tensors["weight"][columns] * np.reshape(scale, (-1, 1))
    bias = node.tensors.get("bias", np.zeros(node.shape[-1]))[columns] * np.ravel(scale) + np.ravel(shift)
    return linear(get_output(node.sources[0]), weight, bias if bias.any() else None)
