"""Tests of verifying verdicts on a hidden test set, from the chain and from a receipt."""

import json
from collections.abc import AsyncIterator
from dataclasses import replace
from pathlib import Path

import pytest
import pytest_asyncio
from safetensors.numpy import save

from tests.kit.chain.competition import ARTEFACTS, BEST, PRIZE_ARTEFACTS, PRIZE_TERMS, TERMS, Contest, prepare_contest
from tests.kit.chain.market import TestMarket, Verdict
from tests.kit.chain.releases import on_old_contracts
from tests.kit.scoring.fake_models import ArtefactStore
from tests.kit.scoring.holdout import TEST_SET, build_rows, holdout_evaluator
from tests.kit.simnet.evaluator import evaluate
from zarathustra.core.errors import Invalid
from zarathustra.core.outcomes import Outcome
from zarathustra.core.promotion import Scores
from zarathustra.core.types import SubmissionIndex, Wei
from zarathustra.formats.receipt import encode_document
from zarathustra.operator.assessment import Assessor
from zarathustra.sdk.audits.disputes import fetch_disputable
from zarathustra.sdk.audits.receipts import build_receipt, verify_receipt
from zarathustra.sdk.audits.verdicts import CHECKS, check_evidence, collect_evidence
from zarathustra.sdk.evaluation.holdout import score_test_set

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

ROWS = 30_000  # more than one IPFS block, unlike the training file: the two CIDs have different codecs
LARGE_TEST_SET = save(build_rows(ROWS, seed=2))
LARGE = replace(ARTEFACTS, evaluator=holdout_evaluator(holdout={"rows": ROWS, "codec": "dag-pb"}))
ALL_HOLD = dict.fromkeys([*CHECKS, "claim", "reward"], "")


@pytest_asyncio.fixture
async def prepared(market: TestMarket, tmp_path: Path) -> AsyncIterator[Contest]:
    async with prepare_contest(market, tmp_path) as contest:
        yield replace(contest, artefacts=LARGE, test_set=LARGE_TEST_SET)


async def settle_claim(contest: Contest, *, overclaim: int) -> SubmissionIndex:
    """Claim the true lower bound plus `overclaim`, enter and reveal the model, and post an honest evaluation."""
    market, client = contest.market, contest.entrant(0)
    ticket = await contest.register(0, BEST)
    await contest.release()
    [scores] = await score_test_set(contest.artefacts, contest.test_set, [BEST])
    await contest.claim(0, ticket, scores.gain_lower_bound + overclaim)
    await contest.end_claims()
    await market.artefacts.add(BEST)
    if (await contest.fetch()).has_check:
        index = await client.holdout.enter_and_reveal(contest.project_id, ticket.parameters_cid, ticket.salt)
    else:
        index = await client.holdout.enter(contest.project_id)
        await client.market.reveal(contest.project_id, index, ticket.parameters_cid, ticket.salt)
    assert await certify_honestly(market) == scores
    return index


async def certify_honestly(market: TestMarket) -> Scores:
    """Evaluate the open task as an operator does, and post the verdict with its report."""
    task = await market.open_task()
    seed = market.deployment.derive_seed(task, await market.tasks.fetch_seed_header(task.seed_block))
    found = await Assessor(ArtefactStore(market.artefacts), evaluate).assess(task, seed, gives_up_on_challenger=False)
    scores = found.scores
    numbers = scores.champion_score, scores.challenger_score, scores.gain_lower_bound
    await market.certify(Verdict(scores.code, *numbers, report_cid=await market.artefacts.add(found.report)))
    return scores


async def test_check_of_the_test_set_verifies_and_cannot_be_disputed(prepared: Contest) -> None:
    contest = await replace(prepared, artefacts=PRIZE_ARTEFACTS, test_set=TEST_SET).publish(PRIZE_TERMS)
    await contest.register(0, BEST)
    await contest.release(passes_check=False)
    await certify_honestly(contest.market)
    evidence = await collect_evidence(contest.reader, contest.project_id, 1, evaluate=evaluate)
    problems = await verify_receipt(contest.reader, build_receipt(evidence), evaluate=evaluate)
    assert problems == dict.fromkeys(["receipt", *CHECKS, "test set"], "")
    assert check_evidence(replace(evidence, checked=replace(evidence.checked, seal=b"\x01" * 32)))["test set"]
    with pytest.raises(Invalid, match="promoted no entry"):
        await fetch_disputable(contest.reader, contest.project_id, 1)


async def test_receipt_of_a_guaranteed_prize_states_the_guarantee_plus_the_plain_gain(prepared: Contest) -> None:
    contest = await replace(prepared, artefacts=PRIZE_ARTEFACTS, test_set=TEST_SET).publish(PRIZE_TERMS)
    index = await settle_claim(contest, overclaim=0)
    evidence = await collect_evidence(contest.reader, contest.project_id, index, evaluate=evaluate)
    gain = evidence.ours.challenger_score - evidence.ours.champion_score
    reward = PRIZE_TERMS.guaranteed + PRIZE_TERMS.reward_rate * gain
    assert (check_evidence(evidence), json.loads(build_receipt(evidence))["claim"]["reward"]) == (ALL_HOLD, str(reward))


@on_old_contracts
@pytest.mark.parametrize("dispute_blocks", [0, 10], ids=["paid", "withheld"])
async def test_true_claim_verifies_and_its_receipt_states_the_reward(prepared: Contest, dispute_blocks: int) -> None:
    contest = await prepared.publish(replace(TERMS, dispute_blocks=dispute_blocks))
    index = await settle_claim(contest, overclaim=0)
    evidence = await collect_evidence(contest.reader, contest.project_id, index, evaluate=evaluate)
    assert (evidence.outcome, check_evidence(evidence)) == (Outcome.IMPROVED, ALL_HOLD)

    receipt = build_receipt(evidence)
    document = json.loads(receipt)
    assert document["claim"]["reward"] == str(TERMS.reward_rate * evidence.ours.gain_lower_bound)
    assert await verify_receipt(contest.reader, receipt, evaluate=evaluate) == {"receipt": "", **ALL_HOLD}
    document["claim"]["reward"] += "0"
    problems = await verify_receipt(contest.reader, encode_document(document), evaluate=evaluate)
    assert problems["receipt"].endswith("claim.reward")


async def test_claim_one_millionth_too_high_verifies_as_not_improved(prepared: Contest) -> None:
    contest = await prepared.publish()
    index = await settle_claim(contest, overclaim=1)
    evidence = await collect_evidence(contest.reader, contest.project_id, index, evaluate=evaluate)
    assert (evidence.outcome, check_evidence(evidence)) == (Outcome.NOT_IMPROVED, ALL_HOLD)
    assert evidence.ours.gain_lower_bound > evidence.min_gain

    claimed = evidence.claimed
    assert claimed is not None
    competition = claimed.competition
    for name, wrong in (
        ("reward", replace(claimed, reward=Wei(1))),
        ("claim", replace(claimed, competition=replace(competition, seal=b"\x01" * 32))),
        ("claim", replace(claimed, claim=replace(claimed.claim, registered_at=competition.deadline))),
        ("outcome", replace(claimed, claim=replace(claimed.claim, gain=evidence.ours.gain_lower_bound))),
    ):
        assert [one for one, problem in check_evidence(replace(evidence, claimed=wrong)).items() if problem] == [name]
