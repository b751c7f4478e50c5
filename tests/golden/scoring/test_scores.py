"""Tests that official scores exactly match the golden file."""

import json

import pytest

from tests.golden.make_evaluation import GOLDEN_FILE, build_task
from tests.kit.scoring.engines import score_job
from zarathustra.core.types import Seed
from zarathustra.scoring.jobs import ScoringJob

GOLDEN = json.loads(GOLDEN_FILE.read_text())
CASES = {case["name"]: case for case in GOLDEN["cases"]}


def load_job(case) -> ScoringJob:
    return ScoringJob(
        case["architecture"].encode(),
        case["evaluator"].encode(),
        bytes.fromhex(case["parameters"]),
        case["rounds"],
        Seed(bytes.fromhex(case["seed"])),
        bytes.fromhex(case["data"]),
        bytes.fromhex(case["base"]),
    )


@pytest.mark.parametrize("name", sorted(CASES))
def test_known_model_and_seed_give_the_golden_scores(name: str) -> None:
    assert [*score_job(load_job(CASES[name])).scores] == CASES[name]["scores"]


def test_report_of_known_rounds_has_the_golden_bytes() -> None:
    rebuilt = build_task(CASES["shifted_square"]["scores"], CASES["square"]["scores"])
    assert rebuilt == GOLDEN["task"]
