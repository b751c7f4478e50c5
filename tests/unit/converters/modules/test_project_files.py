"""Tests that `from_module` pairs a torch module with a project's hand-written files."""

import runpy
from pathlib import Path

import torch
from safetensors.torch import load
from torch import nn
from torch.nn import functional

from tests.kit.scoring.artefacts import SEED
from tests.kit.scoring.engines import score_job
from zarathustra import encode_model, from_module, to_torch
from zarathustra.authoring.templates.folders import create_project
from zarathustra.core.promotion import mean_score
from zarathustra.core.types import ProjectId
from zarathustra.files.weights import fit_parameters
from zarathustra.kinds.scripts import build_training_files
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.sdk.projects.folder import ARCHITECTURE, BASE, INITIAL, load_artefacts
from zarathustra.sdk.publishing.folders import load_project
from zarathustra.sdk.publishing.owner import check_artefacts


def write_project(folder: Path, module: nn.Module, example: torch.Tensor) -> None:
    create_project(folder)
    for name, content in zip((ARCHITECTURE, INITIAL, BASE), from_module(module, example), strict=True):
        (folder / name).write_bytes(content)


def test_pulled_script_and_original_module_both_train_a_better_model(tmp_path: Path) -> None:
    torch.manual_seed(0)
    module = nn.Sequential(nn.Linear(1, 8), nn.Tanh(), nn.Linear(8, 1))
    write_project(tmp_path, module, torch.zeros(1, 1))
    files = load_artefacts(tmp_path)
    check_artefacts(files, rounds=16)
    assert not load_project(tmp_path).lacks_goal  # only `create_continuous` needs one

    def score(weights: bytes) -> int:
        return mean_score(
            score_job(ScoringJob(files.architecture, files.evaluator, weights, 16, SEED, b"", files.base)).scores
        )

    optimizer, x = torch.optim.Adam(module.parameters(), lr=0.05), torch.linspace(-2, 2, 64)[:, None]
    for _ in range(10):
        optimizer.zero_grad()
        functional.mse_loss(module(x), x * x).backward()
        optimizer.step()
    assert score(fit_parameters(encode_model(module), files.spec.architecture)) > score(files.parameters)

    script = build_training_files(ProjectId(1), files.spec)["train.py"].decode()
    (tmp_path / "train.py").write_text(script.replace("SECONDS = 30", "SECONDS = 0.3"))
    (tmp_path / "champion.safetensors").write_bytes(files.parameters)
    runpy.run_path(str(tmp_path / "train.py"))
    assert score((tmp_path / "model.safetensors").read_bytes()) > score(files.parameters)


def test_frozen_weights_go_into_the_base() -> None:
    module = nn.Sequential(nn.Linear(1, 8).requires_grad_(False), nn.Tanh(), nn.Linear(8, 1))
    architecture, weights, base = from_module(module, x := torch.linspace(-2, 2, 5)[:, None])
    assert {*load(weights)} == {"2.weight", "2.bias"}
    torch.testing.assert_close(to_torch(architecture, weights, base)(x), module(x))
