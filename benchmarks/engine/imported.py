"""Times imported models in the float32 engine and in ONNX Runtime, on one thread.

    python -m benchmarks.engine.imported [MODEL ...]

Each model is imported into a project with the default ceilings for its input: those of `packages` and `held_out` as
modules, the others as ONNX files. The first run downloads the packages, and MiniLM from huggingface.co, into `.cache`.
"""

import io
import os
import statistics
import sys
import time
import warnings
from collections.abc import Callable, Sequence
from contextlib import nullcontext
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Final, cast

os.environ["ORT_DISABLE_TELEMETRY"] = "1"  # read at import

import numpy as np
import onnx
import onnxruntime
import torch
from huggingface_hub import hf_hub_download
from numpy.typing import NDArray

from benchmarks.engine.avx2 import repeat_with_avx2
from benchmarks.engine.families import FAMILIES, VOCABULARY
from benchmarks.engine.held_out import ELECTRA, HELD_OUT
from benchmarks.engine.packages import PACKAGED
from tools.models import HOME, MODELS, install_packages
from zarathustra.converters import import_model
from zarathustra.converters.onnx.table_packages import adapt_module
from zarathustra.converters.onnx.torch_modules import ExportableCalls
from zarathustra.formats.architecture import OPEN_FORMATS
from zarathustra.formats.model_file import measure_usage, read_model
from zarathustra.formats.nodes import Input
from zarathustra.formats.open_architecture import OpenArchitecture, Output, parse_open_architecture
from zarathustra.scoring.engines import build_graph
from zarathustra.scoring.float32.native import load_kernels
from zarathustra.sdk.templates.ceilings import describe_open_architecture, describe_pretrained_architecture

TURNS: Final = 7
MODULES: Final = {**PACKAGED, **HELD_OUT}
MINILM: Final = "MiniLM"
MINILM_REPOSITORY: Final = "Xenova/all-MiniLM-L6-v2"


@dataclass(frozen=True)
class Model:
    """An ONNX file, the samples that are timed together, and a project that fits both."""

    file: bytes
    samples: dict[str, NDArray[Any]]
    project: OpenArchitecture
    module: torch.nn.Module | None = None  # is imported in place of the file

    def convert(self) -> bytes:
        """Import the model, which checks that it is within the ceilings and computes the same function."""
        model = onnx.load_from_string(self.file) if self.module is None else self.module
        return import_model(model, self.project, rows=self.samples, outputs="values")


def main(names: list[str]) -> None:
    print(f"CPU milliseconds on one thread, minimum of {TURNS} alternating turns; kernels: {load_kernels().name}\n")
    print("model            samples  float32  ONNX Runtime  ratio  work per sample  of the ceiling")
    sys.path.insert(0, str(install_packages()))
    report(names or (*PACKAGED, *FAMILIES, MINILM))
    if not names:
        print("\nChosen after tuning:")
        report(list(HELD_OUT))


def report(names: Sequence[str]) -> None:
    ratios = []
    for name in names:
        model = download_minilm() if name == MINILM else export_model(name)
        ceiling = model.project.max_work
        if name in HELD_OUT:  # a model that the default ceiling refuses is timed too, and shows more than 100 %
            model = replace(model, project=replace(model.project, max_work=4 * ceiling))
        content, count = model.convert(), len(next(iter(model.samples.values())))
        (ours, theirs), usage = compare(model, content), measure_usage(model.project, content)
        ratios.append(ours / theirs)
        times = f"{ours:8.1f} {theirs:13.1f} {ratios[-1]:6.2f}"
        print(f"{name:16} {count:7} {times} {usage.work:16,} {usage.work / ceiling:15.0%}", flush=True)
    print(f"\nfloat32 / ONNX Runtime: geometric mean {statistics.geometric_mean(ratios):.2f}, worst {max(ratios):.2f}")


def export_model(name: str) -> Model:
    torch.manual_seed(0)
    build, shape = {**MODULES, **FAMILIES}[name]
    original = build()
    module, file = adapt_module(original, (), is_classifier=False).eval(), io.BytesIO()
    has_tokens = name == ELECTRA or isinstance(next(module.children()), torch.nn.Embedding)
    x = torch.randint(VOCABULARY, shape) if has_tokens else torch.randn(shape)
    # The older exporter is deprecated, but many times faster. The packages' code bakes the batch size into its graph.
    with warnings.catch_warnings(action="ignore"), ExportableCalls() if name == "TabM" else nullcontext():
        names = {"input_names": ["x"], "dynamic_axes": {} if name in MODULES else {"x": {0: "samples"}}}
        example = x if name in MODULES else x[:1]
        if name == "PatchTST":  # the older exporter gives `unfold` along a negative axis the wrong shape
            program = cast(Any, torch.onnx).export(module, (x,), input_names=["x"], dynamo=True, verbose=False)
            file.write(program.model_proto.SerializeToString())
        else:
            cast(Any, torch.onnx).export(module, (example,), file, opset_version=20, dynamo=False, **names)
    item, outputs = Input("x", shape[1:], has_tokens, VOCABULARY), [Output("y", tuple(module(x[:1]).shape[1:]))]
    if has_tokens or len(item.shape) == 3:
        project = describe_pretrained_architecture(item, outputs, OPEN_FORMATS)
    else:
        project = describe_open_architecture([item], outputs, OPEN_FORMATS)
    imported = original if name in MODULES else None
    return Model(file.getvalue(), {"x": x.numpy()}, parse_open_architecture(project), imported)


def download_minilm(length: int = 128) -> Model:
    revision, name = MODELS[MINILM_REPOSITORY]
    path = hf_hub_download(MINILM_REPOSITORY, name, revision=revision, cache_dir=HOME / "hub")
    counts = {"input_ids": 30_522, "attention_mask": 2, "token_type_ids": 2}
    inputs = [Input(name, (length,), True, count) for name, count in counts.items()]
    tokens = np.random.default_rng(0).integers(VOCABULARY, size=(8, length))
    samples = dict(zip(counts, (tokens, np.ones_like(tokens), np.zeros_like(tokens)), strict=True))
    project = parse_open_architecture(describe_pretrained_architecture(inputs[0], [Output("y", (length, 384))]))
    return Model(Path(path).read_bytes(), samples, replace(project, inputs=tuple(inputs)))


def compare(model: Model, content: bytes) -> tuple[float, float]:
    """Return the best milliseconds of the engine and of ONNX Runtime."""
    graph, options = build_graph(*read_model(model.project, content)), onnxruntime.SessionOptions()
    options.intra_op_num_threads, options.log_severity_level = 1, 3
    session, samples = onnxruntime.InferenceSession(model.file, options), model.samples
    turns = [(_measure(lambda: graph.run(samples)), _measure(lambda: session.run(None, samples))) for _ in range(TURNS)]
    return min(ours for ours, _ in turns), min(theirs for _, theirs in turns)


def _measure(run: Callable[[], object]) -> float:
    started = time.thread_time()
    run()
    return 1000 * (time.thread_time() - started)


if __name__ == "__main__":
    main(sys.argv[1:])
    repeat_with_avx2()
