"""Tests of verifying verdicts on sealed models, which operators' own code has reached."""

from dataclasses import replace
from functools import partial

import pytest

from tests.kit.chain.accounts import open_account, publish
from tests.kit.chain.market import ACCOUNTS, CONTRIBUTOR, ETHER, OPERATOR_KEYS, SALT, Verdict
from tests.kit.dry_runs import UNTRIED
from tests.kit.line_project import LINE_TERMS, build_artefacts, build_model, compute_loss
from tests.kit.scoring.fake_models import ArtefactStore
from zarathustra.core.outcomes import Code, Outcome
from zarathustra.core.project import RewardRule
from zarathustra.core.promotion import Gain
from zarathustra.core.reasons import Reason
from zarathustra.formats.sealed_model import derive_operator_key, hash_key, read_header, seal_model
from zarathustra.operator.assessment import Assessor
from zarathustra.operator.sealed_models import SealedModels
from zarathustra.sdk.audits.receipts import build_receipt, verify_receipt
from zarathustra.sdk.audits.verdicts import CHECKS, check_evidence, collect_evidence
from zarathustra.sdk.submissions.flow import enter
from zarathustra.sdk.submissions.tickets import TicketFolder
from zarathustra.wire.evaluator import EvaluateResult

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

TERMS = replace(LINE_TERMS, reward_rule=RewardRule.CAPPED, reward_rate=10**12, max_reward=ETHER, pool=3 * ETHER)
BASELINE = Verdict(champion_score=-1_000_000, challenger_score=-1_000_000)
ALL_HOLD = dict.fromkeys([*CHECKS, "reward"], "")
ALL_BUT_SCORES = {name: "" for name in ALL_HOLD if name != "scores"}


async def evaluate(request):
    """Score a model by its loss, so that a gain of 0.1 earns 0.1 ETH."""
    if not request.challenger:
        return EvaluateResult(Code.INVALID, Reason.BAD_HEADER, (), ())
    old, new = (round(-1e6 * compute_loss(model)) for model in (request.champion, request.challenger))
    return EvaluateResult(Code.VALID, None, (old,) * 32, (new,) * 32, Gain(new - old, new - old, is_approximate=False))


async def assess(market):
    """Return an operator's verdict on the open task."""
    task, store = await market.open_task(), ArtefactStore(market.artefacts)
    seed = market.deployment.derive_seed(task, await market.tasks.fetch_seed_header(task.seed_block))
    sealed = SealedModels(store, market.tasks, derive_operator_key(OPERATOR_KEYS[0].ecdsa.reveal()))
    found = await Assessor(store, evaluate, sealed=sealed).assess(task, seed, gives_up_on_challenger=False)
    scores = found.scores
    numbers = scores.champion_score, scores.challenger_score, scores.gain_lower_bound
    return Verdict(scores.code, *numbers, report_cid=await market.artefacts.add(found.report))


@pytest.fixture
def client(market, tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    return open_account(market, ACCOUNTS[CONTRIBUTOR])


@pytest.fixture
def collect(client):
    return partial(collect_evidence, client.reader, 1, evaluate=evaluate)


@pytest.mark.parametrize("dispute_blocks", [0, 100])
async def test_wins_verify_whenever_their_keys_came(market, client, collect, dispute_blocks):
    await publish(market, replace(TERMS, dispute_blocks=dispute_blocks), artefacts=build_artefacts(), verdict=BASELINE)
    wins = []
    for loss in (0.75, 0.25):
        wins.append(await market.commit_and_offer(1, build_model(loss), price=ETHER // 4))
        await market.certify(await assess(market))
    for win in wins:
        await client.market.publish_key(1, win.index, win.key)

    first, second = await collect(1), await collect(2)

    assert check_evidence(first) == check_evidence(second) == ALL_HOLD
    assert [(one.cap.ledger.rewards_paid, one.cap.reward) for one in (first, second)] == [
        (0, ETHER // 4),
        (ETHER // 4, ETHER // 2),
    ]
    assert b'"report/3"' in second.report
    assert await verify_receipt(client.reader, build_receipt(second), evaluate=evaluate) == {"receipt": "", **ALL_HOLD}


async def test_win_that_gets_only_the_rest_of_the_pool_verifies(market, collect):
    await publish(
        market, replace(TERMS, max_reward=ETHER // 2, pool=ETHER // 2), artefacts=build_artefacts(), verdict=BASELINE
    )
    for loss in (0.75, 0.25):
        win = await market.commit_and_offer(1, build_model(loss))
        await market.certify(await assess(market))
        await market.contributor_market.publish_key(1, win.index, win.key)

    second = await collect(2)

    assert (second.cap.reward, check_evidence(second)) == (ETHER // 4, ALL_HOLD)


@pytest.mark.parametrize("rule", [RewardRule.CAPPED, RewardRule.LINEAR])
async def test_only_its_contributor_can_check_the_scores_of_a_miss_by_price(market, client, collect, tmp_path, rule):
    await publish(market, replace(TERMS, reward_rule=rule), artefacts=build_artefacts(), verdict=BASELINE)
    tickets = TicketFolder(tmp_path / "tickets")
    entered = await enter(client, tickets, 1, build_model(0.75), **UNTRIED, min_reward="0.26 ETH")
    await market.certify(await assess(market))
    entered.end(tickets, is_final=True)

    public, own = await collect(1, tickets=TicketFolder(tmp_path / "other")), await collect(1, tickets=tickets)

    assert own.outcome is Outcome.NOT_IMPROVED
    assert check_evidence(own) == check_evidence(public) | {"scores": ""}
    assert "scores" not in check_evidence(public)
    assert not any(check_evidence(public).values())
    assert check_evidence(replace(public, sale=replace(public.sale, price=ETHER // 4)))["outcome"]


async def test_undone_win_and_the_task_that_it_voided_verify_without_their_scores(market, collect):
    await publish(market, TERMS, artefacts=build_artefacts(), verdict=BASELINE)
    await market.commit_and_offer(1, build_model(0.75))
    await market.certify(await assess(market))
    await market.shorten_key_wait(1, 1)
    await market.commit_and_offer(1, build_model(0.25))
    verdict = await assess(market)
    await market.owner_market.undo_win(1, 1)
    await market.certify(verdict)

    undone, voided = await collect(1), await collect(2)

    assert (undone.outcome, voided.outcome) == (Outcome.IMPROVED, Outcome.NOT_IMPROVED)
    assert check_evidence(undone) == check_evidence(voided) == ALL_BUT_SCORES


@pytest.mark.parametrize("forged", ["seller", "recipients"])
async def test_win_of_a_file_that_operators_must_refuse_is_false(market, client, collect, forged):
    await publish(market, TERMS, artefacts=build_artefacts(), verdict=BASELINE)
    honest = await market.commit_and_offer(1, build_model(0.75))
    verdict, header = await assess(market), read_header(honest.file)
    await market.certify(Verdict())
    seller = replace(header.seller, project_id=2) if forged == "seller" else header.seller
    keys = header.recipients.keys[: 1 if forged == "recipients" else None]
    file = seal_model(build_model(0.75), honest.key, seller, replace(header.recipients, keys=keys))
    cid, contract = await market.artefacts.add(file), market.contributor_market
    index = await contract.commit(1, market.build_commitment(1, cid), value=TERMS.bond)
    await contract.offer(1, index, cid, SALT, price=0, key_hash=hash_key(honest.key))
    await market.certify(verdict)
    await contract.publish_key(1, index, honest.key)

    assert check_evidence(await collect(index))["scores"].startswith("wrong_verdict")
