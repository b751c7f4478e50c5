"""Times imported models in the float32 engine and in ONNX Runtime, on one thread.

    python -m benchmarks.engine.imported [MODEL ...]

Each model is imported into a project with the default ceilings for its input: those of `packages` and `held_out` as
modules, the others as ONNX files. The first run downloads the packages, and MiniLM from huggingface.co, into `.cache`.
"""

import os
import statistics
import sys
import time
from collections.abc import Callable, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Final

os.environ["ORT_DISABLE_TELEMETRY"] = "1"  # read at import

import numpy as np
import onnxruntime
from huggingface_hub import hf_hub_download

from benchmarks.engine.avx2 import repeat_with_avx2
from tests.kit.torch_models.exports import Model, export_model
from tests.kit.torch_models.families import FAMILIES, VOCABULARY
from tests.kit.torch_models.held_out import HELD_OUT
from tests.kit.torch_models.packages import PACKAGED
from tools.models import HOME, MODELS, install_packages
from zarathustra.authoring.templates.ceilings import describe_pretrained_architecture
from zarathustra.formats.model_file import measure_usage, read_model
from zarathustra.formats.nodes import Input
from zarathustra.formats.open_architecture import Output, parse_open_architecture
from zarathustra.scoring.engines import build_graph
from zarathustra.scoring.float32.native import load_kernels

TURNS: Final = 7
MINILM: Final = "MiniLM"
MINILM_REPOSITORY: Final = "Xenova/all-MiniLM-L6-v2"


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
