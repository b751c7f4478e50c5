"""Tests the entrant's client against competitions that an owner opened by hand, and that `publish` would refuse."""

from collections.abc import AsyncIterator
from dataclasses import replace
from typing import Any

import pytest
import pytest_asyncio
from safetensors.numpy import save

from tests.kit.chain.competition import ARTEFACTS, BEST, PRIZE_ARTEFACTS, PRIZE_TERMS, Contest, prepare_contest
from tests.kit.chain.market import TestMarket, Verdict
from tests.kit.scoring.engines import score_job
from tests.kit.scoring.holdout import TEST_SET, TRAINING_ROWS, build_rows, holdout_request
from zarathustra.chain.holdout import require_holdout
from zarathustra.core.competition import Stage
from zarathustra.core.outcomes import Code
from zarathustra.core.promotion import ModelRun
from zarathustra.core.types import Wei
from zarathustra.formats.report import compute_scores
from zarathustra.scoring.evaluation import evaluate
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.sdk.competitions.entrant.registration import register
from zarathustra.sdk.competitions.host.hosting import open_competition
from zarathustra.sdk.submissions.retrying import Notice

pytest_plugins = ["tests.kit.chain.anvil_fixture"]


@pytest_asyncio.fixture
async def template(market: TestMarket, tmp_path, monkeypatch) -> AsyncIterator[Contest]:
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))
    async with prepare_contest(market, tmp_path) as contest:
        yield await replace(contest, artefacts=PRIZE_ARTEFACTS).publish(PRIZE_TERMS)


async def open_by_hand(
    template: Contest, *, test_set: bytes = TEST_SET, guaranteed: Wei = PRIZE_TERMS.guaranteed, **changes: Any
) -> Contest:
    """Open a copy of a competition with other terms, past all the checks of the owner's client."""
    owner, params = template.owner, (await template.reader.market.fetch_project(template.project_id)).params
    holdout = require_holdout(template.market.deployment, template.project_id).address
    project_id = await owner.market.create_project(replace(params, **changes), gate=holdout)
    await template.market.certify(Verdict())
    await open_competition(owner, project_id, test_set, (await template.fetch()).deadline, guaranteed=guaranteed)
    return replace(template, project_id=project_id, test_set=test_set)


async def certify_as_operators(contest: Contest, model: bytes) -> None:
    """Post the result that the evaluator service computes for a model, and settle it."""

    async def score(job: ScoringJob) -> ModelRun:
        return score_job(job)

    files = contest.artefacts
    request = holdout_request(
        evaluator=files.evaluator, data=contest.test_set, champion=files.parameters, challenger=model, k=0
    )
    scores = compute_scores(await evaluate(score, request, ""))
    assert scores.code is Code.VALID
    numbers = scores.champion_score, scores.challenger_score, scores.gain_lower_bound
    await contest.market.certify(Verdict(scores.code, *numbers))
    await contest.keep("settle")


async def test_entrant_wins_on_an_undeclared_test_set_that_operators_accept(template):
    """Operators take any file with the training file's row count. If nobody claimed, the owner would keep the prize."""
    contest = await open_by_hand(template, test_set=save(build_rows(TRAINING_ROWS, seed=3)))
    await contest.register(0, BEST)
    await contest.release(passes_check=False)
    await certify_as_operators(contest, contest.artefacts.parameters)
    assert (await contest.resume(0)).stage is Stage.CLAIMED
    await contest.end_claims()
    await contest.resume(0)
    await certify_as_operators(contest, BEST)
    assert (await contest.resume(0)).stage is Stage.WON


@pytest.mark.parametrize(
    ("changes", "warning"),
    [
        ({"guaranteed": 1, "reward_rate": 1}, "The guaranteed part of the prize is smaller than the bond"),
        ({"guaranteed": 0, "bond": 2 * PRIZE_TERMS.max_reward}, "The bond is larger than the whole prize"),
        ({"evaluator_cid": ARTEFACTS.evaluator}, "only for a statistically proven gain"),
    ],
    ids=["token guarantee", "large bond", "margin"],
)
async def test_terms_that_hollow_out_the_guarantee_are_announced_at_registration(template, changes, warning):
    if "evaluator_cid" in changes:
        changes = {"evaluator_cid": await template.market.artefacts.add(changes["evaluator_cid"])}
    contest, notices = await open_by_hand(template, **changes), list[Notice]()
    await register(contest.entrant(0), contest.tickets(0), contest.project_id, BEST, notify=notices.append)
    assert any(warning in notice.text for notice in notices)
