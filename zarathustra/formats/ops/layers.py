"""Shape and cost formulas for the ops that store tensors.

The docstring of each `measure_*` function ends with its formulas. `docs/reference/ops.md` is generated from these
docstrings, and a test checks them against the code. In them, n is the number of elements of one input, m that of the
output, c the number of inputs, d the number of spatial dimensions, and gates the number of gates of a recurrent op.
`*kernel` is kernel_size repeated d times.
"""

from math import prod

from zarathustra.formats.ops.costs import (
    Arguments,
    Cost,
    Measure,
    Shape,
    TensorSpec,
    get_integer,
    require,
    require_growth,
)

READ_POSITIONS = 12  # reading the weights for a sample takes as long as multiplying them at this many positions
ROW_FLOPS = 512  # statistics of a row, however short
EXPONENT_FLOPS = 96  # of a softmax, for each element
GATE_FLOPS = 1024  # the functions of all gates, for each element of a recurrent op's output


def measure_linear(shapes: list[Shape], arguments: Arguments) -> Cost:
    """Validate the input shapes of a Linear layer, and return the output shape and cost.

    takes: (*rest, in_features)
    gives: (*rest, out_features)
    stores: weight (out_features, in_features); bias (out_features) with `bias`
    flops: 2 * n * out_features
    """
    (shape,) = shapes
    features_in, features_out = get_integer(arguments, "in_features"), get_integer(arguments, "out_features")
    require(shape[-1] == features_in, "last dimension is not in_features", shapes)

    tensors = _weight_and_bias_specs((features_out, features_in), features_out, arguments)
    return Cost((*shape[:-1], features_out), 2 * prod(shape) * features_out, tensors)


def measure_convolution(spatial_rank: int) -> Measure:
    def measure(shapes: list[Shape], arguments: Arguments) -> Cost:
        """Validate the input shapes of Conv1d and Conv2d, and return the output shape and cost.

        takes: (in_channels, *space), in_channels and out_channels multiples of groups
        gives: (out_channels, *[(s + 2 * padding - dilation * (kernel_size - 1) - 1) // stride + 1 for s in space])
        stores: weight (out_channels, in_channels // groups, *kernel); bias (out_channels) with `bias`
        flops: 2 * (m + 12 * out_channels) * in_channels // groups * kernel_size ** d
        workspace: in_channels * kernel_size ** d * m // out_channels
        calls: groups
        sample_calls: groups + (out_channels if dilation > 1 else 0)
        """
        (shape,) = shapes
        _require_channels(shapes, arguments, spatial_rank)
        channels_in, channels_out = get_integer(arguments, "in_channels"), get_integer(arguments, "out_channels")
        kernel, groups = get_integer(arguments, "kernel_size"), get_integer(arguments, "groups")
        dilation = get_integer(arguments, "dilation")

        reach = dilation * (kernel - 1) + 1
        padded = [size + 2 * get_integer(arguments, "padding") for size in shape[1:]]
        require(min(padded) >= reach, "kernel is larger than the padded input", shapes)
        space = tuple((size - reach) // get_integer(arguments, "stride") + 1 for size in padded)
        require_growth(shape[1:], space, shapes)

        weight = (channels_out, channels_in // groups, *(kernel,) * spatial_rank)
        return Cost(
            (channels_out, *space),
            flops=2 * prod(weight) * (prod(space) + READ_POSITIONS),
            tensors=_weight_and_bias_specs(weight, channels_out, arguments),
            # In float64 torch unfolds the whole input first: one column per output position.
            workspace=channels_in * kernel**spatial_rank * prod(space),
            calls=groups,
            # With dilation, torch writes the bias of each output channel by itself.
            sample_calls=groups + (channels_out if dilation > 1 else 0),
        )

    return measure


def measure_transposed_convolution(spatial_rank: int) -> Measure:
    def measure(shapes: list[Shape], arguments: Arguments) -> Cost:
        """Validate the input shapes of ConvTranspose1d and ConvTranspose2d, and return the output shape and cost.

        takes: (in_channels, *space), in_channels and out_channels multiples of groups, output_padding less than
            stride or dilation
        gives: (out_channels, *[(s - 1) * stride - 2 * padding + dilation * (kernel_size - 1) + output_padding + 1 for
            s in space])
        stores: weight (in_channels, out_channels // groups, *kernel); bias (out_channels) with `bias`
        flops: 2 * (n + 12 * in_channels) * out_channels // groups * kernel_size ** d
        workspace: out_channels * kernel_size ** d * n // in_channels
        calls: groups
        sample_calls: groups
        """
        (shape,) = shapes
        _require_channels(shapes, arguments, spatial_rank)
        channels_in, channels_out = get_integer(arguments, "in_channels"), get_integer(arguments, "out_channels")
        kernel, groups = get_integer(arguments, "kernel_size"), get_integer(arguments, "groups")
        stride, dilation = get_integer(arguments, "stride"), get_integer(arguments, "dilation")
        extra = get_integer(arguments, "output_padding")
        require(extra < max(stride, dilation), "output_padding is not less than stride or dilation", shapes)

        reach = dilation * (kernel - 1) + extra + 1 - 2 * get_integer(arguments, "padding")
        space = tuple((size - 1) * stride + reach for size in shape[1:])
        require(min(space) >= 1, "padding leaves an empty output", shapes)
        require_growth(shape[1:], space, shapes)

        weight = (channels_in, channels_out // groups, *(kernel,) * spatial_rank)
        return Cost(
            (channels_out, *space),
            flops=2 * prod(weight) * (prod(shape[1:]) + READ_POSITIONS),
            tensors=_weight_and_bias_specs(weight, channels_out, arguments),
            workspace=channels_out * kernel**spatial_rank * prod(shape[1:]),  # one column per input position
            calls=groups,
            sample_calls=groups,
        )

    return measure


def _require_channels(shapes: list[Shape], arguments: Arguments, spatial_rank: int) -> None:
    (shape,) = shapes
    channels_in, groups = get_integer(arguments, "in_channels"), get_integer(arguments, "groups")
    require(len(shape) == spatial_rank + 1 and shape[0] == channels_in, "shape is not in_channels by space", shapes)
    is_divisible = channels_in % groups == 0 == get_integer(arguments, "out_channels") % groups
    require(is_divisible, "groups do not divide the channels", shapes)


def _weight_and_bias_specs(weight: Shape, features_out: int, arguments: Arguments) -> tuple[TensorSpec, ...]:
    bias = (TensorSpec("bias", (features_out,)),) if arguments["bias"] else ()
    return (TensorSpec("weight", weight), *bias)


def measure_batch_norm(ranks: tuple[int, ...]) -> Measure:
    def measure(shapes: list[Shape], arguments: Arguments) -> Cost:
        """Validate the input shapes of BatchNorm, and return the output shape and cost.

        takes: (num_features, *space)
        gives: (num_features, *space)
        stores: weight (num_features); bias (num_features); running_mean (num_features), not trained; running_var
            (num_features), not trained
        flops: 4 * n
        calls: 2
        """
        (shape,) = shapes
        features = get_integer(arguments, "num_features")
        require(len(shape) in ranks and shape[0] == features, "first dimension is not num_features", shapes)
        tensors = (
            TensorSpec("weight", (features,)),
            TensorSpec("bias", (features,)),
            TensorSpec("running_mean", (features,), is_buffer=True),
            TensorSpec("running_var", (features,), is_buffer=True),
        )
        return Cost(shape, 4 * prod(shape), tensors, calls=2)

    return measure


def measure_layer_norm(shapes: list[Shape], arguments: Arguments) -> Cost:
    """Validate the input shapes of LayerNorm, and return the output shape and cost.

    takes: (*rest, normalized_shape)
    gives: (*rest, normalized_shape)
    stores: weight (normalized_shape); bias (normalized_shape)
    flops: 8 * n + 512 * n // normalized_shape
    """
    (shape,) = shapes
    size = get_integer(arguments, "normalized_shape")
    require(shape[-1] == size, "last dimension is not normalized_shape", shapes)
    flops = 8 * prod(shape) + ROW_FLOPS * prod(shape) // size
    return Cost(shape, flops, (TensorSpec("weight", (size,)), TensorSpec("bias", (size,))))


def measure_rms_norm(shapes: list[Shape], arguments: Arguments) -> Cost:
    """Validate the input shapes of RMSNorm, and return the output shape and cost.

    takes: (*rest, normalized_shape)
    gives: (*rest, normalized_shape)
    stores: weight (normalized_shape)
    flops: 8 * n + 512 * n // normalized_shape
    """
    (shape,) = shapes
    size = get_integer(arguments, "normalized_shape")
    require(shape[-1] == size, "last dimension is not normalized_shape", shapes)
    return Cost(shape, 8 * prod(shape) + ROW_FLOPS * prod(shape) // size, (TensorSpec("weight", (size,)),))


def measure_group_norm(shapes: list[Shape], arguments: Arguments) -> Cost:
    """Validate the input shapes of GroupNorm, and return the output shape and cost.

    takes: (num_channels, *space), num_channels a multiple of num_groups, more than one element in a group
    gives: (num_channels, *space)
    stores: weight (num_channels); bias (num_channels)
    flops: 8 * n + 512 * num_channels
    """
    (shape,) = shapes
    groups, channels = get_integer(arguments, "num_groups"), get_integer(arguments, "num_channels")
    require(shape[0] == channels, "first dimension is not num_channels", shapes)
    require(channels % groups == 0, "num_groups does not divide num_channels", shapes)
    # torch rejects groups of one element, but only when the batch has one sample.
    require(prod(shape) > groups, "a group has one element only", shapes)
    flops = 8 * prod(shape) + ROW_FLOPS * channels
    return Cost(shape, flops, (TensorSpec("weight", (channels,)), TensorSpec("bias", (channels,))))


def measure_embedding(shapes: list[Shape], arguments: Arguments) -> Cost:
    """Validate the input shapes of an Embedding, and return the output shape and cost.

    takes: (length) of int64
    gives: (length, embedding_dim)
    stores: weight (num_embeddings, embedding_dim)
    flops: m
    """
    (shape,) = shapes
    count, size = get_integer(arguments, "num_embeddings"), get_integer(arguments, "embedding_dim")
    require(len(shape) == 1, "shape is not a sequence of indices", shapes)
    return Cost((*shape, size), prod(shape) * size, (TensorSpec("weight", (count, size)),))


def measure_position_embedding(shapes: list[Shape], arguments: Arguments) -> Cost:
    """Validate the input shapes of PosEmbedding, and return the output shape and cost.

    takes: (positions, dim), positions ≤ length
    gives: (positions, dim)
    stores: weight (length, dim)
    flops: n
    """
    (shape,) = shapes
    length, size = get_integer(arguments, "length"), get_integer(arguments, "dim")
    require(len(shape) == 2 and shape[0] <= length and shape[1] == size, "shape is not sequence by dim", shapes)
    return Cost(shape, prod(shape), (TensorSpec("weight", (length, size)),))


def measure_self_attention(shapes: list[Shape], arguments: Arguments) -> Cost:
    """Validate the input shapes of SelfAttention, and return the output shape and cost.

    takes: (length, embed_dim), embed_dim a multiple of num_heads
    gives: (length, embed_dim)
    stores: qkv.weight (3 * embed_dim, embed_dim); qkv.bias (3 * embed_dim); projection.weight (embed_dim, embed_dim);
        projection.bias (embed_dim)
    flops: 8 * length * embed_dim ** 2 + 4 * length ** 2 * embed_dim + 96 * num_heads * length ** 2
    workspace: 3 * num_heads * length ** 2 + 4 * length * embed_dim
    calls: 16
    sample_calls: num_heads
    """
    (shape,) = shapes
    size, heads = get_integer(arguments, "embed_dim"), get_integer(arguments, "num_heads")
    require(len(shape) == 2 and shape[1] == size, "shape is not sequence by embed_dim", shapes)
    require(size % heads == 0, "num_heads does not divide embed_dim", shapes)

    length = shape[0]
    tensors = (
        TensorSpec("qkv.weight", (3 * size, size)),
        TensorSpec("qkv.bias", (3 * size,)),
        TensorSpec("projection.weight", (size, size)),
        TensorSpec("projection.bias", (size,)),
    )
    flops = 8 * length * size * size + 4 * length * length * size + EXPONENT_FLOPS * heads * length * length
    workspace = 3 * heads * length * length + 4 * length * size
    return Cost(shape, flops, tensors, workspace, calls=16, sample_calls=heads)


def measure_recurrence(gates: int) -> Measure:
    def measure(shapes: list[Shape], arguments: Arguments) -> Cost:
        """Validate the input shapes of an LSTM or GRU, and return the output shape and cost.

        takes: (length, input_size)
        gives: (length, hidden_size)
        stores: weight_ih_l0 (gates * hidden_size, input_size); weight_hh_l0 (gates * hidden_size, hidden_size);
            bias_ih_l0 (gates * hidden_size) with `bias`; bias_hh_l0 (gates * hidden_size) with `bias`
        flops: 2 * gates * m * (input_size + hidden_size) + 1024 * m
        workspace: 2 * gates * m
        calls: 8 * length
        """
        (shape,) = shapes
        size, hidden = get_integer(arguments, "input_size"), get_integer(arguments, "hidden_size")
        require(len(shape) == 2 and shape[1] == size, "shape is not sequence by input_size", shapes)

        rows, elements = gates * hidden, shape[0] * hidden
        tensors = [TensorSpec("weight_ih_l0", (rows, size)), TensorSpec("weight_hh_l0", (rows, hidden))]
        if arguments["bias"]:
            tensors += [TensorSpec("bias_ih_l0", (rows,)), TensorSpec("bias_hh_l0", (rows,))]
        return Cost(
            (shape[0], hidden),
            flops=2 * gates * elements * (size + hidden) + GATE_FLOPS * elements,
            tensors=tuple(tensors),
            workspace=2 * gates * elements,
            calls=8 * shape[0],
        )

    return measure
