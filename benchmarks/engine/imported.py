"""Times imported ONNX models in the float32 engine and in ONNX Runtime, on one thread.

python -m benchmarks.engine.imported [MODEL ...]
"""

import io
import os
import statistics
import sys
import time
import warnings
from collections.abc import Callable
from typing import Any, Final, cast

os.environ["ORT_DISABLE_TELEMETRY"] = "1"  # read at import

import numpy as np
import onnx
import onnxruntime
import torch

from benchmarks.engine.families import FAMILIES
from zarathustra.formats.model_file import read_model
from zarathustra.formats.nodes import Input
from zarathustra.formats.open_architecture import Output, encode_open_architecture, parse_open_architecture
from zarathustra.scoring.engines import Graph, build_graph
from zarathustra.scoring.float32.native import load_kernels
from zarathustra.sdk.converters import import_model

TURNS: Final = 7


def main(names: list[str]) -> None:
    print(f"CPU milliseconds on one thread, minimum of {TURNS} alternating turns; kernels: {load_kernels().name}\n")
    print("model            samples  float32  ONNX Runtime  ratio")
    ratios = []
    for name in names or FAMILIES:
        ours, theirs = compare(*export_model(name), FAMILIES[name][1])
        ratios.append(ours / theirs)
        print(f"{name:16} {FAMILIES[name][1][0]:7} {ours:8.1f} {theirs:13.1f} {ratios[-1]:6.2f}", flush=True)
    print(f"\nfloat32 / ONNX Runtime: geometric mean {statistics.geometric_mean(ratios):.2f}, worst {max(ratios):.2f}")


def export_model(name: str) -> tuple[bytes, Graph]:
    """Return a model's ONNX file, and the result of importing it, which checks that both compute the same function."""
    torch.manual_seed(0)
    build, shape = FAMILIES[name]
    module, example, file = build().eval(), torch.randn(1, *shape[1:]), io.BytesIO()
    with warnings.catch_warnings(action="ignore"):  # the older exporter is deprecated, but many times faster
        names = {"input_names": ["x"], "dynamic_axes": {"x": {0: "samples"}}}
        cast(Any, torch.onnx).export(module, (example,), file, opset_version=20, dynamo=False, **names)
    inputs, outputs = [Input("x", shape[1:], False)], [Output("y", tuple(module(example).shape[1:]))]
    project = parse_open_architecture(encode_open_architecture(inputs, outputs, max_bytes=2**28, max_work=10**11))
    content = import_model(onnx.load_from_string(file.getvalue()), project, outputs="values")
    return file.getvalue(), build_graph(*read_model(project, content))


def compare(file: bytes, graph: Graph, shape: tuple[int, ...]) -> tuple[float, float]:
    """Return the best milliseconds of the engine and of ONNX Runtime."""
    samples: dict[str, Any] = {"x": np.random.default_rng(0).standard_normal(shape, np.float32)}
    options = onnxruntime.SessionOptions()
    options.intra_op_num_threads, options.log_severity_level = 1, 3
    session = onnxruntime.InferenceSession(file, options)
    turns = [(_measure(lambda: graph.run(samples)), _measure(lambda: session.run(None, samples))) for _ in range(TURNS)]
    return min(ours for ours, _ in turns), min(theirs for _, theirs in turns)


def _measure(run: Callable[[], object]) -> float:
    started = time.thread_time()
    run()
    return 1000 * (time.thread_time() - started)


if __name__ == "__main__":
    main(sys.argv[1:])
