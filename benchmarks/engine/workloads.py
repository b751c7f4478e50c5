"""Five models, each with an evaluator and random data: speed does not depend on the values."""

import json
from collections.abc import Callable, Mapping
from typing import Any, Final, NamedTuple

import numpy as np
import torch
from numpy.typing import NDArray
from safetensors.numpy import save

from benchmarks.models.long_models import build_language
from tools.paths import ROOT
from zarathustra import from_module, to_torch
from zarathustra.core.types import Seed
from zarathustra.drafting.baselines.networks import build_random_parameters
from zarathustra.formats.architecture import FLOAT32, FLOAT32_LARGE
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.store.unixfs import compute_cid

ROUNDS: Final = 16
SEED: Final = Seed(bytes(32))
RANDOM: Final = np.random.default_rng(1)


class Workload(NamedTuple):
    job: ScoringJob
    module: torch.nn.Module  # the same model in PyTorch


def build_mlp() -> Workload:
    folder = ROOT / "examples" / "tabular"
    architecture = json.loads((folder / "architecture.json").read_bytes()) | {"engine": FLOAT32}
    evaluator = json.loads((folder / "evaluator.json").read_bytes()) | {"samples": 32_768}
    parameters = (folder / "initial.safetensors").read_bytes()
    job = ScoringJob(json.dumps(architecture).encode(), json.dumps(evaluator).encode(), parameters, ROUNDS, SEED)
    return Workload(job, to_torch(job.architecture, parameters))


def build_resnet() -> Workload:
    import timm

    model = timm.create_model("hf-hub:timm/resnet18.a1_in1k", pretrained=True)
    files = from_module(model, torch.zeros(1, 3, 224, 224))
    images, labels = RANDOM.integers(4, size=(128, 3, 224, 224), dtype=np.uint8), RANDOM.integers(1000, size=128)
    return Workload(_build_job(files, images, rows=128, labels=labels, metric="accuracy"), model)


def build_minilm() -> Workload:
    from transformers import AutoModel

    class Sentence(torch.nn.Module):
        def __init__(self) -> None:
            super().__init__()
            self.bert = AutoModel.from_pretrained("sentence-transformers/all-MiniLM-L6-v2")

        def forward(self, tokens: torch.Tensor) -> Any:
            return self.bert(tokens).last_hidden_state.mean(dim=1)

    model = Sentence()
    files = from_module(model, torch.zeros(1, 128, dtype=torch.int64))
    tokens, embeddings = RANDOM.integers(30_000, size=(128, 128)), RANDOM.random((128, 384), np.float32)
    return Workload(_build_job(files, tokens, rows=128, labels=embeddings, metric="mse"), model)


def build_language_model() -> Workload:
    architecture = json.dumps(json.loads(build_language()) | {"engine": FLOAT32_LARGE}).encode()
    files = architecture, build_random_parameters(architecture, seed=1)
    return Workload(_build_job(files, RANDOM.integers(1024, size=64 * 1024 + 1), rows=64), to_torch(*files))


def build_distilgpt2() -> Workload:
    from transformers import AutoModelForCausalLM

    class Logits(torch.nn.Module):
        def __init__(self) -> None:
            super().__init__()
            self.gpt = AutoModelForCausalLM.from_pretrained("distilbert/distilgpt2", dtype=torch.float16)
            self.gpt.requires_grad_(requires_grad=False).transformer.ln_f.requires_grad_()

        def forward(self, tokens: torch.Tensor) -> Any:
            return self.gpt(tokens, use_cache=False).logits

    model = Logits()  # in 32 bits, the base would be too large
    files = from_module(model, torch.zeros(1, 64, dtype=torch.int64))  # the logits of 128 tokens exceed a limit
    return Workload(_build_job(files, RANDOM.integers(50_000, size=64 * 64 + 1), rows=64), model.float())


def _build_job(
    files: tuple[bytes, ...], x: NDArray[Any], *, rows: int, labels: NDArray[Any] | None = None, metric: str = ""
) -> ScoringJob:
    """Return a job that scores each row once. Without labels, x is a stream of tokens and the metric is next_token."""
    architecture, parameters, *base = files
    name = json.loads(architecture)["inputs"][0]["id"]
    data = save({name: x} if labels is None else {name: x, "label": labels})
    layout = {"stream": True} if labels is None else {"labels": {"label": labels[0].size}}
    evaluator = {
        "format": "evaluator/1",
        "data": {"cid": compute_cid(data), "rows": rows, **layout},
        "inputs": {name: {"generator": "data"}},
        "target": "next" if labels is None else "label",
        "metric": metric or "next_token",
        "samples": rows // ROUNDS,
    }
    return ScoringJob(architecture, json.dumps(evaluator).encode(), parameters, ROUNDS, SEED, data, b"".join(base))


WORKLOADS: Final[Mapping[str, Callable[[], Workload]]] = {
    "mlp": build_mlp,
    "resnet18": build_resnet,
    "minilm": build_minilm,
    "language": build_language_model,
    "distilgpt2": build_distilgpt2,
}
