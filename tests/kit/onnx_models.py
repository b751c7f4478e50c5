"""Runs imported ONNX models on the float32 engine, without the adaptation and self-check of `import_model`."""

from collections.abc import Sequence

import numpy as np

from zarathustra.formats.model_file import read_model
from zarathustra.formats.nodes import Input
from zarathustra.formats.open_architecture import (
    OpenArchitecture,
    Output,
    encode_open_architecture,
    parse_open_architecture,
)
from zarathustra.formats.ops.prices import FLOAT32_PRICE
from zarathustra.scoring.float32.graph import Graph
from zarathustra.sdk.importing.builder import Array, Value, write_model


def build_project(inputs: Sequence[Input], shape: tuple[int, ...] = (1,), output: str = "y") -> OpenArchitecture:
    """Return an open architecture with one output and the highest ceilings."""
    ceilings = {"max_bytes": 2**27, "max_work": FLOAT32_PRICE.max_work}
    return parse_open_architecture(encode_open_architecture(inputs, [Output(output, shape)], **ceilings))


def list_inputs(*batches: Array) -> list[Input]:
    return [Input(f"x{number}", batch.shape[1:] or (1,), False) for number, batch in enumerate(batches)]


def compute(value: Value, inputs: Sequence[Input], batches: Sequence[Array]) -> Array:
    """Write a value as a model file, read it as an operator does, and return its unclipped output."""
    graph, tensors = read_model(build_project(inputs, value.shape), write_model({"y": value}))
    samples = {
        item.id: batch.reshape(-1, *item.shape).astype(np.int64 if item.is_integer else np.float32)
        for item, batch in zip(inputs, batches, strict=True)
    }
    (output,) = Graph(graph, tensors).compute(samples).values()
    return output
