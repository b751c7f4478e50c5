"""Creates continuous projects from modules, and compares trained models in torch and on the operators' engine."""

import asyncio
from pathlib import Path
from textwrap import dedent
from unittest import mock

import numpy as np
import torch

import zarathustra
from zarathustra.authoring.continuous import sizing
from zarathustra.authoring.continuous.creation import create_project
from zarathustra.authoring.continuous.drafts import ContinuousOptions
from zarathustra.files.weights import encode_weights
from zarathustra.formats.parameters import parse_model
from zarathustra.scoring.engines import build_graph
from zarathustra.sdk.projects.folder import load_artefacts


def without_repetition():
    """Return a context in which creation leaves a small test small, so that scoring it stays quick."""
    return mock.patch.object(sizing, "REPEATING_SECONDS", 0)


def create(root: Path, module, source: str, **options):
    """Write the project `root / "project"` without a network, and return its draft."""
    (root / "own.py").write_text(dedent(source))
    chosen = ContinuousOptions(**{"goal": 0, "best": 0} | options)
    with without_repetition():
        return asyncio.run(create_project(root / "project", module, None, root / "own.py", chosen, None))


def run_submission(root: Path, model, *inputs):
    """Return the first output that the operators' engine computes for a submission, with a row per sample."""
    files = load_artefacts(root / "project")
    architecture = files.spec.fixed_architecture
    tensors = parse_model(architecture, files.base, encode_weights(model, architecture, files.base))
    samples = {item.id: np.asarray(x, float) for item, x in zip(architecture.inputs, inputs, strict=True)}
    return build_graph(architecture, tensors).run(samples)[architecture.outputs[0]]


def train_and_compare(root: Path, module, compute, inputs, save=lambda module: module.state_dict()):
    """Train the champion for two steps, and assert that operators compute the same from what `save` returns."""
    before = compute(zarathustra.load_champion(module, root / "project"), *inputs).detach()
    optimizer = torch.optim.Adam([one for one in module.parameters() if one.requires_grad], 0.003)
    module.train()
    for _ in range(2):
        optimizer.zero_grad()
        (compute(module, *inputs) - 1).square().mean().backward()
        optimizer.step()
    found = run_submission(root, save(module), *(x.numpy() for x in inputs))
    module.eval()
    after = compute(module, *inputs).detach()
    assert np.abs(found.reshape(after.shape) - after.numpy()).max() < 0.002 * (after - before).abs().max().item()
