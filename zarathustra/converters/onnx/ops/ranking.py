"""ONNX ops that rank the elements of an axis: TopK, ArgMax and ArgMin.

The engine cannot sort. A short row is ranked by comparing all pairs, and a long one by taking its maximum k times.
"""

from collections.abc import Collection
from typing import Final

import numpy as np

from zarathustra.converters.graph.arithmetic import (
    FLUSH_LIMIT,
    add,
    affine,
    clip,
    equal,
    fill_nan,
    greater,
    linear,
    multiply,
    softmax,
    subtract,
    to_value,
    total,
    where,
)
from zarathustra.converters.graph.builder import Array, Value, require
from zarathustra.converters.graph.shaping import concatenate, move_axis
from zarathustra.converters.onnx.ops.indexing import one_hot, select_rows
from zarathustra.converters.onnx.ops.reductions import pool_maximum
from zarathustra.converters.onnx.registry import ALL_OPS, Call, converts
from zarathustra.converters.ties import mark_ranking
from zarathustra.formats.ops.open_ops import MAX_FLOAT32

PAIRS_PER_PASS: Final = 4  # finding one more maximum costs about as much as this many comparisons of each element
MAX_PASSES: Final = 16  # each takes some 25 nodes
MAGNIFICATION: Final = 2.0**24  # lifts the last bit of the smallest number above the engine's flush limit


@converts("ArgMax", "ArgMin")
def convert_arg_extremum(
    x: Value, *, axis: int = 0, keepdims: int = 1, select_last_index: int = 0, call: Call
) -> Value:
    scores = mark_ranking(move_axis(affine(x, 1 if call.op == "ArgMax" else -1), axis, -1), 1)
    is_best, positions = equal(scores, pool_maximum(scores, [-1], call.ops)), np.arange(x.shape[axis])
    if select_last_index:
        y = pool_maximum(multiply(is_best, positions), [-1], call.ops)
    else:
        y = subtract(positions[-1], pool_maximum(multiply(is_best, positions[::-1]), [-1], call.ops))
    return move_axis(y, -1, axis) if keepdims else y.reshape(y.shape[:-1])


@converts("TopK")
def convert_top_k(
    x: Value, k: Array | int, *, axis: int = -1, largest: int = 1, sorted_: int = 1, ops: Collection[str] = ALL_OPS
) -> list[Value]:
    """Return the k largest or smallest values in order, and their indices. Of equal values, the first one wins."""
    count, size, sign = int(np.asarray(k).item()), x.shape[axis], 1 if largest else -1
    require(count > 0, "the result is an empty tensor")
    require(count <= size, f"k is {count}, but the axis has only {size} elements")
    moved = move_axis(x, axis, -1)
    shape = (x.size // size, size)
    rows, logits = moved.reshape(shape), move_axis(_undo_softmax(x, axis), axis, -1).reshape(shape)
    scores = mark_ranking(affine(logits, sign), count, nan=sign * MAX_FLOAT32)  # torch sorts NaN as the largest
    if size <= PAIRS_PER_PASS * count or count > MAX_PASSES:
        chosen = move_axis(one_hot(_rank(scores), count), 1, 2)
        values, indices = select_rows(chosen, rows.reshape((*shape, 1))), linear(chosen, np.arange(size)[None])
    else:
        values = affine(_find_largest(affine(rows, sign), count, ops), sign)
        indices = _locate_largest(scores, count, ops)
    return [move_axis(y.reshape((*moved.shape[:-1], count)), -1, axis) for y in (values, indices)]


def _undo_softmax(x: Value, axis: int) -> Value:
    """Return the logits if `x` is a softmax along this axis. They keep the order of probabilities flushed to zero."""
    if x.node.op != "Softmax":
        return x
    logits = Value(x.node.sources[0], x.shape)
    again = softmax(logits, axis).node
    return logits if (again.shape, again.arguments) == (x.node.shape, x.node.arguments) else x


def _compare(a: Value, b: Value) -> Value:
    """Return a number with the sign of a - b, even if both are infinite or the engine would flush their difference."""
    small_a, small_b = (affine(clip(one, -1, 1), MAGNIFICATION) for one in (a, b))
    return add(fill_nan(subtract(a, b)), subtract(small_a, small_b))


def _rank(scores: Value) -> Value:
    """Return each score's place in its row: the number of larger scores, and of equal ones before it."""
    rows, size = scores.shape
    lead = _compare(scores.reshape((rows, 1, size)), scores.reshape((rows, size, 1)))
    is_ahead = clip(affine(lead, 2 / FLUSH_LIMIT, np.tri(size, k=-1)), 0, 1)
    return total(is_ahead).reshape(scores.shape)


def _find_largest(rows: Value, count: int, ops: Collection[str]) -> Value:
    """Return the largest values of each row. A value is repeated as often as it occurs, and NaN fills its row."""
    found, lowest = [pool_maximum(rows, [-1], ops)], to_value(-np.inf, rows)
    for place in range(1, count):
        is_below = greater(found[-1], rows)
        has_copies = clip(subtract(rows.shape[-1] - place, total(is_below)), low=0)
        found.append(where(has_copies, found[-1], pool_maximum(where(is_below, rows, lowest), [-1], ops)))
    return concatenate(found)


def _locate_largest(scores: Value, count: int, ops: Collection[str]) -> Value:
    """Return the indices of the largest scores of each row."""
    size, zero, lowest = scores.shape[-1], to_value(0, scores), to_value(-np.inf, scores)
    priorities = to_value(np.arange(size, 0, -1), scores)  # break ties, and become 0 once an element is picked
    found: list[Value] = []
    for _ in range(count):
        best = pool_maximum(where(priorities, scores, lowest) if found else scores, [-1], ops)
        found.append(pool_maximum(where(_compare(best, scores), zero, priorities), [-1], ops))
        priorities = where(subtract(priorities, found[-1]), priorities, zero)
    return subtract(size, concatenate(found))
