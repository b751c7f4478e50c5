"""The ops available to open-architecture models: those of `architecture/1`, plus the ones defined here.

Only the float32 engine implements the extra ops. A project lists its ops by name, so an op must never change or gain an
argument. `architecture/2` has NEW_OPERATIONS, and `architecture/3` adds four more. `layers` explains the format of the
`measure_*` docstrings.
"""

from collections.abc import Mapping
from dataclasses import replace
from math import prod
from typing import Final

from zarathustra.formats.ops import functions, layers, prices, windows
from zarathustra.formats.ops.costs import Arguments, Cost, Measure, Shape, TensorSpec, get_integer, get_shape, require
from zarathustra.formats.ops.operations import (
    MAX_RANK,
    OPERATIONS,
    ArgumentKind,
    Dimensions,
    Flag,
    Integer,
    Number,
    Operation,
    PerAxis,
)

MAX_FLOAT32: Final = 3.4028234663852886e38
MAX_SPLITS: Final = 2**22
MAX_DEPTH: Final = 256
MAX_KEYS: Final = 2**22
MAX_MEMBER_BYTES: Final = 2**26


def measure_affine(shapes: list[Shape], arguments: Arguments) -> Cost:
    """Validate the input shapes of Affine, and return the output shape and cost.

    takes: (*sizes), where each size of `shape` is 1 or the input's
    gives: (*sizes)
    stores: scale (*shape) if scale; shift (*shape) if shift
    flops: 2 * n
    """
    (shape,), stored = shapes, get_shape(arguments, "shape")
    require(_is_broadcastable(stored, shape), "shape cannot be broadcast to the input", shapes)
    tensors = tuple(TensorSpec(name, stored) for name in ("scale", "shift") if arguments[name])
    return Cost(shape, 2 * prod(shape), tensors)


def measure_expand(shapes: list[Shape], arguments: Arguments) -> Cost:
    """Validate the input shapes of Expand, and return the output shape and cost.

    takes: (*sizes), where each size is 1 or that of `shape`
    gives: (*shape)
    flops: 0
    """
    target = get_shape(arguments, "shape")
    require(_is_broadcastable(shapes[0], target), "the input cannot be broadcast to shape", shapes)
    return Cost(target, 0)


def _is_broadcastable(small: Shape, large: Shape) -> bool:
    return len(small) == len(large) and all(size in (1, full) for size, full in zip(small, large, strict=True))


def measure_gather(shapes: list[Shape], arguments: Arguments) -> Cost:
    """Validate the input shapes of Gather, and return the output shape and cost.

    takes: (*sizes), dim among its dimensions
    gives: (*sizes[: dim - 1], count, *sizes[dim:])
    stores: index (count) as I32
    flops: 0
    """
    (shape,), dimension, count = shapes, get_integer(arguments, "dim"), get_integer(arguments, "count")
    require(dimension <= len(shape), "dim is not a dimension", shapes)
    return Cost((*shape[: dimension - 1], count, *shape[dimension:]), 0, (TensorSpec("index", (count,), dtype="I32"),))


def measure_lookup(shapes: list[Shape], arguments: Arguments) -> Cost:
    """Validate the input shapes of Lookup, and return the output shape and cost.

    takes: (*sizes) of at most four dimensions
    gives: (*sizes, width)
    stores: key (keys); value (keys + 1, width)
    flops: 0
    """
    (shape,), keys, width = shapes, get_integer(arguments, "keys"), get_integer(arguments, "width")
    require(len(shape) < MAX_RANK - 1, "the output would have too many dimensions", shapes)
    return Cost((*shape, width), 0, (TensorSpec("key", (keys,)), TensorSpec("value", (keys + 1, width))))


def measure_choice(shapes: list[Shape], arguments: Arguments) -> Cost:
    """Validate the input shapes of Where, and return the output shape and cost.

    takes: (*sizes), the same for all three inputs
    gives: (*sizes)
    flops: n
    """
    require(len(shapes) == 3 and len(set(shapes)) == 1, "inputs are not three of one shape", shapes)
    return Cost(shapes[0], prod(shapes[0]))


def measure_trees(shapes: list[Shape], arguments: Arguments) -> Cost:
    """Validate the input shapes of a tree ensemble (Trees), and return the output shape and cost.

    takes: (in_features), out_features a multiple of width, and trees a multiple of their quotient
    gives: (out_features)
    stores: tree_splits (trees) as I32; kind (trees + 2 * splits) as U8; feature (splits) as U16;
        threshold (splits - sets); set_bytes (sets) as U16; members (member_bytes) as U8; value (trees + splits, width)
    flops: steps + trees * width
    """
    names = ("trees", "splits", "sets", "width", "out_features")
    trees, splits, sets, width, outputs = (get_integer(arguments, name) for name in names)
    require(shapes[0] == (arguments["in_features"],), "shape is not in_features", shapes)
    require(outputs % width == 0 and trees % (outputs // width) == 0, "the trees do not fill out_features", shapes)
    require(sets <= splits, "there are more category sets than splits", shapes)
    tensors = (
        TensorSpec("tree_splits", (trees,), dtype="I32"),
        TensorSpec("kind", (trees + 2 * splits,), dtype="U8"),
        TensorSpec("feature", (splits,), dtype="U16"),
        TensorSpec("threshold", (splits - sets,)),
        TensorSpec("set_bytes", (sets,), dtype="U16"),
        TensorSpec("members", (get_integer(arguments, "member_bytes"),), dtype="U8"),
        TensorSpec("value", (trees + splits, width)),
    )
    flops = get_integer(arguments, "steps") + trees * width
    return Cost((outputs,), flops, tuple(spec for spec in tensors if spec.shape[0] > 0))


def measure_stateful_layer(gates: int, states: int) -> Measure:
    def measure(shapes: list[Shape], arguments: Arguments) -> Cost:
        """Validate the input shapes of StatefulLSTM and StatefulGRU, and return the output shape and cost.

        takes: (length, input_size), and optionally (states, hidden_size); states is 2 for an LSTM and 1 for a GRU
        gives: (length + states - 1, hidden_size)
        stores: weight_ih_l0 (gates * hidden_size, input_size); weight_hh_l0 (gates * hidden_size, hidden_size);
            bias_ih_l0 (gates * hidden_size) with `bias`; bias_hh_l0 (gates * hidden_size) with `bias`
        flops: length * hidden_size * (2 * gates * (input_size + hidden_size) + 1024)
        """
        cost = layers.measure_recurrence(gates)(shapes[:1], arguments)
        length, size = cost.shape
        require(shapes[1:] in ([], [(states, size)]), f"the initial state is not {states} by hidden_size", shapes)
        return Cost((length + states - 1, size), cost.flops, cost.tensors)

    return measure


def _define(meaning: str, measure: Measure = functions.measure_elementwise, **arguments: ArgumentKind) -> Operation:
    # The price is unused: no legacy engine has these ops.
    return Operation(meaning, measure, prices.MOVE, arguments, needs_bit_exact_engine=True)


def _define_stateful_layer(meaning: str, *, gates: int, states: int) -> Operation:
    operation = _define(meaning, measure_stateful_layer(gates, states), **OPERATIONS["LSTM"].arguments)
    return replace(operation, max_inputs=2, has_optional_input=True)


NEW_OPERATIONS: Final[Mapping[str, Operation]] = {
    "Trees": _define(
        "the sum of the leaves that x reaches in a forest of decision trees; a tensor without elements is left out",
        measure_trees,
        in_features=Integer(),
        out_features=Integer(high=4096),
        width=Integer(high=4096, default=1),
        trees=Integer(high=2**18),
        splits=Integer(low=0, high=MAX_SPLITS),
        depth=Integer(low=0, high=MAX_DEPTH),
        steps=Integer(low=0, high=MAX_SPLITS),
        sets=Integer(low=0, high=MAX_SPLITS, default=0),
        member_bytes=Integer(low=0, high=MAX_MEMBER_BYTES, default=0),
    ),
    "Affine": _define(
        "x · scale, rounded, + shift", measure_affine, shape=Dimensions(), scale=Flag(True), shift=Flag(True)
    ),
    "Expand": _define("x, repeated along its dimensions of size 1", measure_expand, shape=Dimensions()),
    "Gather": _define(
        "the slices along dim at the 0-based positions in index",
        measure_gather,
        dim=Integer(high=MAX_RANK - 1, default=1),
        count=Integer(),
    ),
    "Lookup": _define(
        "for each element the row of value whose key equals it, or else the last row; keys are strictly increasing",
        measure_lookup,
        keys=Integer(high=MAX_KEYS),
        width=Integer(default=1),
    ),
    "Clip": _define(
        "min(max(x, low), high)",
        low=Number(-MAX_FLOAT32, MAX_FLOAT32, default=-MAX_FLOAT32),
        high=Number(-MAX_FLOAT32, MAX_FLOAT32, default=MAX_FLOAT32),
    ),
    "FillNaN": _define("value where x is NaN, else x", value=Number(-MAX_FLOAT32, MAX_FLOAT32, default=0.0)),
    "Div": replace(_define("the first input divided by the second", functions.measure_combination), max_inputs=2),
    "Where": replace(
        _define("the second input where the first is not 0, else the third", measure_choice), max_inputs=3
    ),
    "Exp": _define("exp(x)"),
    "Log": _define("the natural logarithm of x"),
    "Sqrt": _define("√x"),
    "Reciprocal": _define("1 / x"),
    "Round": _define("the nearest integer, with ties to even"),
    "Erf": _define("the error function of x"),
}
ARCHITECTURE_3_OPERATIONS: Final[Mapping[str, Operation]] = {
    "Conv": _define(
        "cross-correlation over one or two spatial dimensions, with zero padding before and after each",
        windows.measure_convolution,
        in_channels=Integer(),
        out_channels=Integer(),
        kernel=PerAxis(),
        stride=PerAxis(),
        dilation=PerAxis(),
        before=PerAxis(low=0),
        after=PerAxis(low=0),
        groups=Integer(default=1),
        bias=Flag(True),
    ),
    "MaxPool": _define(
        "maximum of each window over one or two spatial dimensions, ignoring the padding before and after each",
        windows.measure_max_pool,
        kernel=PerAxis(),
        stride=PerAxis(),
        before=PerAxis(low=0),
        after=PerAxis(low=0),
    ),
    "StatefulLSTM": _define_stateful_layer(
        "like LSTM, with the last cell as one more row; a second input has the initial hidden state and cell",
        gates=4,
        states=2,
    ),
    "StatefulGRU": _define_stateful_layer("like GRU; a second input has the initial hidden state", gates=3, states=1),
}
ARCHITECTURE_2_OPS: Final = frozenset({*OPERATIONS, *NEW_OPERATIONS})
OPEN_OPERATIONS: Final[Mapping[str, Operation]] = {**OPERATIONS, **NEW_OPERATIONS, **ARCHITECTURE_3_OPERATIONS}
