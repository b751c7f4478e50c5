"""The same forward pass in the float32 engine, ONNX Runtime and torch, each on one thread.

A runner returns the outputs, or for a language model each position's loss.
"""

import os
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any, Final

os.environ["ORT_DISABLE_TELEMETRY"] = "1"  # read at import

import numpy as np
import onnx
import onnxruntime
import torch
from numpy.typing import NDArray

from zarathustra.formats.architecture import Architecture
from zarathustra.formats.parameters import Tensors
from zarathustra.scoring.float32.graph import Graph
from zarathustra.scoring.float32.ops import compute_rotation_tables
from zarathustra.scoring.onnx_export.graph import GraphBuilder
from zarathustra.scoring.onnx_export.ops import EXPORTERS, Exporter, Layer, add_network

PEER_BATCH: Final = 2048  # rows; both peers are slower if a small model's batch leaves the cache
FUSED_OPSET: Final = 23

Runner = Callable[[], NDArray[Any]]


@dataclass(frozen=True)
class Batch:
    architecture: Architecture
    tensors: Tensors
    x: NDArray[Any]
    tokens: NDArray[np.int64] | None  # the next ones, for a language model


def build_engine(batch: Batch) -> Runner:
    architecture, tokens = batch.architecture, batch.tokens
    graph, samples = Graph(architecture, batch.tensors), {architecture.inputs[0].id: batch.x}
    if tokens is None:
        return lambda: graph.run(samples)[architecture.outputs[0]]
    vocabulary = architecture.output_shapes[0][1]
    return lambda: np.hstack([lose(tokens[at].ravel()) for at, lose in graph.iter_token_losses(samples, vocabulary)])


def build_torch(batch: Batch, module: Any) -> Runner:
    torch.set_num_threads(1)
    module.eval()
    takes_tokens = any(taken.dtype == "int64" for taken in batch.architecture.takes)  # the graph's inputs are floats
    x = torch.tensor(batch.x, dtype=torch.int64 if takes_tokens else None)
    if x.ndim == 4:
        module, x = module.to(memory_format=torch.channels_last), x.contiguous(memory_format=torch.channels_last)

    def run() -> NDArray[Any]:
        with torch.inference_mode():
            if batch.tokens is None:
                return torch.cat([module(part) for part in torch.split(x, PEER_BATCH)]).numpy()
            logits, tokens = module(x).flatten(0, 1), torch.from_numpy(batch.tokens).flatten()
            return torch.nn.functional.cross_entropy(logits, tokens, reduction="none").numpy()

    return run


def build_runtime(batch: Batch, *, is_fused: bool) -> Runner:
    """Run the project's own ONNX export, or one with the fused ops of opset 23. Either can be the faster one."""
    graph, architecture = GraphBuilder(), batch.architecture
    x = graph.add_input("x", batch.x.dtype, batch.x.shape[1:])
    (y,) = add_network(graph, architecture, batch.tensors, [x], exporters=FUSED if is_fused else EXPORTERS)
    shape = architecture.output_shapes[0]
    if batch.tokens is not None:
        y = graph.add("Neg", graph.add("GatherElements", graph.add("LogSoftmax", y), batch.tokens[..., None], axis=2))
        shape = (shape[0], 1)
    graph.add_output("y", y, np.float32, shape)

    model = onnx.load_from_string(graph.serialize({}))
    if is_fused:
        model.opset_import[0].version, model.ir_version = FUSED_OPSET, 11
    model.graph.input[0].type.tensor_type.shape.dim[0].dim_value = min(len(batch.x), PEER_BATCH)  # allows more fusions
    options = onnxruntime.SessionOptions()
    options.intra_op_num_threads, options.log_severity_level = 1, 3
    session = onnxruntime.InferenceSession(model.SerializeToString(), options, ["CPUExecutionProvider"])
    parts = np.split(batch.x, range(PEER_BATCH, len(batch.x), PEER_BATCH))
    return lambda: np.concatenate([session.run(None, {"x": part})[0] for part in parts])


def _export_attention(graph: GraphBuilder, layer: Layer) -> str:
    heads, key_heads = (shape[1] // layer.arguments["size"] for shape in layer.input_shapes[:2])
    is_causal = int(layer.arguments["causal"])
    return graph.add("Attention", *layer.inputs, q_num_heads=heads, kv_num_heads=key_heads, is_causal=is_causal)


def _export_rotary(graph: GraphBuilder, layer: Layer) -> str:
    (length, width), size = layer.shape, layer.arguments["size"]
    tables = compute_rotation_tables(length, size=size, base=layer.arguments["base"])
    samples = graph.add("Concat", graph.add("Shape", layer.x, end=1), [length], axis=0)
    positions = graph.add("Expand", np.arange(length), samples)
    return graph.add("RotaryEmbedding", layer.x, *tables, positions, num_heads=width // size)


def _export_rms_norm(graph: GraphBuilder, layer: Layer) -> str:
    return graph.add("RMSNormalization", layer.x, layer.tensors["weight"], epsilon=layer.arguments["eps"])


FUSED: Final[Mapping[str, Exporter]] = {
    **EXPORTERS,
    "AdaptiveAvgPool2d": lambda graph, layer: graph.add("GlobalAveragePool", layer.x),  # ResNet's has size 1
    "Attention": _export_attention,
    "RMSNorm": _export_rms_norm,
    "Rotary": _export_rotary,
}
