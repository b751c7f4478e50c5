"""An operator's CPU time for ResNet-18 on a test set of 224-pixel photos, beside torch and ONNX Runtime.

    python -m benchmarks.engine.photos [PHOTOS]

All three start from uint8 pixels, normalize them, and use one thread. The operator's time is that of a running
worker and its parent, from the files' bytes to the score. The peers' models are loaded already, and they only predict,
each in its faster batch size. Weights and pixels are random, which does not change the time.
"""

import asyncio
import io
import os
import sys
import time
from collections.abc import Callable
from functools import partial
from importlib.util import find_spec
from typing import Any, Final

os.environ["ORT_DISABLE_TELEMETRY"] = "1"  # read at import

import numpy as np
import onnxruntime
import psutil
import torch
from safetensors.numpy import save
from torch import Tensor, nn
from torch.fx.experimental.optimization import fuse

from tests.kit.scoring.holdout import holdout_evaluator
from tools.models import install_packages
from zarathustra.converters.modules.conversion import convert_module
from zarathustra.core.limits import MAX_TEST_SET_BYTES
from zarathustra.core.promotion import mean_score
from zarathustra.core.types import Seed
from zarathustra.formats.architecture import parse_architecture
from zarathustra.formats.evaluators.holdout import BLOCKS
from zarathustra.formats.versions import EVALUATOR_9
from zarathustra.scoring.float32.native import load_kernels
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.scoring.scorer import Scorer

TURNS: Final = 3
BATCH_SIZES: Final = (1, 16)
CLASSES: Final = 10

Predict = Callable[[Any], Any]


class Classifier(nn.Module):
    def __init__(self) -> None:
        import timm

        super().__init__()
        self.network = timm.create_model("resnet18", num_classes=CLASSES)

    def forward(self, pixels: Tensor) -> Any:
        return self.network((pixels.float() / 255 - 0.45) / 0.225)


async def main(count: int) -> None:
    torch.set_num_threads(1)
    torch.manual_seed(0)
    module, photos = Classifier().eval(), np.random.default_rng(0).integers(256, size=(count, 3, 224, 224), dtype="u1")
    peers = {"torch": build_torch(module), "ONNX Runtime": build_runtime(module, photos)}
    job = build_job(module, photos, predict_all(peers["torch"], photos, 16))
    seconds: dict[str, list[float]] = {name: [] for name in ("operator", *peers)}
    batch_sizes = {name: min(BATCH_SIZES, key=partial(measure, peer, photos[:32])) for name, peer in peers.items()}
    for _ in range(TURNS):
        seconds["operator"].append(await measure_operator(job))
        for name, peer in peers.items():
            seconds[name].append(measure(peer, photos, batch_sizes[name]))
    print(f"{count} photos, minimum of {TURNS} alternating turns; kernels: {load_kernels().name}; {batch_sizes}")
    best = {name: min(times) for name, times in seconds.items()}
    for name, value in best.items():
        print(f"{name:13} {1000 * value / count:5.1f} ms of CPU time per photo")
    print(f"operator / faster peer: {best['operator'] / min(best[name] for name in peers):.2f}")


def build_torch(module: Classifier) -> Predict:
    """Return torch with its batch normalizations folded into the convolutions, and with the channels last."""
    fused: Any = fuse(module)
    fused = fused.to(memory_format=torch.channels_last)

    def predict(pixels: Any) -> Any:
        with torch.inference_mode():
            return fused(torch.from_numpy(pixels).contiguous(memory_format=torch.channels_last)).numpy()

    return predict


def build_runtime(module: Classifier, photos: Any) -> Predict:
    file, options = io.BytesIO(), onnxruntime.SessionOptions()
    names: Any = {"input_names": ["pixels"], "dynamic_axes": {"pixels": {0: "batch"}}, "f": file}
    torch.onnx.export(module, (torch.from_numpy(photos[:1]),), dynamo=False, **names)
    options.intra_op_num_threads, options.log_severity_level = 1, 3
    session = onnxruntime.InferenceSession(file.getvalue(), options, ["CPUExecutionProvider"])
    return lambda pixels: session.run(None, {"pixels": pixels})[0]


def build_job(module: Classifier, photos: Any, logits: Any) -> ScoringJob:
    """Return a job whose targets are torch's logits, so that a score of 0 shows that both compute the same."""
    converted = convert_module(module, photos[:4])
    (name,) = (item.id for item in parse_architecture(converted.architecture).inputs)
    evaluator = holdout_evaluator(
        "mae",
        format=EVALUATOR_9,
        gain="plain",
        data={"cid": "bafk", "rows": BLOCKS, "labels": {"y": CLASSES}},
        holdout={"rows": len(photos), "codec": "dag-pb", "bytes": MAX_TEST_SET_BYTES},
        inputs={name: {"generator": "data"}},
    )
    data = save({name: photos, "y": logits})
    return ScoringJob(
        converted.architecture, evaluator, converted.weights, BLOCKS, Seed(bytes(32)), data, converted.base
    )


async def measure_operator(job: ScoringJob) -> float:
    async with Scorer() as scorer:
        await scorer.start(job.architecture)
        worker = psutil.Process(scorer.worker_pid)
        started = time.process_time() + sum(worker.cpu_times()[:2])
        run = await scorer.score(job)
        seconds: float = time.process_time() + sum(worker.cpu_times()[:2]) - started
    if abs(mean_score(run.scores)) > 100:
        raise SystemExit("the operator's logits differ from torch's")
    return seconds


def measure(predict: Predict, photos: Any, batch_size: int) -> float:
    started = time.process_time()
    predict_all(predict, photos, batch_size)
    return time.process_time() - started


def predict_all(predict: Predict, photos: Any, batch_size: int) -> Any:
    return np.concatenate([predict(photos[start : start + batch_size]) for start in range(0, len(photos), batch_size)])


if __name__ == "__main__":
    if find_spec("timm") is None:
        sys.path.insert(0, str(install_packages()))
    asyncio.run(main(int(sys.argv[1]) if sys.argv[1:] else 256))
