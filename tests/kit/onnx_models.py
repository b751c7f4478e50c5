"""Helpers for ONNX import tests: build an open architecture, and run imported models on it."""

from collections.abc import Sequence

import numpy as np

from zarathustra.converters.graph.builder import Array, Value, write_model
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


def build_project(inputs: Sequence[Input], shape: tuple[int, ...] = (1,)) -> OpenArchitecture:
    """Return an open architecture with one output and the maximum size and cost limits."""
    ceilings = {"max_bytes": 2**27, "max_work": FLOAT32_PRICE.max_work}
    return parse_open_architecture(encode_open_architecture(inputs, [Output("y", shape)], **ceilings))


def list_inputs(*batches: Array) -> list[Input]:
    return [Input(f"x{number}", batch.shape[1:] or (1,), False) for number, batch in enumerate(batches)]


def compute(value: Value, inputs: Sequence[Input], batches: Sequence[Array]) -> Array:
    """Evaluate a converted ONNX value, without the output adaptation and self-check of `import_model`."""
    return predict(write_model({"y": value}), build_project(inputs, value.shape), *batches)


def predict(content: bytes, project: OpenArchitecture, *batches: Array) -> Array:
    """Read a model file as an operator does, and return its unclipped output."""
    samples = {
        item.id: batch.reshape(-1, *item.shape).astype(np.int64 if item.is_integer else np.float32)
        for item, batch in zip(project.inputs, batches, strict=True)
    }
    (output,) = Graph(*read_model(project, content)).compute(samples).values()
    return output
