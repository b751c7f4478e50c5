"""A continuous project without noise. Its model is y = w·x, and its loss is |1 − w|, from 1 at the baseline."""

import json
import os
from dataclasses import replace
from functools import cache
from pathlib import Path
from tempfile import TemporaryDirectory
from unittest.mock import patch

import numpy as np
import torch
from safetensors.numpy import load, save

from tests.kit.chain.accounts import TERMS, open_account
from tests.kit.chain.market import ETHER, TestMarket
from tests.kit.saved_projects import write_project_without_a_goal
from zarathustra import create_continuous
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.projects.definition import Artefacts
from zarathustra.sdk.projects.folder import load_artefacts
from zarathustra.signing.keys import EcdsaSecretKey

MODEL = "from torch import nn\n\n\ndef build():\n    return nn.Linear(1, 1, bias=False)\n"
EVALUATOR = "def generate(rng, n):\n    x = rng.choice([-1.0, 1.0], (n, 1))\n    return x, x\n"
GOAL = 0.01
LINE_TERMS = replace(TERMS, max_reward=ETHER // 4, budget=2 * ETHER)


def build_artefacts(goal: float | None = GOAL) -> Artefacts:
    """Return the project's files. Without a goal, they are those that an earlier release saved."""
    return _load_saved() if goal is None else _create(goal)


@cache
def _load_saved() -> Artefacts:
    with TemporaryDirectory() as folder:
        return load_artefacts(write_project_without_a_goal(Path(folder)))


@cache
def _create(goal: float) -> Artefacts:
    module = torch.nn.Linear(1, 1, bias=False)
    torch.nn.init.zeros_(module.weight)
    return create_artefacts(module, goal)


def create_artefacts(module: torch.nn.Module, goal: float = GOAL) -> Artefacts:
    """Return the files of a project with this evaluator and another baseline."""
    with TemporaryDirectory() as folder, patch.dict(os.environ, XDG_CONFIG_HOME=folder):
        Path(folder, "evaluator.py").write_text(EVALUATOR)
        create_continuous(Path(folder, "line"), module, None, Path(folder, "evaluator.py"), metric="mae", goal=goal)
        return load_artefacts(Path(folder, "line"))


def build_successor(predecessor: int | None, loss: float | None = None) -> Artefacts:
    """Return the project's files as `--after` writes them, with a baseline of this loss, or the original one."""
    files = build_artefacts()
    link = {"predecessor": predecessor} if predecessor else {}
    metadata = json.dumps(json.loads(files.metadata) | link).encode()
    return replace(files, metadata=metadata, parameters=files.parameters if loss is None else build_model(loss))


def build_model(loss: float) -> bytes:
    return save({"weight": np.array([[1 - loss]], np.float32)})


def compute_loss(model: bytes) -> float:
    return abs(1 - load(model)["weight"].item())


def open_with_key(market: TestMarket, key: EcdsaSecretKey, rpc: Rpc | None = None) -> Client:
    """Open a client that has its key. One from `open_account` acts like an external wallet."""
    return open_account(market, key, rpc=rpc).with_secret(key)
