"""The table of `architecture/1` ops, with each op's meaning, arguments, and shape and cost formulas.

Shapes describe one sample, so the batch dimension is omitted and dimension 1 is a sample's first. No op mixes samples,
so a score cannot depend on the rest of the batch. `costs` defines the cost model, and `layers` and `functions` hold the
formulas.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field

from zarathustra.formats.ops import functions, layers, prices
from zarathustra.formats.ops.costs import Measure

MAX_DIMENSION = 65_536  # of one dimension; products are bounded by the limits on the whole architecture
MAX_RANK = 6  # with the batch dimension
MAX_EMBEDDINGS = 262_144


@dataclass(frozen=True)
class Integer:
    low: int = 1
    high: int = MAX_DIMENSION
    default: int | None = None


@dataclass(frozen=True)
class Flag:
    default: bool


@dataclass(frozen=True)
class Number:
    low: float
    high: float
    default: float


@dataclass(frozen=True)
class Dimensions:
    """The type of an op argument that is the full shape of a sample."""

    default: None = None


@dataclass(frozen=True)
class PerAxis:
    """The type of an op argument that is a list with an integer for each of one or two spatial axes."""

    low: int = 1
    default: None = None


ArgumentKind = Integer | Flag | Number | Dimensions | PerAxis


@dataclass(frozen=True)
class Operation:
    """The specification of one op. `meaning` describes what it computes, for `docs/reference/ops.md`."""

    meaning: str
    measure: Measure
    price: prices.OpPrice  # cost on the `exact` engine
    arguments: Mapping[str, ArgumentKind] = field(default_factory=dict)
    max_inputs: int = 1
    is_indexed: bool = False  # its input holds integers
    needs_bit_exact_engine: bool = False  # not available on the `cpu` and `cuda` engines
    has_optional_input: bool = False

    @property
    def min_inputs(self) -> int:
        return 1 if self.has_optional_input else min(2, self.max_inputs)


_CONVOLUTION: Mapping[str, ArgumentKind] = {
    "in_channels": Integer(),
    "out_channels": Integer(),
    "kernel_size": Integer(high=64),
    "stride": Integer(high=64, default=1),
    "padding": Integer(low=0, high=64, default=0),
    "dilation": Integer(high=16, default=1),
    "groups": Integer(default=1),
    "bias": Flag(default=True),
}
_TRANSPOSED = {**_CONVOLUTION, "output_padding": Integer(low=0, high=63, default=0)}
_POOL = {
    "kernel_size": Integer(high=32),
    "stride": Integer(high=32, default=2),
    "padding": Integer(low=0, high=16, default=0),
}
_RECURRENCE: Mapping[str, ArgumentKind] = {
    "input_size": Integer(),
    "hidden_size": Integer(),
    "bias": Flag(default=True),
}
_FEATURES = {"num_features": Integer()}
_SOFTMAX = {"dim": Integer(low=-1, high=MAX_RANK - 1, default=-1)}

# Append-only, so that published architectures keep their meaning. `make generate` writes `docs/reference/ops.md` from
# this table.
OPERATIONS: Mapping[str, Operation] = {
    "Linear": Operation(
        "x · weightᵀ + bias, over the last dimension",
        layers.measure_linear,
        prices.SUM,
        {"in_features": Integer(), "out_features": Integer(), "bias": Flag(default=True)},
    ),
    "Conv1d": Operation(
        "cross-correlation with zero padding, over one spatial dimension",
        layers.measure_convolution(1),
        prices.CONVOLUTION,
        _CONVOLUTION,
    ),
    "Conv2d": Operation(
        "like Conv1d, over two spatial dimensions",
        layers.measure_convolution(2),
        prices.CONVOLUTION,
        {**_CONVOLUTION, "kernel_size": Integer(high=32)},
    ),
    "MaxPool2d": Operation("maximum of each window, ignoring padding", functions.measure_pool, prices.POOL, _POOL),
    "AvgPool2d": Operation("mean of each window; padding counts as zero", functions.measure_pool, prices.POOL, _POOL),
    "AdaptiveAvgPool2d": Operation(
        "mean of window i, from ⌊i · size / output_size⌋ to ⌈(i + 1) · size / output_size⌉ in height and width",
        functions.measure_adaptive_pool,
        prices.ROW_FUNCTION,
        {"output_size": Integer(high=256)},
    ),
    "BatchNorm1d": Operation(
        "(x − running_mean) / √(running_var + 10⁻⁵) · weight + bias, with zero or one spatial dimension",
        layers.measure_batch_norm((1, 2)),
        prices.MOVE,
        _FEATURES,
    ),
    "BatchNorm2d": Operation(
        "like BatchNorm1d, with two spatial dimensions",
        layers.measure_batch_norm((3,)),
        prices.MOVE,
        _FEATURES,
    ),
    "LayerNorm": Operation(
        "(x − mean) / √(variance + 10⁻⁵) · weight + bias, over the last dimension",
        layers.measure_layer_norm,
        prices.SUM,
        {"normalized_shape": Integer()},
    ),
    "Embedding": Operation(
        "the row of weight at each integer index",
        layers.measure_embedding,
        prices.MOVE,
        {"num_embeddings": Integer(high=MAX_EMBEDDINGS), "embedding_dim": Integer()},
        is_indexed=True,
    ),
    "PosEmbedding": Operation(
        "x + the first rows of weight, one for each position",
        layers.measure_position_embedding,
        prices.MOVE,
        {"length": Integer(high=8192), "dim": Integer()},
    ),
    "SelfAttention": Operation(
        "multi-head self-attention, scaled by 1/√(embed_dim / num_heads); if causal, no position sees a later one",
        layers.measure_self_attention,
        prices.ATTENTION,
        {"embed_dim": Integer(), "num_heads": Integer(high=128), "causal": Flag(default=False)},
    ),
    "ReLU": Operation("max(0, x)", functions.measure_relu, prices.MOVE),
    "GELU": Operation(
        "x · Φ(x), Φ the standard normal distribution function", functions.measure_elementwise, prices.FUNCTION
    ),
    "SiLU": Operation("x / (1 + exp(−x))", functions.measure_elementwise, prices.FUNCTION),
    "Tanh": Operation("tanh(x)", functions.measure_elementwise, prices.FUNCTION),
    "Sigmoid": Operation("1 / (1 + exp(−x))", functions.measure_elementwise, prices.FUNCTION),
    "LeakyReLU": Operation(
        "x where x ≥ 0, else negative_slope · x",
        functions.measure_elementwise,
        prices.MOVE,
        {"negative_slope": Number(0.0, 1.0, default=0.01)},
    ),
    "Softmax": Operation("exp(x) / Σ exp(x), over dim", functions.measure_softmax, prices.ROW_FUNCTION, _SOFTMAX),
    "LogSoftmax": Operation("x − log Σ exp(x), over dim", functions.measure_softmax, prices.ROW_FUNCTION, _SOFTMAX),
    "Flatten": Operation("x flattened to one dimension", functions.measure_flatten, prices.MOVE),
    "Reshape": Operation(
        "the same elements in another shape", functions.measure_reshape, prices.MOVE, {"shape": Dimensions()}
    ),
    "Transpose": Operation(
        "x with dimensions a and b swapped",
        functions.measure_transpose,
        prices.MOVE,
        {"a": Integer(high=MAX_RANK - 1, default=1), "b": Integer(high=MAX_RANK - 1, default=2)},
    ),
    "MeanPool": Operation(
        "mean over dim", functions.measure_mean_pool, prices.SUM, {"dim": Integer(high=MAX_RANK - 1, default=1)}
    ),
    "Add": Operation(
        "the sum of the inputs, from left to right", functions.measure_combination, prices.MOVE, max_inputs=8
    ),
    "Mul": Operation(
        "the product of the inputs, from left to right", functions.measure_combination, prices.MOVE, max_inputs=8
    ),
    "Concat": Operation(
        "the inputs concatenated along dim",
        functions.measure_concatenation,
        prices.MOVE,
        {"dim": Integer(high=MAX_RANK - 1, default=1)},
        max_inputs=16,
    ),
    "LSTM": Operation(
        "the hidden state at each position of a single-layer LSTM with zero initial state; gate order i, f, g, o",
        layers.measure_recurrence(4),
        prices.RECURRENCE,
        _RECURRENCE,
    ),
    "GRU": Operation(
        "the hidden state at each position of a single-layer GRU with zero initial state; gate order r, z, n",
        layers.measure_recurrence(3),
        prices.RECURRENCE,
        _RECURRENCE,
    ),
    "ConvTranspose1d": Operation(
        "the gradient of Conv1d with respect to its input",
        layers.measure_transposed_convolution(1),
        prices.TRANSPOSED,
        _TRANSPOSED,
    ),
    "ConvTranspose2d": Operation(
        "the gradient of Conv2d with respect to its input",
        layers.measure_transposed_convolution(2),
        prices.TRANSPOSED,
        {**_TRANSPOSED, "kernel_size": Integer(high=32)},
    ),
    "GroupNorm": Operation(
        "(x − mean) / √(variance + 10⁻⁵) · weight + bias, over each of num_groups groups of channels with their space",
        layers.measure_group_norm,
        prices.SUM,
        {"num_groups": Integer(), "num_channels": Integer()},
    ),
    "Sub": Operation("the first input minus the second", functions.measure_combination, prices.MOVE, max_inputs=2),
    "MatMul": Operation("the matrix product of two inputs", functions.measure_matrix_product, prices.SUM, max_inputs=2),
    "Slice": Operation(
        "x[start:stop:step] along dim, with 0-based indices",
        functions.measure_slice,
        prices.MOVE,
        {
            "dim": Integer(high=MAX_RANK - 1, default=1),
            "start": Integer(low=0, high=MAX_DIMENSION - 1, default=0),
            "stop": Integer(),
            "step": Integer(default=1),
        },
    ),
    "Attention": Operation(
        "attention of a query to keys and values: softmax of their products, scaled by 1/√size, in each head of `size`"
        " features; narrower keys and values are shared by neighbouring heads; if causal, no position sees a later one",
        functions.measure_attention,
        prices.SCAN,
        {"size": Integer(high=1024), "causal": Flag(default=False)},
        max_inputs=3,
        needs_bit_exact_engine=True,
    ),
    "RMSNorm": Operation(
        "x / √(mean of x² + eps) · weight, over the last dimension",
        layers.measure_rms_norm,
        prices.SUM,
        {"normalized_shape": Integer(), "eps": Number(1e-12, 1.0, default=1e-6)},
        needs_bit_exact_engine=True,
    ),
    "Rotary": Operation(
        "RoPE: at position p, features i and i + size / 2 of each head are rotated by p / base^(2 · i / size)",
        functions.measure_rotation,
        prices.MOVE,
        {"size": Integer(low=2, high=1024), "base": Number(1.0, 1e9, default=10_000.0)},
        needs_bit_exact_engine=True,
    ),
    "FastGELU": Operation(
        "x / (1 + exp(−√(8 / π) · (x + 0.044715 · x³))), the tanh approximation of GELU",
        functions.measure_elementwise,
        prices.FUNCTION,
        needs_bit_exact_engine=True,
    ),
}
