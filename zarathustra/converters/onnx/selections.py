"""Converts code that computes on the rows that a mask selects, such as `y[mask] += expert(x[mask])`.

The number of those rows depends on the input, but the engine's shapes are fixed. So NonZero returns all positions,
every row is computed, and the ScatterND at the end skips the rows that were not selected. That is the same function
only if no op in between lets one row affect another, or uses their number for anything but a shape. The rules here
accept only such ops, and a `Selection` cannot be a model's output.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from math import prod
from typing import Any, Final

import numpy as np
from onnx import NodeProto

from zarathustra.converters.graph.builder import Array, Node, Value, require
from zarathustra.converters.graph.shaping import lookup, take
from zarathustra.converters.onnx.ops.elementwise import BINARY_CONDITIONS, UNARY
from zarathustra.converters.onnx.ops.indexing import scatter_nd
from zarathustra.converters.onnx.ops.reductions import REDUCTIONS
from zarathustra.converters.onnx.registry import Tensor, read_attribute
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason

PROBLEM: Final = (
    "the number of rows that a mask selects depends on the input, so they may only be computed one by one and written "
    "back, as in `y[mask] += expert(x[mask])`. torch's old exporter may fix their number: export with dynamo=True. "
    "Otherwise, compute all rows and choose among the results with `torch.where` or `gather`"
)
COUNT: Final = np.iinfo(np.int64).min + 1  # stands for the number of selected rows in a shape
BROADCASTING_OPS: Final = frozenset(
    {*UNARY, *BINARY_CONDITIONS, "Add", "Sub", "Mul", "Div", "Mod", "Pow", "Sum", "Max", "Min", "Where", "Clip", "Cast"}
    | {"Tanh", "Sigmoid", "Exp", "Log", "Sqrt", "Reciprocal", "Erf", "Gelu", "Elu", "Selu", "LeakyRelu", "PRelu"}
    | {"HardSigmoid", "HardSwish", "Mish", "Swish", "Dropout"}
)
BATCH_OPS: Final = frozenset({"Conv", "BatchNormalization", "MaxPool", "AveragePool", "GlobalAveragePool"})
DEFAULT_AXES: Final = {
    **dict.fromkeys(("Gather", "Split", "Concat"), 0),
    **dict.fromkeys(("Softmax", "LogSoftmax"), 1),  # the earliest axis that any opset has as its default
    **dict.fromkeys(("LayerNormalization", "RMSNormalization"), -1),
}
AXES_INPUTS: Final = {"Slice": 3, "Squeeze": 1, "Unsqueeze": 1} | dict.fromkeys(REDUCTIONS, 1)
SHAPE_OPS: Final = frozenset({"Shape", "Gather", "Slice", "Squeeze", "Unsqueeze", "Reshape", "Identity"})


@dataclass(frozen=True)
class Mask:
    """A condition for each row: row i is selected if element `places[i]` of the node's output is not 0."""

    node: Node
    places: tuple[int, ...]

    @classmethod
    def from_value(cls, x: Value) -> "Mask":
        """Look through reshapes and expansions, so that a mask equals itself however the exporter has repeated it."""
        node, places = x.node, np.arange(x.size)
        while node.op in ("Reshape", "Flatten", "Expand"):
            (source,) = node.sources
            if node.op == "Expand":
                places = np.broadcast_to(np.arange(prod(source.shape)).reshape(source.shape), node.shape).flat[places]
            node = source
        return cls(node, tuple(places.tolist()))

    def to_value(self) -> Value:
        return take(lookup(Value(self.node, (prod(self.node.shape),)), [0], [0], default=1), self.places)


@dataclass(frozen=True)
class Selection:
    """The slices of `tensor` along `axis` that a mask selects. If `axis` is None, `tensor` is a shape with a COUNT."""

    tensor: Tensor
    mask: Mask
    axis: int | None
    is_expanded: bool = False  # to a computed shape, so only the order of its elements is known


Operand = Tensor | Selection | None
Run = Callable[[list[Tensor | None]], Sequence[Any]]


def is_selecting(node: NodeProto, inputs: Sequence[Operand]) -> bool:
    """Return whether a node creates or uses a selection."""
    is_start = node.op_type == "NonZero" and isinstance(inputs[0], Value)
    return is_start or any(isinstance(given, Selection) for given in inputs)


def convert_selecting(node: NodeProto, inputs: Sequence[Operand], run: Run) -> Sequence[Operand | Invalid]:
    """Convert a node for which `is_selecting` holds. `run` converts the same node for other, ordinary inputs."""
    op, x = node.op_type, inputs[0]
    if op == "NonZero" and isinstance(x, Value):
        return [Selection(np.indices(x.shape).reshape(x.ndim, -1), Mask.from_value(x), 1)]
    selections = [given for given in inputs if isinstance(given, Selection)]
    attributes, mask = {one.name: read_attribute(one) for one in node.attribute}, selections[0].mask
    dense = [given.tensor if isinstance(given, Selection) else given for given in inputs]
    require(all(one.mask == mask for one in selections), PROBLEM)
    if op == "ScatterND":
        return [_write_back(*inputs, reduction=attributes.get("reduction", "none"))]
    if op == "Reshape" and isinstance(x, Selection) and x.axis is not None:
        require(all(one.axis is None for one in selections[1:]), PROBLEM)
        return [_reshape(x, dense[1], allows_zero=attributes.get("allowzero", 0))]
    require(not any(one.is_expanded for one in selections), PROBLEM)
    if all(one.axis is None for one in selections) and _only_moves_sizes(op, inputs):
        return [_wrap_shape(run(dense)[0], mask)]
    if op in ("Expand", "ConstantOfShape"):
        return [_expand(inputs, dense, mask, run)]
    if op == "Slice" and _is_whole_slice(inputs):
        return [x]
    if op == "Shape" and isinstance(x, Selection) and x.axis is not None:
        return [_wrap_shape(np.array(_describe(x))[attributes.get("start", 0) : attributes.get("end")], mask)]
    require(all(one.axis is not None for one in selections), PROBLEM)
    axis = _find_output_axis(op, inputs, attributes)
    require(axis is not None, PROBLEM)
    return [y if y is None or isinstance(y, Invalid) else Selection(y, mask, axis) for y in run(dense)]


def _find_output_axis(op: str, inputs: Sequence[Any], attributes: dict[str, Any]) -> int | None:
    """Return the axis that the selected rows have in an op's output, or None unless it treats each row on its own."""
    x, *others = inputs
    if op in BROADCASTING_OPS:
        return _find_broadcast_axis([_describe(given) for given in inputs if given is not None])
    if not isinstance(x, Selection):
        if op == "Gather":
            return int(attributes.get("axis", 0) % x.ndim + others[0].axis)
        is_lookup = op == "GatherND" and not attributes.get("batch_dims") and others[0].axis < others[0].tensor.ndim - 1
        return others[0].axis if is_lookup else None
    axis, rank = x.axis or 0, x.tensor.ndim
    is_alike = [isinstance(given, Selection) and given.axis == axis for given in others]
    if not all(is_alike) if op == "Concat" else any(isinstance(given, Selection) for given in others):
        return None
    if op == "Transpose":
        return list(attributes.get("perm", range(rank)[::-1])).index(axis)
    if op in ("Gemm", "MatMul"):
        has_rows = any(given is not None and given.ndim == 2 and given.shape[0] > 1 for given in others[1:])
        return axis if axis < rank - 1 and others[0].ndim <= 2 and not (attributes.get("transA") or has_rows) else None
    if op in BATCH_OPS:
        return 0 if axis == 0 else None
    axes = _list_axes(op, inputs, attributes)
    if op == "Unsqueeze":
        return int(np.delete(np.arange(rank + len(axes)), axes)[axis])
    if op == "Squeeze" and axes and axis not in np.mod(axes, rank):
        return axis - len([other for other in axes if other % rank < axis and x.tensor.shape[other] == 1])
    return axis if axes and (np.mod(axes, rank) > axis).all() else None


def _list_axes(op: str, inputs: Sequence[Operand], attributes: dict[str, Any]) -> list[int]:
    """Return the axes that an op works on. The list is empty if they are unknown, or if it works on all."""
    if op in DEFAULT_AXES:
        return [attributes.get("axis", DEFAULT_AXES[op])]
    if op not in AXES_INPUTS:
        return []
    given = inputs[AXES_INPUTS[op]] if len(inputs) > AXES_INPUTS[op] else attributes.get("axes")
    return np.ravel(given).tolist() if isinstance(given, np.ndarray | list) else []


def _describe(x: Tensor | Selection) -> list[int]:
    """Return a tensor's shape, with COUNT for the selected axis."""
    if not isinstance(x, Selection):
        return list(x.shape)
    return [COUNT if axis == x.axis else size for axis, size in enumerate(x.tensor.shape)]


def _find_broadcast_axis(shapes: Sequence[list[int]]) -> int | None:
    """Return the axis of COUNT after broadcasting, or None if it meets another size or ends up on several axes."""
    rank = max(map(len, shapes))
    table = np.array([[1] * (rank - len(shape)) + shape for shape in shapes])
    axes = np.flatnonzero((table == COUNT).any(axis=0))
    return int(axes[0]) if len(axes) == 1 and np.isin(table[:, axes], (1, COUNT)).all() else None


def _only_moves_sizes(op: str, inputs: Sequence[Operand]) -> bool:
    """Return whether an op on shapes gives the right result with COUNT in place of the real number."""
    x, *others = inputs
    if any(isinstance(given, Value) for given in inputs):
        return False
    if op == "Equal":  # torch looks for the -1 that `expand` accepts
        return isinstance(others[0], np.ndarray) and bool((others[0] == -1).all())
    if op == "Where":
        return not isinstance(x, Selection)
    return op == "Concat" or (op in SHAPE_OPS and not any(isinstance(given, Selection) for given in others))


def _wrap_shape(sizes: Array, mask: Mask) -> Operand:
    return Selection(sizes, mask, None) if COUNT in sizes else sizes


def _is_whole_slice(inputs: Sequence[Operand]) -> bool:
    """Return whether a Slice's inputs say `x[:count]` along the selected axis."""
    x, starts, ends, *others = inputs
    if not (isinstance(x, Selection) and isinstance(ends, Selection) and ends.axis is None and len(others) == 1):
        return False
    found = [given.tolist() for given in (starts, ends.tensor, *others) if isinstance(given, np.ndarray)]
    return found == [[0], [COUNT], [x.axis]]


def _expand(inputs: Sequence[Any], dense: Sequence[Any], mask: Mask, run: Run) -> Selection:
    *data, shape = inputs
    require(not any(isinstance(x, Selection) and x.axis is None for x in data), PROBLEM)
    if isinstance(shape, Value):  # torch counts the rows of a masked assignment with `mask.sum()`
        return Selection(dense[0], mask, data[0].axis, is_expanded=True)
    require(not isinstance(shape, Selection) or shape.axis is None, PROBLEM)
    axis = _find_broadcast_axis([*map(_describe, data), dense[-1].tolist()])
    require(axis is not None, PROBLEM)
    (y,) = run([*dense[:-1], np.where(dense[-1] == COUNT, len(mask.places), dense[-1])])
    return Selection(y, mask, axis)


def _reshape(x: Selection, shape: Tensor | None, *, allows_zero: bool) -> Selection:
    """Reshape a selection. Its rows may be split, which repeats the mask, but must not be merged with earlier axes."""
    if not isinstance(shape, np.ndarray) or x.axis is None:
        raise Invalid(Reason.UNKNOWN_OP, PROBLEM)
    known = _describe(x)
    require(0 not in shape or not (allows_zero or x.is_expanded), PROBLEM)
    sizes = [size or known[axis] for axis, size in enumerate(shape.tolist())]
    is_counted, before, after = COUNT in sizes, prod(known[: x.axis]), prod(known[x.axis + 1 :])
    require(sizes.count(COUNT) == 1 if is_counted else -1 in sizes, PROBLEM)
    axis = sizes.index(COUNT if is_counted else -1)
    if is_counted and -1 in sizes:
        sizes[sizes.index(-1)] = before * after // prod(size for size in sizes if size > 0)
    parts, rest = divmod(after, prod(sizes[axis + 1 :]))
    require(prod(sizes[:axis]) == before and not rest and (parts == 1 or not is_counted), PROBLEM)
    mask = replace(x.mask, places=tuple(np.repeat(x.mask.places, parts).tolist()))
    sizes[axis] = len(mask.places)
    return replace(x, tensor=x.tensor.reshape(sizes), mask=mask, axis=axis)


def _write_back(*inputs: Any, reduction: str) -> Value:
    """Convert the ScatterND that ends a selection.

    It needs as many updates as positions, which proves that an expansion of the updates has not repeated anything.
    """
    x, indices, updates = inputs
    are_rows = all(isinstance(given, Selection) and given.axis == 0 for given in (indices, updates))
    require(are_rows and not isinstance(x, Selection) and not indices.is_expanded and indices.tensor.ndim == 2, PROBLEM)
    require(updates.tensor.size == len(indices.mask.places) * prod(x.shape[indices.tensor.shape[1] :]), PROBLEM)
    return replace(scatter_nd(x, indices.tensor, updates.tensor, reduction, indices.mask.to_value()), dtype=x.dtype)
