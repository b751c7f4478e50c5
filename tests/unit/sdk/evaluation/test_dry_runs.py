"""Tests that a local trial maps scores to the same outcome as the contract."""

from dataclasses import replace

import numpy as np
import pytest

from tests.kit.chain.projects import build_params
from tests.kit.goals import REWARDS, write_evaluator
from tests.kit.scoring.artefacts import square_request
from zarathustra.core.errors import Invalid
from zarathustra.core.outcomes import Code, Outcome
from zarathustra.core.project import Project, ProjectStatus, RewardRule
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
    result, pairs = await repeat_evaluation(run, request, "engine", PROJECT)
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
        run, square_request(champion=b"champion", challenger=b"challenger"), "engine", PROJECT
    )
    assert (result.code, result.reason, pairs) == (Code.INVALID, Reason.UNSTABLE, [])


WITH_GOAL = replace(PROJECT, params=build_params(**REWARDS, rounds=16))
GOAL_EVALUATOR = write_evaluator()
CHAMPION, FAR_AHEAD, FAILED = -5_000_000, -4_000_000, -12_000_000


async def repeat_with_scores(by_seed, project=WITH_GOAL, evaluator=GOAL_EVALUATOR):
    """Dry-run a model that has these scores on the seeds, or raises. Also return how often the champion was scored."""
    seeds, champion_seeds = [], []

    async def run(job: ScoringJob) -> ModelRun:
        if job.seed not in seeds:
            seeds.append(job.seed)
        if job.parameters == b"champion":
            champion_seeds.append(job.seed)
            return build_run(CHAMPION)
        if isinstance(score := by_seed[seeds.index(job.seed)], Invalid):
            raise score
        return build_run(score)

    request = square_request(champion=b"champion", challenger=b"challenger", evaluator=evaluator)
    return *await repeat_evaluation(run, request, "engine", project), len(champion_seeds)


@pytest.mark.parametrize(
    "by_seed, champion_runs",
    [
        ([FAR_AHEAD] * 8, 1),
        ([FAR_AHEAD] * 7 + [FAILED], 2),
        ([FAR_AHEAD] * 5 + [FAILED, FAR_AHEAD, FAR_AHEAD], 4),
        ([CHAMPION + REWARDS["min_gain"]] * 8, 8),
    ],
)
async def test_champion_is_scored_again_unless_the_challenger_is_far_ahead(by_seed, champion_runs) -> None:
    result, pairs, scored = await repeat_with_scores(by_seed)
    assert [challenger.scores[0] for _, challenger in pairs] == by_seed
    assert (compute_scores(result).challenger_score, scored) == (by_seed[-1], champion_runs)


async def test_model_that_is_far_ahead_is_invalid_if_it_fails_on_the_last_seed() -> None:
    result, pairs, _ = await repeat_with_scores([FAR_AHEAD] * 7 + [Invalid(Reason.NOT_FINITE, "an output is NaN")])
    assert (result.code, result.reason, pairs) == (Code.INVALID, Reason.NOT_FINITE, [])


@pytest.mark.parametrize(("paid", "champion_runs"), [(10**15, 1), (2 * 10**17, 8)])
async def test_every_seed_scores_both_models_if_the_cap_could_lower_the_reward(paid, champion_runs) -> None:
    params = replace(WITH_GOAL.params, reward_rule=RewardRule.CAPPED)
    project = replace(WITH_GOAL, params=params, baseline_score=CHAMPION, rewards_paid=paid)
    *_, scored = await repeat_with_scores([FAR_AHEAD] * 8, project)
    assert scored == champion_runs


async def test_every_seed_scores_both_models_without_a_goal() -> None:
    *_, scored = await repeat_with_scores([FAR_AHEAD] * 8, PROJECT, square_request().evaluator)
    assert scored == MAX_DRAWINGS


def test_pending_submissions_count_as_earlier_tasks() -> None:
    assert count_earlier_tasks(PROJECT) == 6


def test_model_with_rare_failures_is_told_so():
    champion, better, slightly_worse, failed = [-5_000_000] * 32, -4_000_000, -5_100_000, -12_000_000

    assert "in 31 of 32 rounds" in check_rare_failures(champion, [better] * 31 + [failed])[0].message
    assert check_rare_failures(champion * 100, [better] * 3199 + [failed]), "even if it is still better on average"
    assert check_rare_failures(champion, [better] * 31 + [slightly_worse]) == []
    assert check_rare_failures(champion, [better, failed] * 16) == []
