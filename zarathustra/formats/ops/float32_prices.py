"""Estimates of each op's CPU time and memory on the float32 inference engine.

Time is measured in "work": FLOP equivalents, as defined in `costs`.

The estimates must hold even for a graph designed to be slow, so they count what the kernels really do: whole vectors,
padded copies, short rows, and reading every weight for each batch. They decide which models are accepted, so
`tests/golden/prices.json` freezes them. `benchmarks/models/search.py` compares them with measured time and memory.

A task has at least 16 batches, so the work per batch includes 1/16 of the work to load the model.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum
from functools import partial
from itertools import compress
from math import prod
from operator import add
from typing import Final

from zarathustra.formats.ops.costs import Arguments, Cost, Shape, get_integer
from zarathustra.formats.ops.windows import SizedWindow, list_windows

LANES: Final = 16  # floats in a vector: a partial one takes as long as a full one
TILE_ROWS: Final = 6  # rows of a product that are computed together
PROJECTED_ROWS: Final = 48  # a recurrent layer projects its inputs for about this many rows at once
WALKERS: Final = 8  # rows that traverse a tree at the same time
WALKED_ELEMENTS: Final = 2**15  # of the rows and sums in one pass over a forest

# A multiply-add of a large product costs 1.
ELEMENT: Final = 48  # to read or write an element
REORDERED: Final = 320  # in addition, for an element of a large value that is copied into another layout
CACHED_ELEMENTS: Final = 2**16  # a value up to this size stays in the second-level cache
FUNCTION: Final = 32  # an exponential or the like
ROW: Final = 384  # to start an inner loop
WEIGHT: Final = 24  # to fetch a weight from memory
MISS: Final = 1536  # to fetch a cache line at a random address, while other loads are under way
CACHED_BYTES: Final = 2**21  # a forest up to this size stays in the cache during a batch
CALL: Final = 600_000  # to call a kernel or numpy from Python

IMAGE_OPS: Final = ("Conv", "MaxPool", "AvgPool", "BatchNorm")  # prefixes
ELEMENTWISE_OPS: Final = (
    *("ReLU", "LeakyReLU", "GELU", "FastGELU", "SiLU", "Tanh", "Sigmoid", "Add", "Sub", "Mul"),
    *("Clip", "FillNaN", "Exp", "Log", "Sqrt", "Reciprocal", "Round", "Erf", "Div", "Where"),
)
RECURRENT_OPS: Final = ("LSTM", "GRU", "StatefulLSTM", "StatefulGRU")
PRODUCT_OPS: Final = ("Linear", "Conv", "SelfAttention", *RECURRENT_OPS)  # prefixes; their weights are priced apart
DENSE_OPS: Final = ("Linear", "MatMul", "Attention", "SelfAttention", "LayerNorm", "RMSNorm", "Rotary", *RECURRENT_OPS)


class Layout(Enum):
    """The order of a value's axes in memory."""

    PLAIN = 1
    CHANNELS_LAST = 2
    UNKNOWN = 3


@dataclass(frozen=True)
class Usage:
    """A node's resource use. `workspace` counts temporary elements per sample, `resident` permanently held ones."""

    work: int = 0
    batch_work: int = 0
    workspace: int = 0
    resident: int = 0

    def __add__(self, other: "Usage") -> "Usage":
        return Usage(*map(add, vars(self).values(), vars(other).values()))


@dataclass(frozen=True)
class _Op:
    arguments: Arguments
    inputs: Sequence[Shape]
    output: Shape

    def __getitem__(self, name: str) -> int:
        return get_integer(self.arguments, name)

    @property
    def windows(self) -> list[SizedWindow]:
        return list_windows(self.arguments, self.inputs[0])

    @property
    def places(self) -> int:
        """The number of positions in a window."""
        return prod(window.kernel for window in self.windows)


def estimate_usage(
    op: str, arguments: Arguments, cost: Cost, *, inputs: Sequence[Shape], layouts: Sequence[Layout]
) -> tuple[Usage, Layout]:
    """Estimate the time and memory that one graph node needs, and return them with its output's memory layout.

    Weights that several nodes share are counted again for each node.
    """
    wanted = _find_wanted_layout(op, arguments, layouts[0], rank=len(inputs[0]))
    is_reordered = [one is not wanted or one is Layout.UNKNOWN for one in layouts]
    reordered = sum(map(_layout_change_work, compress(inputs, is_reordered)))
    moved = sum(map(_copy_work, (*inputs, cost.shape))) + reordered * (2 if op == "GroupNorm" else 1)
    stored = sum(prod(spec.shape) for spec in cost.tensors)
    loaded = 0 if op.startswith(PRODUCT_OPS) else WEIGHT * stored
    usage = Usage(moved, CALL * (1 + len(inputs) + len(cost.tensors) // 2) + loaded, resident=stored)
    if op in _ARITHMETIC:
        usage += _ARITHMETIC[op](_Op(arguments, inputs, cost.shape))
    is_known = op in DENSE_OPS or op.startswith(IMAGE_OPS) or not any(is_reordered)
    return usage, wanted if is_known else Layout.UNKNOWN


def estimate_bytes(*, nodes: int, resident: int, live: int) -> int:
    """Return the most memory that the engine needs to load a model and run a batch of `live` tensor elements.

    A weight is held as float32 and as a packed copy, and an op may make up to three temporary copies of its values.
    """
    return 2**20 + 2**14 * nodes + 8 * resident + 16 * live


def _find_wanted_layout(op: str, arguments: Arguments, first: Layout, *, rank: int) -> Layout:
    """Return the memory layout (axis order) in which an op needs its inputs. `first` is the first input's layout."""
    if op.startswith(IMAGE_OPS):
        return Layout.CHANNELS_LAST
    if op in (*ELEMENTWISE_OPS, "Slice", "Concat"):
        return first
    is_across = op in ("Transpose", "GroupNorm") or (op.endswith("Softmax") and arguments["dim"] not in (-1, rank))
    return Layout.UNKNOWN if is_across else Layout.PLAIN


def _round_up(count: int, multiple: int = LANES) -> int:
    return -(-count // multiple) * multiple


def _copy_work(shape: Shape) -> int:
    """Estimate the compute cost of copying a tensor, assuming that its shortest axis may be the innermost one."""
    shortest = min((size for size in shape if size > 1), default=1)
    return ELEMENT * prod(shape) + ROW * prod(shape) // shortest


def _layout_change_work(shape: Shape) -> int:
    """Estimate the extra cost of copying a tensor into another memory layout. Large ones cause cache conflicts."""
    size = prod(shape)
    return size * (REORDERED if size > CACHED_ELEMENTS else REORDERED // 2 if size > CACHED_ELEMENTS // 16 else 0)


def _copy_cost(shape: Shape) -> Usage:
    return Usage(_copy_work(shape), CALL, workspace=prod(shape))


def _product_cost(rows: int, terms: int, outputs: int, *, groups: int = 1, runs: int = 1) -> Usage:
    """Estimate the cost of a (rows × terms) · (terms × outputs) matrix product per group.

    Each row is stored in `runs` separate pieces of memory.
    """
    padded, biases = groups * _round_up(outputs), groups * outputs  # without a bias, the engine stores zeros
    work = rows * (padded * (terms + 2 * runs + 8) + ROW * groups)
    return Usage(work, CALL + (WEIGHT + TILE_ROWS) * padded * terms + 16 * ROW * groups, resident=biases)


def _linear_cost(op: _Op) -> Usage:
    chunks = op["out_features"] // 1024 if len(op.output) == 2 else 0  # a last layer over positions is split
    return _product_cost(prod(op.output[:-1]), op["in_features"], op["out_features"]) + Usage(
        batch_work=2 * CALL * chunks
    )


def _weight_repacking_cost(weights: int) -> Usage:
    """Estimate the cost of a temporary reordered copy of the weights, made when the model is loaded."""
    return Usage(batch_work=WEIGHT // 2 * weights, resident=weights // 2)


def _sliding_window_cost(op: _Op) -> Usage:
    """Estimate the cost of padding an image and extracting its sliding windows."""
    return _copy_cost((op.inputs[0][0], *(window.padded for window in op.windows))) + Usage(batch_work=3 * CALL)


def _depthwise_cost(rows: int, terms: int, channels: int, *, dilation: int = 1) -> Usage:
    """Estimate the cost of a depthwise window op. Large kernels read scattered memory and cause cache evictions."""
    lane = 6 if terms <= 9 else 12 if terms <= 49 and channels * dilation <= 2048 else 48
    return Usage(rows * (terms + 2) * (lane * _round_up(channels) + 96), 2 * CALL + WEIGHT * terms * channels)


def _convolution_cost(op: _Op, *, runs: int = 0) -> Usage:
    """Estimate the cost of a convolution. A window has `runs` pieces of memory, by default one for each position."""
    groups, rows, places = op["groups"], prod(op.output[1:]), op.places
    channels, outputs = op["in_channels"] // groups, op["out_channels"] // groups
    weights = op["out_channels"] * channels * places
    if groups == 1 or outputs > 1:
        runs = runs or places * (4 if groups > 1 and places > 25 else 1)  # as in `_depthwise_cost`
        return (
            _sliding_window_cost(op)
            + _weight_repacking_cost(weights)
            + _product_cost(rows, channels * places, outputs, groups=groups, runs=runs)
        )
    windows = _copy_cost((rows, places, channels, groups)) if channels > 1 else Usage()
    sums = _depthwise_cost(rows, channels * places, groups, dilation=max(one.dilation for one in op.windows))
    return _sliding_window_cost(op) + _weight_repacking_cost(3 * weights) + windows + windows + sums


def _per_axis_convolution_cost(op: _Op) -> Usage:
    """Estimate the cost of a Conv. Its windows can be long and widely spread, so each piece may miss the cache."""
    groups, rows, across = op["groups"], prod(op.output[1:]), op.windows[-1]
    runs = op.places // across.kernel if groups == 1 == across.dilation else op.places
    if groups > 1 and op["out_channels"] == groups:
        return _convolution_cost(op) + _line_cost(op)
    return _convolution_cost(op, runs=runs) + Usage(groups * runs * rows * 2 * ELEMENT, groups * runs * 4 * ROW)


def _transposed_convolution_cost(op: _Op) -> Usage:
    (channels, *space), groups, places = op.inputs[0], op["groups"], op["kernel_size"] ** (len(op.output) - 1)
    outputs = op["out_channels"]
    rows, terms = prod(space), channels // groups
    product = _product_cost(rows, terms, outputs // groups * places, groups=groups)
    if groups > 1 and outputs * places == groups:  # one result for each group takes the depthwise kernel
        product += (
            _copy_cost((rows, terms, groups)) + _depthwise_cost(rows, terms, groups) + _weight_repacking_cost(channels)
        )
    sums = Usage(3 * places * _copy_work((outputs, *space)), (6 + places) * CALL, places * outputs * prod(space))
    weights = _weight_repacking_cost(2 * channels // groups * outputs * places)
    return weights + product + sums + _copy_cost((outputs, *(size + 2 * op["padding"] for size in op.output[1:])))


def _pool_cost(op: _Op) -> Usage:
    channels, terms = op.output[0], op["kernel_size"] ** 2
    weights = Usage(batch_work=2 * CALL + 4 * ELEMENT * channels * terms, workspace=channels * terms)
    return _sliding_window_cost(op) + weights + _depthwise_cost(prod(op.output[1:]), terms, channels)


def _per_axis_pool_cost(op: _Op) -> Usage:
    return _sliding_window_cost(op) + _depthwise_cost(prod(op.output[1:]), op.places, op.output[0]) + _line_cost(op)


def _line_cost(op: _Op) -> Usage:
    """Estimate what the depthwise kernel spends on finding the padding of each line of windows."""
    return Usage(prod(op.output[1:-1]) * 4 * ROW)


def _mean_cost(op: _Op) -> Usage:
    return _copy_cost(op.inputs[0]) + Usage(batch_work=CALL * op.inputs[0][op["dim"] - 1].bit_length())


def _adaptive_pool_cost(op: _Op) -> Usage:
    (channels, *space), count = op.inputs[0], op["output_size"]
    calls = count * sum((size // count + 2).bit_length() for size in space)
    halfway = _copy_cost((channels, count, min(space)))
    return (
        _copy_cost(op.inputs[0]) + halfway + halfway + _copy_cost(op.output) + Usage(batch_work=CALL * (4 + calls // 2))
    )


def _matmul_cost(op: _Op) -> Usage:
    (*counts, rows, terms), columns = op.inputs[0], op.output[-1]
    packing = 8 * terms * _round_up(columns) + 8 * ROW
    work = prod(counts) * (_product_cost(_round_up(rows, TILE_ROWS), terms, columns).work + packing)
    return Usage(work, CALL, workspace=sum(map(prod, op.inputs)))


def _attention_kernel_cost(length: int, keys: int, heads: int, size: int, *, is_causal: int) -> Usage:
    visible = _round_up(keys // 2 + 24 if is_causal and keys > 48 else keys)
    query = visible * (size + 3 * _round_up(size) // 2 + FUNCTION) + 6 * ROW + 16 * _round_up(size)
    packing = 8 * (_round_up(keys) * size + keys * _round_up(size))
    return Usage(heads * (_round_up(length, TILE_ROWS) * query + packing), CALL, 2 * keys * size + 24 * keys)


def _attention_cost(op: _Op) -> Usage:
    (length, width), (keys, _), _ = op.inputs
    copies = Usage(workspace=sum(map(prod, op.inputs)))
    return copies + _attention_kernel_cost(length, keys, width // op["size"], op["size"], is_causal=op["causal"])


def _self_attention_cost(op: _Op) -> Usage:
    (length, width), heads = op.output, op["num_heads"]
    layer = _product_cost(length, width, width) + _copy_cost(op.output)
    return sum([layer] * 4, _attention_kernel_cost(length, length, heads, width // heads, is_causal=op["causal"]))


def _recurrent_layer_cost(op: _Op) -> Usage:
    """Estimate the cost of an LSTM (a GRU needs less). Each position's product reads all recurrent weights."""
    length, size = op.output
    step = _product_cost(1, size, 4 * size) + Usage(6 * _copy_work((4, size)), 12 * CALL)
    steps = Usage(length * step.work, length * step.batch_work, workspace=(5 * length + 16) * size)
    return _product_cost(length, op["input_size"], 4 * size) + steps


def _stateful_layer_cost(op: _Op, *, gates: int) -> Usage:
    """Estimate the cost of a recurrent layer whose time loop runs in C. Small weights stay in the cache meanwhile."""
    (length, features), size = op.inputs[0], op["hidden_size"]
    width, padded = gates * size, _round_up(gates * size)
    is_cached = padded * (features + size) <= 4 * CACHED_ELEMENTS
    gating = Usage(length * (6 * FUNCTION * _round_up(size) + 2 * ROW + (0 if is_cached else padded * features)))
    step = 32 * ROW + padded * size * (TILE_ROWS + (4 if is_cached else WEIGHT))
    loop = Usage(batch_work=2 * CALL + length * step, workspace=2 * size + (1 + min(length, PROJECTED_ROWS)) * width)
    return _product_cost(length, features, width) + _product_cost(length, size, width) + gating + loop


def _rowwise_cost(shape: Shape, width: int) -> Usage:
    """Estimate the cost of a softmax or normalization over rows of `width` elements."""
    return Usage(prod(shape) // width * (FUNCTION * _round_up(width) + 3 * ROW), CALL, workspace=prod(shape))


def _softmax_cost(op: _Op) -> Usage:
    return _rowwise_cost(op.output, _get_softmax_width(op))


def _log_softmax_cost(op: _Op) -> Usage:
    logarithms = Usage(batch_work=6 * CALL, workspace=6 * prod(op.output) // _get_softmax_width(op))
    return _softmax_cost(op) + _softmax_cost(op) + logarithms


def _get_softmax_width(op: _Op) -> int:
    return op.output[-1 if op["dim"] == -1 else op["dim"] - 1]


def _affine_cost(op: _Op) -> Usage:
    return _depthwise_cost(prod(op.output[1:]), 1, op.output[0]) + Usage(batch_work=CALL, workspace=prod(op.output))


def _rotary_cost(op: _Op) -> Usage:
    table = op.output[0] * op["size"]
    return _rowwise_cost(op.output, op["size"]) + Usage(batch_work=2 * CALL + 8 * WEIGHT * table, resident=table)


def _trees_cost(op: _Op) -> Usage:
    """Estimate the time and memory needed to run a tree ensemble.

    Rows are processed in groups of WALKERS, so each batch is charged for one extra group to cover the padding.
    """
    has_sets, features, nodes = op["sets"] > 0, op["in_features"], op["trees"] + 2 * op["splits"]
    walk = (192 if has_sets else 96) * op["steps"] + op["trees"] * (128 + 32 * op["width"])
    row = walk + ELEMENT * ((16 if has_sets else 4) * features + 4 * op["out_features"])
    loading = 8 * WEIGHT * nodes + op["depth"] * CALL // 16
    resident = nodes * (6 if has_sets else 4) + 4 * WALKERS * features
    return Usage(row + MISS * _count_forest_cache_misses(op), WALKERS * row + 6 * CALL + loading, resident=resident)


def _count_forest_cache_misses(op: _Op) -> int:
    """Estimate the CPU cache misses per input row when running a tree ensemble.

    Rows that are processed together share the cache lines that are fetched.
    """
    has_sets, leaves = op["sets"] > 0, op["trees"] + op["splits"]
    size = (leaves + op["splits"]) * (24 if has_sets else 16) + op["member_bytes"] + 4 * leaves * op["width"]
    reads = op["steps"] * (3 if has_sets else 1) + op["trees"] * (2 + op["width"] // LANES)
    rows = max(WALKERS, WALKED_ELEMENTS // (op["in_features"] + 2 * op["out_features"]))
    return min(reads, size // 64 // rows) if size > CACHED_BYTES else 0


def _lookup_cost(op: _Op) -> Usage:
    """Estimate the cost of a Lookup's binary search. In a large table, the last steps are cache misses."""
    steps = op["keys"].bit_length()
    search = ROW * (2 + steps) + 4 * MISS * max(0, steps - CACHED_ELEMENTS.bit_length())
    return Usage(prod(op.inputs[0]) * search, 4 * CALL, workspace=6 * prod(op.inputs[0]))


def _series_function_cost(op: _Op) -> Usage:
    """Estimate the cost of a function (Exp, Log) that is evaluated as a float64 series in many passes."""
    return Usage(48 * ELEMENT * prod(op.output), 12 * CALL, workspace=2 * prod(op.output))


_ARITHMETIC: Final[Mapping[str, Callable[[_Op], Usage]]] = {  # the other ops only pass over their values once
    "Linear": _linear_cost,
    **dict.fromkeys(("Conv1d", "Conv2d"), _convolution_cost),
    **dict.fromkeys(("ConvTranspose1d", "ConvTranspose2d"), _transposed_convolution_cost),
    **dict.fromkeys(("MaxPool2d", "AvgPool2d"), _pool_cost),
    "AdaptiveAvgPool2d": _adaptive_pool_cost,
    "MeanPool": _mean_cost,
    "MatMul": _matmul_cost,
    "Attention": _attention_cost,
    "SelfAttention": _self_attention_cost,
    **dict.fromkeys(("LSTM", "GRU"), _recurrent_layer_cost),
    "Rotary": _rotary_cost,
    "Softmax": _softmax_cost,
    "LogSoftmax": _log_softmax_cost,
    "LayerNorm": lambda op: _rowwise_cost(op.output, op.output[-1]),
    "RMSNorm": lambda op: _rowwise_cost(op.output, op.output[-1]) + Usage(resident=op.output[-1]),  # a bias of zeros
    "GroupNorm": lambda op: (
        _rowwise_cost(op.output, prod(op.output) // op["num_groups"]) + _affine_cost(op) + _copy_cost(op.output)
    ),
    **dict.fromkeys(("BatchNorm1d", "BatchNorm2d"), _affine_cost),
    **dict.fromkeys(("Embedding", "PosEmbedding", "LeakyReLU"), lambda op: _copy_cost(op.output)),
    **dict.fromkeys(("Affine", "Clip", "Sqrt", "Reciprocal", "Round", "Div"), lambda op: _copy_cost(op.output)),
    **dict.fromkeys(("FillNaN", "Where"), lambda op: _copy_cost(op.output) + Usage(2 * ELEMENT * prod(op.output))),
    **dict.fromkeys(("Exp", "Log"), _series_function_cost),
    "Trees": _trees_cost,
    "Lookup": _lookup_cost,
    "Conv": _per_axis_convolution_cost,
    "MaxPool": _per_axis_pool_cost,
    "StatefulLSTM": partial(_stateful_layer_cost, gates=4),
    "StatefulGRU": partial(_stateful_layer_cost, gates=3),
}
