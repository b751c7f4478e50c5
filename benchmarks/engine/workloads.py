"""Five models, each with an evaluator and random data: speed does not depend on the values."""

import json
from collections.abc import Callable, Mapping
from typing import Any, Final

import numpy as np
import torch
from numpy.typing import NDArray
from safetensors.numpy import save

from benchmarks.models.long_models import build_language
from tools.paths import ROOT
from zarathustra.core.types import Seed
from zarathustra.drafting.baselines.networks import build_random_parameters
from zarathustra.formats.architecture import FLOAT32, FLOAT32_LARGE
from zarathustra.legacy.torch_converter import from_adapted, from_torch
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.store.unixfs import compute_cid

ROUNDS: Final = 16
SEED: Final = Seed(bytes(32))
RANDOM: Final = np.random.default_rng(1)


def build_mlp() -> ScoringJob:
    folder = ROOT / "examples" / "tabular"
    architecture = json.loads((folder / "architecture.json").read_bytes()) | {"engine": FLOAT32}
    evaluator = json.loads((folder / "evaluator.json").read_bytes()) | {"samples": 32_768}
    parameters = (folder / "initial.safetensors").read_bytes()
    return ScoringJob(json.dumps(architecture).encode(), json.dumps(evaluator).encode(), parameters, ROUNDS, SEED)


def build_resnet() -> ScoringJob:
    import timm

    model = timm.create_model("hf-hub:timm/resnet18.a1_in1k", pretrained=True)
    files = from_torch(model, torch.zeros(1, 3, 224, 224), engine=FLOAT32)
    images, labels = RANDOM.integers(4, size=(128, 3, 224, 224), dtype=np.uint8), RANDOM.integers(1000, size=128)
    return _build_job(files, images, rows=128, labels=labels, metric="accuracy")


def build_minilm() -> ScoringJob:
    from transformers import AutoModel

    class Sentence(torch.nn.Module):
        def __init__(self) -> None:
            super().__init__()
            self.bert = AutoModel.from_pretrained("sentence-transformers/all-MiniLM-L6-v2")

        def forward(self, tokens: torch.Tensor) -> Any:
            return self.bert(tokens).last_hidden_state.mean(dim=1)

    files = from_torch(Sentence(), torch.zeros(1, 128, dtype=torch.int64), engine=FLOAT32)
    tokens, embeddings = RANDOM.integers(30_000, size=(128, 128)), RANDOM.random((128, 384), np.float32)
    return _build_job(files, tokens, rows=128, labels=embeddings, metric="mse")


def build_language_model() -> ScoringJob:
    architecture = json.dumps(json.loads(build_language()) | {"engine": FLOAT32_LARGE}).encode()
    files = architecture, build_random_parameters(architecture, seed=1)
    return _build_job(files, RANDOM.integers(1024, size=64 * 1024 + 1), rows=64)


def build_distilgpt2() -> ScoringJob:
    from transformers import AutoModelForCausalLM

    model = AutoModelForCausalLM.from_pretrained("distilbert/distilgpt2").requires_grad_(requires_grad=False)
    model.transformer.ln_f.requires_grad_()
    files = from_adapted(model, torch.zeros(1, 128, dtype=torch.int64), engine=FLOAT32_LARGE)
    return _build_job(files, RANDOM.integers(50_000, size=64 * 128 + 1), rows=64)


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


WORKLOADS: Final[Mapping[str, Callable[[], ScoringJob]]] = {
    "mlp": build_mlp,
    "resnet18": build_resnet,
    "minilm": build_minilm,
    "language": build_language_model,
    "distilgpt2": build_distilgpt2,
}
