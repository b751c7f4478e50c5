"""Tests that rerunning `project publish` finds the payment journal of an interrupted run."""

import json
from dataclasses import replace
from pathlib import Path

import pytest

from tests.kit.chain.deployment import DEPLOYMENT
from zarathustra.core.types import Address, Wei
from zarathustra.sdk.projects.definition import Artefacts, Terms
from zarathustra.sdk.publishing.folders import LocalProject, open_project_payment

ARTEFACTS = Artefacts(b"architecture", b"parameters", b"evaluator", b"metadata", b"data")
PROJECT = LocalProject(Path("/home/ada/houses"), ARTEFACTS, Terms(Wei(6), Wei(5), Wei(4), Wei(3), Wei(1)))
# The file that `project publish` of release 0.2.0 opens for this project.
JOURNAL = "31337-dc386479e8d2437bba2da6cd9e5b567da01d8914991b34a3403b94dea9e2806d.json"


@pytest.mark.parametrize(("deadline", "is_begun"), [(0, True), (1_800_000_000, False)])
def test_payment_started_by_release_0_2_0_is_found_only_for_the_same_project(
    deadline: int, is_begun: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    journal = tmp_path / "zarathustra" / "payments" / JOURNAL
    journal.parent.mkdir(parents=True)
    journal.write_text(json.dumps({"format": "payment/1", "nonce": 7, "hashes": ["ab" * 32], "is_done": False}))
    deployment = replace(DEPLOYMENT, model_submission=Address(b"\x03" * 20))
    project = replace(PROJECT, terms=replace(PROJECT.terms, deadline=deadline))
    assert open_project_payment(deployment, Address(b"\x07" * 20), project).is_begun is is_begun
