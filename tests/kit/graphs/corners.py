"""Corner cases of every op, with the smallest and largest arguments and shapes, for the `costs` benchmark."""

import json
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from itertools import product

from zarathustra.core.errors import Invalid
from zarathustra.formats.architecture import Architecture, parse_architecture

Arguments = Mapping[str, object]
Shapes = tuple[tuple[int, ...], ...]


@dataclass(frozen=True)
class Case:
    """One op with its arguments and input shapes. Some cases are invalid, because not every op allows every corner."""

    op: str
    arguments: Arguments
    shapes: Shapes

    def __str__(self) -> str:
        arguments = ", ".join(f"{name}={value}" for name, value in self.arguments.items())
        return f"{self.op}({arguments}) on {' and '.join('×'.join(map(str, shape)) for shape in self.shapes)}"


def build_corners(engine: str) -> Iterator[tuple[Case, Architecture]]:
    """Yield each valid case, with an architecture whose only node is its op."""
    for case in list_corners():
        try:
            yield case, parse_architecture(_build_document(case, engine))
        except Invalid:
            continue


def list_corners() -> Iterator[Case]:
    """Yield every op with all combinations of small and large arguments."""
    yield from _list_convolutions()
    yield from _list_pools()
    yield from _list_layers()
    yield from _list_sequences()
    yield from _list_functions()


def _build_document(case: Case, engine: str) -> bytes:
    dtype = "int64" if case.op == "Embedding" else "float32"
    inputs = [{"id": f"x{index}", "shape": [*shape], "dtype": dtype} for index, shape in enumerate(case.shapes)]
    node = {"id": "y", "op": case.op, "in": [item["id"] for item in inputs], "args": case.arguments}
    document = {"format": "architecture/1", "engine": engine, "inputs": inputs, "nodes": [node], "outputs": ["y"]}
    return json.dumps(document).encode()


def _list_convolutions() -> Iterator[Case]:
    sizes = product((1, 64), (1, 28), (1, 16), (0, 64), (1, 16), (False, True))
    for channels, space, kernel, padding, dilation, is_depthwise in sizes:
        arguments = {
            "in_channels": channels,
            "out_channels": channels,
            "kernel_size": kernel,
            "padding": padding,
            "dilation": dilation,
            "groups": channels if is_depthwise else 1,
        }
        for op, rank in (("Conv1d", 1), ("Conv2d", 2), ("ConvTranspose1d", 1), ("ConvTranspose2d", 2)):
            yield Case(op, arguments, ((channels, *(space,) * rank),))
    for op in ("Conv1d", "ConvTranspose1d"):
        yield Case(op, {"in_channels": 4096, "out_channels": 4096, "kernel_size": 1, "groups": 4096}, ((4096, 1),))
        yield Case(op, {"in_channels": 1024, "out_channels": 1024, "kernel_size": 3, "padding": 1}, ((1024, 1),))


def _list_pools() -> Iterator[Case]:
    for channels, space, kernel, stride in product((1, 64), (1, 64), (1, 32), (1, 32)):
        for op in ("MaxPool2d", "AvgPool2d"):
            yield Case(op, {"kernel_size": kernel, "stride": stride}, ((channels, space, space),))
    for channels, space, size in product((1, 1024), (1, 8, 256), (1, 8, 256)):
        yield Case("AdaptiveAvgPool2d", {"output_size": size}, ((channels, space, space),))


def _list_layers() -> Iterator[Case]:
    for rows, size in product((1, 2048), (1, 2048)):
        yield Case("Linear", {"in_features": size, "out_features": rows}, ((size,),))
        yield Case("Linear", {"in_features": size, "out_features": 16}, ((rows, size),))
        yield Case("BatchNorm1d", {"num_features": rows}, ((rows, size),))
        yield Case("BatchNorm2d", {"num_features": rows}, ((rows, size, 1),))
        yield Case("LayerNorm", {"normalized_shape": size}, ((rows, size),))
        for groups in {1, rows}:
            yield Case("GroupNorm", {"num_groups": groups, "num_channels": rows}, ((rows, size),))


def _list_sequences() -> Iterator[Case]:
    for length, size in product((1, 256), (1, 256)):
        for rows in (1, 4096):
            yield Case("Embedding", {"num_embeddings": rows, "embedding_dim": size}, ((length,),))
        yield Case("PosEmbedding", {"length": 1024, "dim": size}, ((length, size),))
        for heads, is_causal in product((1, 64), (False, True)):
            arguments = {"embed_dim": size, "num_heads": heads, "causal": is_causal}
            yield Case("SelfAttention", arguments, ((length, size),))
        for narrow, is_causal in product({1, size}, (False, True)):
            sequence = (4 * length, narrow)
            yield Case("Attention", {"size": narrow, "causal": is_causal}, ((4 * length, size), sequence, sequence))
        yield Case("RMSNorm", {"normalized_shape": size}, ((length, size),))
        yield Case("Rotary", {"size": 2 * size}, ((length, 2 * size),))
        for op, hidden in product(("LSTM", "GRU"), (1, 256)):
            yield Case(op, {"input_size": size, "hidden_size": hidden}, ((length, size),))


def _list_functions() -> Iterator[Case]:
    for rows, columns in product((1, 4096), (1, 16)):
        shape = (rows, columns)
        for op in ("ReLU", "GELU", "FastGELU", "SiLU", "Tanh", "Sigmoid", "LeakyReLU", "Flatten", "Transpose"):
            yield Case(op, {}, (shape,))
        for op, dimension in product(("Softmax", "LogSoftmax", "MeanPool"), (1, 2)):
            yield Case(op, {"dim": dimension}, (shape,))
        for op, count in product(("Add", "Mul", "Concat"), (2, 8)):
            yield Case(op, {}, (shape,) * count)
        yield Case("Sub", {}, (shape, shape))
        yield Case("Reshape", {"shape": [columns, rows]}, (shape,))
        yield Case("Slice", {"dim": 2, "stop": columns}, (shape,))
    for matrices, outer, inner in product((1, 256), (1, 64), (1, 64)):
        yield Case("MatMul", {}, ((matrices, outer, inner), (matrices, inner, outer)))
