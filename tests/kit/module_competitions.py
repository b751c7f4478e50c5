"""Small modules and rows for competitions on the owner's module."""

from pathlib import Path
from typing import Any

import numpy as np
import pytest
import torch
from torch import Tensor, nn

import zarathustra
from zarathustra.authoring.competitions.drafts import Draft
from zarathustra.authoring.module_competitions import hosting, rows

FEATURES, CLASSES = 6, 3


def build_rows(rows: int, seed: int) -> dict[str, Any]:
    """Return rows whose label is the largest of the first three features, with some noise."""
    random = np.random.default_rng(seed)
    x = random.normal(size=(rows, FEATURES)).astype(np.float32)
    return {"x": x, "label": (3 * x[:, :CLASSES] + random.gumbel(size=(rows, CLASSES))).argmax(axis=1)}


class Classifier(nn.Module):
    """A linear model, which is the best possible one for a `skill` of 3."""

    def __init__(self, skill: float = 1.0) -> None:
        super().__init__()
        relevant = torch.eye(CLASSES, FEATURES)
        self.weight = nn.Parameter(skill * relevant + (3 - skill) / 4 * relevant.flip(1))

    def forward(self, x: Tensor) -> Tensor:
        return nn.functional.linear(x, self.weight)


def cross_entropy(logits: Tensor, label: Tensor) -> Tensor:
    return nn.functional.cross_entropy(logits, label, reduction="none")


def limit_part_rows(monkeypatch: pytest.MonkeyPatch, count: int) -> None:
    """Let the published sample and each hosted file have only so many rows, so that tiny data sets get hosted."""
    for module in (rows, hosting):
        monkeypatch.setattr(module, "MAX_PART_ROWS", count)


def create(folder: Path, **changes: Any) -> Draft:
    """Write a competition for a mediocre classifier, with 300 training rows and 1,000 test rows."""
    defaults = {"data": build_rows(300, 0), "test": build_rows(1000, 1), "module": Classifier(), "prize": "1 ETH"}
    if "loss" not in changes:
        defaults["metric"] = "log-loss"
    elif "best" not in changes:
        defaults["higher_is_better"] = False
    arguments: dict[str, Any] = {"deadline": "30d", **defaults, **changes}
    return zarathustra.create_module_competition(folder, **arguments)
