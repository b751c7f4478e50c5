"""Tests that the `digits` example's scripts run as its README says, and that training improves the model."""

import shutil
from pathlib import Path

import pytest

from examples.digits.train import train
from examples.digits.write_data import build_data
from tests.kit.paths import ROOT
from tests.kit.scoring.artefacts import SEED
from tests.kit.scoring.engines import score_job
from zarathustra.core.promotion import MIN_ROUNDS, compute_gain
from zarathustra.core.types import Ppm
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.sdk.projects.folder import DATA, load_artefacts
from zarathustra.sdk.publishing.owner import check_artefacts

FOLDER = ROOT / "examples" / "digits"


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A copy of the example's folder plus its data set, which is not stored in the repository."""
    copy = tmp_path_factory.mktemp("project") / "digits"
    shutil.copytree(FOLDER, copy)
    (copy / DATA).write_bytes(build_data())
    return copy


def test_digits_files_are_consistent_and_the_data_set_matches_its_cid(folder: Path) -> None:
    check_artefacts(load_artefacts(folder), rounds=128)


def test_briefly_trained_digits_model_is_scored_as_an_improvement(folder: Path) -> None:
    artefacts = load_artefacts(folder)
    trained, _ = train(folder, steps=80)
    champion, challenger = (
        score_job(ScoringJob(artefacts.architecture, artefacts.evaluator, parameters, MIN_ROUNDS, SEED, artefacts.data))
        for parameters in (artefacts.parameters, trained)
    )
    assert compute_gain(champion, challenger, k=0, alpha_ppm=Ppm(10_000)).lower_bound > 50_000
