"""Tests that saved projects with public test rows still pass the checks, are scored, and train."""

import runpy
from math import log2
from pathlib import Path

import pytest

from tests.kit.public_rows import extract_public_rows_project
from tests.kit.scoring.artefacts import SEED
from tests.kit.scoring.engines import score_job
from zarathustra.core.promotion import compute_gain, mean_score
from zarathustra.core.types import Ppm
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.sdk.evaluation.memorization import measure_memorization, validate_memorization
from zarathustra.sdk.publishing.folders import load_project
from zarathustra.sdk.publishing.owner import check_artefacts


def test_table_project_is_publishable_and_its_script_trains_a_better_model(tmp_path: Path) -> None:
    folder = extract_public_rows_project(tmp_path, "table")
    artefacts = load_project(folder).artefacts
    check_artefacts(artefacts, rounds=32)
    recall = measure_memorization(artefacts, rounds=32)
    assert recall
    validate_memorization(recall)
    script = folder / "train.py"
    script.write_text(script.read_text().replace("SECONDS = 30", "SECONDS = 2"))
    runpy.run_path(str(script))
    champion, challenger = (
        score_job(ScoringJob(artefacts.architecture, artefacts.evaluator, weights, 32, SEED, artefacts.data))
        for weights in (artefacts.parameters, (folder / "model.safetensors").read_bytes())
    )
    assert mean_score(champion.scores) == pytest.approx(-1_000_000, rel=0.1)  # the baseline predicts the mean
    assert compute_gain(champion, challenger, k=0, alpha_ppm=Ppm(10_000)).lower_bound > 0


def test_text_project_is_publishable_and_scored_in_bits_per_byte(tmp_path: Path) -> None:
    artefacts = load_project(extract_public_rows_project(tmp_path, "text")).artefacts
    check_artefacts(artefacts, rounds=16)
    run = score_job(
        ScoringJob(artefacts.architecture, artefacts.evaluator, artefacts.parameters, 16, SEED, artefacts.data)
    )
    assert mean_score(run.scores) == pytest.approx(-log2(256) * 1_000_000, rel=0.2)  # random weights guess any byte
