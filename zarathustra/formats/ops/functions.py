"""Shape and cost formulas for the ops without weights. `layers` explains the format of the docstrings."""

from math import prod

from zarathustra.formats.ops.costs import Arguments, Cost, Shape, get_integer, get_shape, require, require_growth

UNARY_FLOPS = 96  # per element of a transcendental function
SOFTMAX_FLOPS = 256  # per element; non-contiguous rows are the slowest
WEIGHT_FLOPS = 320  # softmax and rounding, per attention weight
QUERIES = 128  # queries whose attention weights are in memory at once
WINDOW_FLOPS = 16  # each value that a pool reads
ROW_FLOPS = 512  # maximum and sum of a row, however short


def measure_pool(shapes: list[Shape], arguments: Arguments) -> Cost:
    """Validate the input shapes of MaxPool2d and AvgPool2d, and return the output shape and cost.

    takes: (channels, *space) with two dimensions of space, padding at most half of kernel_size
    gives: (channels, *[(s + 2 * padding - kernel_size) // stride + 1 for s in space])
    flops: 16 * m * kernel_size ** 2
    workspace: m
    calls: 2
    """
    (shape,) = shapes
    kernel, stride = get_integer(arguments, "kernel_size"), get_integer(arguments, "stride")
    padding = get_integer(arguments, "padding")
    require(len(shape) == 3, "shape is not channels by height by width", shapes)
    require(2 * padding <= kernel, "padding is more than half of the kernel", shapes)
    require(min(shape[1:]) + 2 * padding >= kernel, "kernel is larger than the padded input", shapes)
    space = tuple((size + 2 * padding - kernel) // stride + 1 for size in shape[1:])
    elements = shape[0] * prod(space)
    return Cost((shape[0], *space), WINDOW_FLOPS * elements * kernel * kernel, workspace=elements, calls=2)


def measure_adaptive_pool(shapes: list[Shape], arguments: Arguments) -> Cost:
    """Validate the input shapes of AdaptiveAvgPool2d, and return the output shape and cost.

    takes: (channels, height, width)
    gives: (channels, output_size, output_size)
    flops: 16 * channels * (height + output_size) * (width + output_size) + 64 * m
    """
    (shape,) = shapes
    size = get_integer(arguments, "output_size")
    require(len(shape) == 3, "shape is not channels by height by width", shapes)
    require_growth(shape[1:], (size, size), shapes)
    # Windows overlap when the output is larger than the input: each then reads at most two values a side.
    read = shape[0] * (shape[1] + size) * (shape[2] + size)
    return Cost((shape[0], size, size), WINDOW_FLOPS * read + 64 * shape[0] * size * size)


def measure_relu(shapes: list[Shape], arguments: Arguments) -> Cost:
    """Validate the input shapes of ReLU, and return the output shape and cost.

    takes: (*sizes)
    gives: (*sizes)
    flops: n
    """
    (shape,) = shapes
    return Cost(shape, prod(shape))


def measure_elementwise(shapes: list[Shape], arguments: Arguments) -> Cost:
    """Validate the input shapes of an elementwise function such as GELU or Tanh, and return the output shape and cost.

    takes: (*sizes)
    gives: (*sizes)
    flops: 96 * n
    """
    (shape,) = shapes
    return Cost(shape, UNARY_FLOPS * prod(shape))


def measure_softmax(shapes: list[Shape], arguments: Arguments) -> Cost:
    """Validate the input shapes of Softmax and LogSoftmax, and return the output shape and cost.

    takes: (*sizes), dim among its dimensions or -1, the last one
    gives: (*sizes)
    flops: 256 * n + 512 * n // (sizes[dim - 1] if dim > 0 else sizes[-1])
    """
    (shape,) = shapes
    dimension = get_integer(arguments, "dim")
    # 0 is the batch: a softmax over it would let samples see each other.
    require(dimension == -1 or 1 <= dimension <= len(shape), "dim is not a dimension of the sample", shapes)
    row = shape[-1] if dimension == -1 else shape[dimension - 1]
    return Cost(shape, SOFTMAX_FLOPS * prod(shape) + ROW_FLOPS * prod(shape) // row)


def measure_flatten(shapes: list[Shape], arguments: Arguments) -> Cost:
    """Validate the input shapes of Flatten, and return the output shape and cost.

    takes: (*sizes)
    gives: (n)
    flops: 0
    """
    (shape,) = shapes
    return Cost((prod(shape),), 0)


def measure_reshape(shapes: list[Shape], arguments: Arguments) -> Cost:
    """Validate the input shapes of Reshape, and return the output shape and cost.

    takes: (*sizes), with as many elements as `shape`
    gives: (*shape)
    flops: 0
    """
    (shape,) = shapes
    target = get_shape(arguments, "shape")
    require(prod(target) == prod(shape), "shape has a different number of elements", shapes)
    return Cost(target, 0)


def measure_transpose(shapes: list[Shape], arguments: Arguments) -> Cost:
    """Validate the input shapes of Transpose, and return the output shape and cost.

    takes: (*sizes), a and b among its dimensions
    gives: the sizes, with those of dimensions a and b exchanged
    flops: 0
    """
    (shape,) = shapes
    first, second = get_integer(arguments, "a"), get_integer(arguments, "b")
    require(max(first, second) <= len(shape), "a or b is not a dimension", shapes)
    swapped = list(shape)
    swapped[first - 1], swapped[second - 1] = shape[second - 1], shape[first - 1]
    return Cost(tuple(swapped), 0)


def measure_mean_pool(shapes: list[Shape], arguments: Arguments) -> Cost:
    """Validate the input shapes of MeanPool, and return the output shape and cost.

    takes: (*sizes) of at least two dimensions, dim among them
    gives: (*sizes[: dim - 1], *sizes[dim:])
    flops: n
    calls: 2
    """
    (shape,) = shapes
    dimension = get_integer(arguments, "dim")
    require(
        len(shape) > 1 and dimension <= len(shape), "the input needs at least two dimensions, including dim", shapes
    )
    return Cost(shape[: dimension - 1] + shape[dimension:], prod(shape), calls=2)


def measure_combination(shapes: list[Shape], arguments: Arguments) -> Cost:
    """Validate the input shapes of elementwise arithmetic such as Add and Mul, and return the output shape and cost.

    takes: (*sizes), the same for all inputs
    gives: (*sizes)
    flops: c * n
    """
    require(len(set(shapes)) == 1, "inputs differ in shape", shapes)
    return Cost(shapes[0], len(shapes) * prod(shapes[0]))


def measure_matrix_product(shapes: list[Shape], arguments: Arguments) -> Cost:
    """Validate the input shapes of MatMul, and return the output shape and cost.

    takes: (*rest, rows, inner) and (*rest, inner, columns)
    gives: as many matrices of rows by columns
    flops: 2 * m * inner
    calls: 2
    sample_calls: n // (rows * inner)
    """
    first, second = shapes
    require(len(first) == len(second) > 1 and first[:-2] == second[:-2], "inputs are not equal matrix batches", shapes)
    require(first[-1] == second[-2], "columns of the first are not rows of the second", shapes)
    shape = (*first[:-1], second[-1])
    return Cost(shape, 2 * prod(shape) * first[-1], calls=2, sample_calls=prod(first[:-2]))


def measure_slice(shapes: list[Shape], arguments: Arguments) -> Cost:
    """Validate the input shapes of Slice, and return the output shape and cost.

    takes: (*sizes), dim among its dimensions, start < stop ≤ the size of dim
    gives: (*sizes[: dim - 1], (stop - start + step - 1) // step, *sizes[dim:])
    flops: 0
    """
    (shape,) = shapes
    dimension, step = get_integer(arguments, "dim"), get_integer(arguments, "step")
    start, stop = get_integer(arguments, "start"), get_integer(arguments, "stop")
    require(dimension <= len(shape), "dim is not a dimension", shapes)
    require(start < stop <= shape[dimension - 1], "start and stop are not a range within dim", shapes)
    return Cost((*shape[: dimension - 1], (stop - start + step - 1) // step, *shape[dimension:]), 0)


def measure_concatenation(shapes: list[Shape], arguments: Arguments) -> Cost:
    """Validate the input shapes of Concat, and return the output shape and cost.

    takes: shapes that differ in dimension dim at most
    gives: the sizes of the inputs, in dimension dim their sum
    flops: m
    """
    axis = get_integer(arguments, "dim") - 1
    require(all(axis < len(shape) for shape in shapes), "dim is not a dimension", shapes)
    require(len({(*shape[:axis], 0, *shape[axis + 1 :]) for shape in shapes}) == 1, "inputs differ outside dim", shapes)
    joined = (*shapes[0][:axis], sum(shape[axis] for shape in shapes), *shapes[0][axis + 1 :])
    return Cost(joined, prod(joined))


def measure_attention(shapes: list[Shape], arguments: Arguments) -> Cost:
    """Validate the input shapes of Attention, and return the output shape and cost.

    takes: (length, width) as query, and twice (keys, narrow) as key and value; width a multiple of narrow, and that
        of size; if causal, keys equal length
    gives: (length, width)
    flops: (4 * width + 320 * (width // size)) * (length * (length + 128) // (2 if causal else 1)), if all are as long
    workspace: 4 * n
    """
    require(len(shapes) == 3 and all(len(shape) == 2 for shape in shapes), "inputs are not three sequences", shapes)
    (length, width), (keys, narrow) = shapes[:2]
    size, is_causal = get_integer(arguments, "size"), arguments["causal"]
    require(shapes[1] == shapes[2], "key and value differ in shape", shapes)
    require(width % narrow == 0 == narrow % size, "heads of this size do not fit the inputs", shapes)
    require(keys == length or not is_causal, "causal attention needs as many queries as keys", shapes)
    pairs = length * (keys + QUERIES) // (2 if is_causal else 1)
    return Cost(shapes[0], (4 * width + WEIGHT_FLOPS * (width // size)) * pairs, workspace=4 * length * width)


def measure_rotation(shapes: list[Shape], arguments: Arguments) -> Cost:
    """Validate the input shapes of Rotary position embeddings, and return the output shape and cost.

    takes: (length, width), width a multiple of size, which is even
    gives: (length, width)
    flops: 8 * n
    workspace: n
    """
    (shape,) = shapes
    size = get_integer(arguments, "size")
    require(len(shape) == 2 and shape[1] % size == 0 == size % 2, "heads of this size do not fit the input", shapes)
    return Cost(shape, 8 * prod(shape), workspace=prod(shape))
