"""A continuous project from a torch module: an MLP that estimates the frequency of a noisy sine."""

import runpy
from pathlib import Path
from typing import Final

import numpy as np
import torch
from safetensors.torch import save_file

from benchmarks.user_steps.workloads import Step, Workload

PARAMETERS: Final = 50_000
MODEL: Final = """
from torch import nn


class Estimator(nn.Module):
    def __init__(self):
        super().__init__()
        width = {width}
        hidden = nn.Linear(width, width), nn.LayerNorm(width), nn.GELU()
        self.layers = nn.Sequential(nn.Linear(64, width), nn.GELU(), *hidden, nn.Linear(width, 1))

    def forward(self, signal):
        return self.layers(signal).squeeze(-1)
"""
EVALUATOR: Final = """
import numpy as np


def generate(rng, n):
    frequency, phase = rng.uniform(0.1, 1, n), rng.uniform(0, 2 * np.pi, (n, 1))
    return np.sin(frequency[:, None] * np.arange(64) + phase) + rng.normal(0, 0.3, (n, 64)), frequency


def evaluate(model, rng):
    signals, frequencies = generate(rng, 1024)
    return np.abs(model(signals) - frequencies)
"""
IMPORTS: Final = """
import numpy as np, torch
from evaluator import evaluate
from model import Estimator

def load(path):
    module = Estimator().eval()
    module.load_state_dict(torch.load(path))
    return module

@torch.inference_mode()
def test(module):
    rng, model = np.random.default_rng(), lambda signals: module(torch.from_numpy(signals).float()).numpy()
    return np.mean([evaluate(model, rng) for _ in range(32)])
"""
TRAINING_STEPS: Final = {"baseline.pt": 40, "better.pt": 160}


def write_inputs(folder: Path, scale: int, seed: int) -> str:
    width = round((32**2 + scale * PARAMETERS) ** 0.5) - 32  # solves 64 × width + width² = parameters
    (folder / "model.py").write_text(MODEL.format(width=width))
    (folder / "evaluator.py").write_text(EVALUATOR)
    torch.manual_seed(seed)
    module, rng = runpy.run_path(f"{folder}/model.py")["Estimator"](), np.random.default_rng(seed)
    generate = runpy.run_path(f"{folder}/evaluator.py")["generate"]
    optimizer = torch.optim.Adam(module.parameters(), lr=0.05 / width)
    for name, steps in TRAINING_STEPS.items():
        for _ in range(steps):
            signals, frequencies = (torch.from_numpy(array).float() for array in generate(rng, 64))
            optimizer.zero_grad()
            (module(signals) - frequencies).abs().mean().backward()
            optimizer.step()
        torch.save(module.state_dict(), folder / name)
    save_file(module.state_dict(), folder / "better.safetensors")
    return f"a module with {sum(tensor.numel() for tensor in module.parameters()):,} parameters"


def use_model(project_id: int) -> list[Step]:
    return [
        Step("dry run", f"submission dry-run {project_id} better.pt", "project.dry_run(load('better.pt'))"),
        Step("submit", f"submission submit {project_id} better.pt", "project.submit(load('better.pt'))"),
        Step("export", f"project export {project_id} model.onnx", "project.load_champion().to_onnx()"),
    ]


CONTINUOUS: Final = Workload(
    write_inputs,
    IMPORTS,
    Step(
        "create",
        "project init project --module model.py:Estimator --weights baseline.pt --evaluator evaluator.py "
        "--goal 0.001 --best 0",
        "zarathustra.create_continuous('project', load('baseline.pt'), None, 'evaluator.py', goal=0.001, best=0)",
    ),
    use_model,
    peers={
        "create": "module = load('baseline.pt'); test(module); torch.save(module.state_dict(), 'copy.pt')",
        "check": "test(module)",
        "dry run": "test(load('baseline.pt')), test(load('better.pt'))",
        "export": "torch.onnx.export(module, (torch.zeros(2, 64),), 'peer.onnx', dynamo=False)",
    },
    downloads=("champion.safetensors", "champion.onnx"),
    wallet_entry="better.safetensors",
)
