"""Tests that a recognized secret is found in every file that publishing makes public."""

from dataclasses import replace
from pathlib import Path

import pytest

from tests.kit.simnet.projects import ARTEFACTS, TERMS
from zarathustra.core.errors import Invalid
from zarathustra.formats.archives import build_archive
from zarathustra.sdk.projects.objections import Objector
from zarathustra.sdk.publishing.folders import LocalProject
from zarathustra.sdk.publishing.public_secrets import validate_public_files

TOKEN = b"ghp_" + b"x" * 36
CODE = b"def evaluate(model, rng): ...\nKEY = '%b'\n" % TOKEN


def validate(changes: dict[str, object], *, force: bool) -> list[str]:
    warnings: list[str] = []
    validate_public_files(LocalProject(Path(), replace(ARTEFACTS, **changes), TERMS), Objector(warnings.append, force))
    return warnings


@pytest.mark.parametrize(
    ("changes", "name"),
    [({"evaluator": CODE}, "evaluator.py"), ({"attachments": {"model.py": CODE}}, "model.py")],
)
def test_secret_in_the_owners_source_is_refused_even_with_force(changes: dict[str, object], name: str) -> None:
    with pytest.raises(Invalid, match=f"{name} has a GitHub token in line 2"):
        validate(changes, force=True)


@pytest.mark.parametrize(
    ("changes", "name"),
    [
        ({"data": b"\0" + TOKEN}, "data.safetensors"),
        ({"base": b"\0" + TOKEN}, "base.safetensors"),
        ({"parameters": b"\0" + TOKEN}, "initial.safetensors"),
        ({"attachments": {"adapter_config.json": TOKEN}}, "adapter_config.json"),
        ({"attachments": {"data.zip": build_archive([("notes.txt", 9 * b"ab " + TOKEN)])}}, "notes.txt in data.zip"),
    ],
)
def test_secret_in_data_is_refused_unless_it_is_meant(changes: dict[str, object], name: str) -> None:
    with pytest.raises(Invalid, match=f"{name} has a GitHub token.*`force`"):
        validate(changes, force=False)
    (warning,) = validate(changes, force=True)
    assert name in warning
    assert TOKEN.decode() not in warning
