"""Tests that a local trial maps scores to the same outcome as the contract."""

from dataclasses import replace

import numpy as np
import pytest

from tests.kit.chain.projects import build_params
from tests.kit.scoring.artefacts import square_request
from zarathustra.core.errors import Invalid
from zarathustra.core.outcomes import Code, Outcome
from zarathustra.core.project import Project, ProjectStatus
from zarathustra.core.promotion import ModelRun, Scores
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ZERO_ADDRESS, BlockNumber, Micro, SubmissionIndex, Wei
from zarathustra.formats.report import compute_scores
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.sdk.evaluation.dry_runs import (
    MAX_DRAWINGS,
    build_trial,
    check_rare_failures,
    count_earlier_tasks,
    repeat_evaluation,
)

MIN_GAIN, WORSE_TOLERANCE = Micro(1_000), Micro(500)
PROJECT = Project(
    status=ProjectStatus.OPEN,
    owner=ZERO_ADDRESS,
    created_at=BlockNumber(1),
    pool_free=Wei(1),
    budget_free=Wei(1),
    submission_count=9,
    head=SubmissionIndex(7),
    evaluated=4,
    champion_index=SubmissionIndex(0),
    champion_score=Micro(0),
    open_until=BlockNumber(100),
    params=replace(build_params(), min_gain=MIN_GAIN, worse_tolerance=WORSE_TOLERANCE),
)


@pytest.mark.parametrize(
    "challenger, lower_bound, outcome",
    [
        (2_000, 1_000, Outcome.IMPROVED),
        (2_000, 999, Outcome.NOT_IMPROVED),
        (-1_000, -1_500, Outcome.NOT_IMPROVED),  # the upper bound is −500
        (-1_000, -1_499, Outcome.WORSE),
    ],
)
def test_boundary_scores_get_the_same_outcome_as_in_the_contract(
    challenger: int, lower_bound: int, outcome: Outcome
) -> None:
    scores = Scores(Code.VALID, Micro(0), Micro(challenger), Micro(lower_bound))
    trial = build_trial(scores, None, PROJECT)
    assert (trial.outcome, trial.is_promoted) == (outcome, outcome is Outcome.IMPROVED)


def test_trial_without_scores_reports_the_reason() -> None:
    trial = build_trial(Scores(Code.INVALID, Micro(0), Micro(0), Micro(0)), Reason.NOT_FINITE, PROJECT)
    assert (trial.outcome, trial.reason) == (Outcome.INVALID, Reason.NOT_FINITE)


def build_run(score: int) -> ModelRun:
    """Return a run in which every round has the given score. A loss of 1 corresponds to a score of −1."""
    return ModelRun((Micro(score),) * 16, np.full(16 * 256, -score * 1_000))


@pytest.mark.parametrize(("score", "chance"), [(-500_000, 1.0), (-1_000_000, 0.0), (-1_500_000, 0.0)])
async def test_promotion_chance_follows_from_a_known_score(score: int, chance: float) -> None:
    async def run(job: ScoringJob) -> ModelRun:
        return build_run(score if job.parameters == b"challenger" else -1_000_000)

    request = square_request(champion=b"champion", challenger=b"challenger")
    result, pairs = await repeat_evaluation(run, request, "engine")
    trial = build_trial(compute_scores(result), result.reason, PROJECT, pairs)
    assert (trial.promotion_chance, trial.drawings) == (chance, MAX_DRAWINGS)
    assert trial.is_promoted is (chance == 1.0)


async def test_scoring_failure_on_one_seed_becomes_the_trial_result() -> None:
    seeds = set[bytes]()

    async def run(job: ScoringJob) -> ModelRun:
        seeds.add(job.seed)
        if len(seeds) == 3 and job.parameters == b"challenger":
            raise Invalid(Reason.UNSTABLE, "rounding decides the score")
        return build_run(-1_000_000)

    result, pairs = await repeat_evaluation(
        run, square_request(champion=b"champion", challenger=b"challenger"), "engine"
    )
    assert (result.code, result.reason, pairs) == (Code.INVALID, Reason.UNSTABLE, [])


def test_pending_submissions_count_as_earlier_tasks() -> None:
    assert count_earlier_tasks(PROJECT) == 6


def test_model_with_rare_failures_is_told_so():
    champion, better, slightly_worse, failed = [-5_000_000] * 32, -4_000_000, -5_100_000, -12_000_000

    assert "in 31 of 32 rounds" in check_rare_failures(champion, [better] * 31 + [failed])[0]
    assert check_rare_failures(champion * 100, [better] * 3199 + [failed]), "even if it is still better on average"
    assert check_rare_failures(champion, [better] * 31 + [slightly_worse]) == []
    assert check_rare_failures(champion, [better, failed] * 16) == []
