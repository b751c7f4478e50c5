"""Tests that the loss digest in evaluation proofs exists for every metric and ignores how work is split."""

import platform
from dataclasses import replace

import numpy as np
import pytest

from tests.kit.scoring.artefacts import SEED, SQUARE, evaluator, square_parameters, square_request
from tests.kit.scoring.holdout import holdout_evaluator, holdout_request
from zarathustra.core.promotion import ModelRun
from zarathustra.core.types import TaskId
from zarathustra.formats.architecture import parse_architecture
from zarathustra.formats.parameters import parse_model
from zarathustra.formats.report import conclude
from zarathustra.formats.work import prepare_evaluator
from zarathustra.scoring.evaluation import evaluate
from zarathustra.scoring.jobs import ScoringJob, encode_run, parse_run, parse_slices
from zarathustra.scoring.provenance import compute_checksum, describe_platform
from zarathustra.scoring.rounds import LoadedModel
from zarathustra.wire.evaluator import EvaluateRequest

AUROC = evaluator(metric="auroc", target="x > 1")


def load(job: ScoringJob) -> LoadedModel:
    architecture = parse_architecture(job.architecture)
    prepared = prepare_evaluator(architecture, job.evaluator, job.data, job.rounds)
    return LoadedModel(
        architecture, prepared, parse_model(architecture, b"", job.parameters), seed=SEED, rounds=job.rounds
    )


async def score(job: ScoringJob) -> ModelRun:
    return parse_run(encode_run(load(job).score(range(job.rounds))))


@pytest.mark.parametrize(
    ("asked", "expected"),
    [
        (square_request(), "862b6a85e8a6f7ef"),
        (square_request(evaluator=AUROC), "95e6ef413d100fc8"),
        (holdout_request(), "f63081ec83877965"),
        (holdout_request(evaluator=holdout_evaluator("auroc")), "0bad56435c64949a"),
    ],
    ids=["losses", "no losses", "hidden test set", "hidden test set without losses"],
)
async def test_losses_digest_is_stable_model_specific_and_unpublished(asked: EvaluateRequest, expected: str) -> None:
    result = await evaluate(score, asked, "")
    other = await evaluate(score, replace(asked, challenger=square_parameters(noise=1e-3)), "")
    assert result.losses_digest.hex()[:16] == expected  # all releases must agree on it
    assert other.losses_digest != result.losses_digest
    assert expected.encode() not in conclude(result, task_id=TaskId(bytes(32)), input_hash=bytes(32)).report


def test_checksum_does_not_depend_on_how_workers_split_the_rounds() -> None:
    model = load(ScoringJob(SQUARE, AUROC, square_parameters(), 16, SEED))
    slices = [encode_run(model.score(rounds)) for rounds in (range(5), range(5, 16))]
    assert parse_slices(slices, 16).checksum == model.score(range(16)).checksum != 0


def test_checksum_ignores_the_sign_of_zero_and_nan() -> None:
    assert compute_checksum(np.array([0.0, np.nan])) == compute_checksum(np.array([-0.0, -np.nan], np.float32))


def test_platform_description_names_the_machine_and_numpy() -> None:
    assert all(word in describe_platform() for word in (platform.machine(), f"numpy {np.__version__}"))
