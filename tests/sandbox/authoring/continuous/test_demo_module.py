"""The converted module that the demo ships stays what `create_continuous` makes."""

import numpy as np
import pytest
import torch
from safetensors.numpy import load

import zarathustra
from devnet.kepler import PROJECT_FOLDER
from devnet.kepler.create import create
from devnet.kepler.evaluator import generate
from devnet.kepler.training import improve, predict
from zarathustra.sdk.publishing.folders import load_project


def test_shipped_project_is_equivalent_to_a_new_one(tmp_path):
    """If this fails, write the project again, as `devnet.kepler` describes."""
    create(tmp_path / "new")
    shipped, new = load_project(PROJECT_FOLDER), load_project(tmp_path / "new")

    assert (new.artefacts.evaluator, new.measure) == (shipped.artefacts.evaluator, shipped.measure)
    assert (new.terms.reward_rule.name, shipped.terms.reward_rule.name) == ("CAPPED", "CAPPED")
    for name in ("rounds", "pool", "max_reward", "reward_rate", "worse_tolerance"):  # fees follow the machine's speed
        assert getattr(new.terms, name) == pytest.approx(getattr(shipped.terms, name), rel=0.02), name
    orbits = generate(np.random.default_rng(1), 100)[0].astype(np.float32)
    baseline = load(shipped.artefacts.parameters)
    trained = improve(baseline, factor=2, seed=1)
    for project in (shipped, new):
        module = zarathustra.load_module(project.folder).requires_grad_(False)
        assert module(torch.tensor(orbits)).numpy() == pytest.approx(predict(baseline, orbits), abs=1e-5)
        module.load_state_dict({name: torch.tensor(values) for name, values in trained.items()})
        assert module(torch.tensor(orbits)).numpy() == pytest.approx(predict(trained, orbits), abs=1e-5)
