"""Tests of competitions through the SDK. Only the party at fault may lose money, and no funds may get stuck."""

import asyncio
import shutil
from collections.abc import AsyncIterator
from dataclasses import astuple, replace
from itertools import count
from pathlib import Path

import pytest
import pytest_asyncio

from tests.kit.chain.anvil import mine
from tests.kit.chain.competition import ARTEFACTS, BAD, BEST, ENTRANTS, GOOD, TERMS, Contest, prepare_contest
from tests.kit.chain.hooked_rpc import HookedRpc
from tests.kit.chain.market import ACCOUNTS, OWNER, TestMarket, Verdict
from tests.kit.chain.releases import on_both_contracts, on_old_contracts
from tests.kit.effects import Effects, Killed, MortalRpc, watch_folder
from tests.kit.publishing import publish_project
from tests.kit.scoring.holdout import TEST_SET, TRAINING_FILE
from tests.kit.waiting import within
from zarathustra.chain import abi
from zarathustra.chain.contract_releases import NEWEST, THIRD
from zarathustra.chain.contracts import SendingContract
from zarathustra.chain.holdout import require_holdout
from zarathustra.chain.tokens import TokenContract
from zarathustra.core.competition import Phase, Stage
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.outcomes import Outcome
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ZERO_ADDRESS, Micro
from zarathustra.sdk.accounts.payment_journal import PaymentFolder
from zarathustra.sdk.competitions.entrant.entering import Entrant
from zarathustra.sdk.competitions.entrant.registration import register
from zarathustra.sdk.competitions.host.hosting import open_competition, release_test_set
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.projects.gates import compute_data_digest
from zarathustra.sdk.submissions.flow import enter
from zarathustra.sdk.submissions.progress import fetch_progress
from zarathustra.store.unixfs import compute_cid

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

LARGE_GAIN = 5_000_000
UNREACHABLE = "http://127.0.0.1:1"
# Only the older sequence can enter a claim without revealing it.
unentered_or_entered = pytest.mark.parametrize(
    ("market", "has_entered"), [(NEWEST, False), (THIRD, True)], ids=["unentered", "entered"], indirect=["market"]
)


@pytest_asyncio.fixture
async def prepared(market: TestMarket, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Contest]:
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))
    async with prepare_contest(market, tmp_path) as contest:
        yield contest


@pytest_asyncio.fixture
async def contest(prepared: Contest) -> Contest:
    return await prepared.publish()


async def is_stored(contest: Contest, content: bytes) -> bool:
    try:
        return await contest.market.artefacts.fetch(compute_cid(content), max_bytes=len(content)) == content
    except Retry:
        return False


async def fetch_bonds(contest: Contest) -> int:
    return await contest.reader.market.fetch_balance(require_holdout(contest.market.deployment, 1).address)


async def fetch_reward(contest: Contest, number: int) -> int:
    return await contest.reader.market.fetch_credit(contest.entrant(number).address, ZERO_ADDRESS)


async def claim_best(contest: Contest) -> Micro:
    """Let entrant 0 claim with the best model, and return the gain."""
    await contest.register(0, BEST)
    await contest.release()
    position = await contest.resume(0)
    assert position.stage is Stage.CLAIMED
    return position.claim.gain


async def win(contest: Contest, number: int = 0) -> None:
    assert (await contest.resume(number)).stage is Stage.VERIFYING
    scores = await contest.verify()
    await contest.keep("settle")
    assert (await contest.resume(number)).stage is Stage.WON
    assert await fetch_reward(contest, number) == TERMS.reward_rate * scores.gain_lower_bound > 0


@on_both_contracts
async def test_best_entrant_is_paid_despite_a_false_claim_and_losers_stay_private(contest):
    for number, model in enumerate((BEST, GOOD, BAD)):
        await contest.register(number, model)
        assert (await contest.resume(number)).stage is Stage.REGISTERED
    liar = await contest.register(3, ARTEFACTS.parameters)
    assert (await fetch_bonds(contest), await is_stored(contest, TEST_SET)) == (0, False)

    await contest.release()
    stages = [(await contest.resume(number)).stage for number in range(3)]
    assert stages == [Stage.CLAIMED, Stage.CLAIMED, Stage.NO_GAIN]
    await contest.claim(3, liar, LARGE_GAIN)
    await contest.end_claims()
    assert [(await contest.resume(number)).stage for number in (0, 3)] == [Stage.CLAIMED, Stage.VERIFYING]
    await contest.verify()
    await contest.keep("settle")
    assert (await contest.resume(3)).stage is Stage.FAILED
    assert not await is_stored(contest, BEST)

    await win(contest)
    assert (await contest.resume(1)).stage is Stage.OUTRANKED
    assert [await is_stored(contest, model) for model in (BEST, GOOD, BAD)] == [True, False, False]
    assert await fetch_bonds(contest) == TERMS.bond - TERMS.fee  # the false claim's bond, until it is swept
    assert not [*contest.folder.rglob("*.safetensors")]


async def test_claim_overstated_by_a_millionth_fails_with_an_explanation(contest):
    ticket = await contest.register(1, BEST)
    gain = await claim_best(contest)
    await contest.claim(1, ticket, gain + 1)
    await contest.end_claims()
    await contest.resume(1)
    await contest.verify()
    progress = await fetch_progress(contest.reader, contest.project_id, (await contest.fetch()).index)
    assert (progress.submission.outcome, progress.submission.gain_lower_bound) == (Outcome.NOT_IMPROVED, gain)
    assert "smaller than its author claimed" in progress.explanation
    await contest.keep("settle")
    await win(contest)


async def test_resume_claims_only_the_best_of_several_models(contest):
    tickets = [await contest.register(0, model) for model in (GOOD, BEST, BAD, BEST)]
    assert tickets[1] == tickets[3]
    await contest.release()
    assert (await contest.resume(0)).ticket == tickets[1]
    assert await fetch_bonds(contest) == TERMS.bond


@unentered_or_entered
async def test_next_claim_wins_when_the_better_one_is_never_revealed(contest, has_entered):
    silent = await contest.register(1, GOOD)
    await claim_best(contest)
    await contest.claim(1, silent, LARGE_GAIN)
    await contest.end_claims()
    if has_entered:
        await contest.entrant(1).holdout.enter(contest.project_id)
        for blocks in (11, TERMS.reveal_blocks + 1):
            await mine(contest.market.rpc, blocks)
            await contest.market.owner_market.advance(contest.project_id, 1)
        await contest.keep("settle")
    else:
        await contest.skip()
    assert (await contest.resume(1)).stage is Stage.FAILED
    assert not await is_stored(contest, GOOD)
    await win(contest)


@on_old_contracts
async def test_claim_keeps_its_rank_and_wins_after_its_task_expires_twice(contest):
    await claim_best(contest)
    await contest.end_claims()
    await contest.resume(0)
    for _ in range(2):
        task = await contest.market.open_task()
        await mine(contest.market.rpc, TERMS.max_attempts * TERMS.attempt_blocks)
        await contest.market.center.expire_task(task.task_id)
        await contest.market.owner_market.advance(contest.project_id, 1)
    await contest.keep("settle")
    await win(contest)
    assert await fetch_bonds(contest) == 0


@unentered_or_entered
async def test_model_stays_private_during_a_pause_and_wins_afterwards(contest, has_entered):
    await claim_best(contest)
    await contest.end_claims()
    if has_entered:
        await contest.entrant(0).holdout.enter(contest.project_id)
    guardian = SendingContract(contest.market.owner, contest.market.deployment.get_contract(abi.ADMINISTRATION))
    await guardian.send("pause")
    with pytest.raises(Retry, match="cannot take the entry now"):
        await contest.resume(0)
    assert not await is_stored(contest, BEST)
    (paused_until,) = await guardian.simulate("pausedUntil")
    await contest.warp(paused_until)
    with pytest.raises(Invalid):
        await contest.keep("skip")
    await win(contest)


@on_old_contracts
async def test_closing_after_the_claims_refunds_the_bond_and_keeps_the_model_private(contest):
    await claim_best(contest)
    await contest.market.owner_market.close_project(contest.project_id)
    assert (await contest.resume(0)).stage is Stage.CALLED_OFF
    assert (await fetch_bonds(contest), await is_stored(contest, BEST)) == (0, False)


@on_old_contracts
async def test_unreleased_test_set_cancels_the_competition_and_refunds_the_owner(contest):
    await contest.register(0, BEST)
    await contest.warp((await contest.fetch()).release_from + 40 * 86_400)
    assert (await contest.resume(0)).stage is Stage.REGISTERED
    with pytest.raises(Invalid, match="no copy of the test set"):
        await release_test_set(contest.owner, contest.project_id)
    await contest.market.owner_market.close_project(contest.project_id)
    await contest.market.owner_market.withdraw_escrow(contest.project_id)
    assert (await contest.resume(0)).stage is Stage.CALLED_OFF
    credit = await contest.reader.market.fetch_credit(contest.owner.address, ZERO_ADDRESS)
    assert credit == TERMS.pool + TERMS.budget - TERMS.fee


@on_old_contracts
async def test_resume_pays_no_bond_until_the_test_set_is_available(contest):
    await contest.register(0, BEST)
    await contest.warp((await contest.fetch()).release_from)
    await contest.owner.holdout.release(contest.project_id, compute_data_digest(TEST_SET))
    with pytest.raises(Retry) as raised:
        await contest.resume(0)
    assert (raised.value.reason, await fetch_bonds(contest)) == (Reason.UNAVAILABLE, 0)
    await release_test_set(contest.entrant(1), contest.project_id, TEST_SET)
    assert (await contest.resume(0)).stage is Stage.CLAIMED


@on_old_contracts
async def test_resume_pays_no_bond_if_the_sealed_test_set_is_malformed(prepared):
    garbage, owner = TEST_SET[:-4], prepared.owner
    template = await prepared.reader.market.fetch_project((await prepared.publish()).project_id)
    project_id = await owner.market.create_project(
        template.params, gate=require_holdout(owner.reader.deployment, 1).address
    )
    await prepared.market.certify(Verdict())
    await open_competition(owner, project_id, garbage, (await prepared.add_deadline(TERMS)).deadline)
    contest = replace(prepared, project_id=project_id, test_set=garbage)
    await contest.register(0, BEST)
    await contest.release()
    with pytest.raises(Invalid, match="not what the evaluator declares"):
        await contest.resume(0)
    assert await fetch_bonds(contest) == 0
    await contest.end_claims()
    assert (await contest.fetch()).phase is Phase.NO_WINNER


@on_old_contracts
async def test_resume_does_not_claim_while_the_upload_service_is_unreachable(contest):
    await contest.register(0, BEST)
    await contest.release()
    with pytest.raises(Retry) as raised:
        await replace(contest, upload_url=UNREACHABLE).resume(0)
    assert (raised.value.reason, await fetch_bonds(contest)) == (Reason.DROP_BOX_FAILED, 0)


@on_old_contracts
async def test_entrant_uploads_its_copy_of_a_test_set_lost_after_the_claim(contest):
    await claim_best(contest)
    await contest.end_claims()
    contest.market.artefacts.forget_everything()
    for artefact in filter(None, astuple(ARTEFACTS)):
        await contest.market.artefacts.add(artefact)
    await win(contest)
    assert await is_stored(contest, TEST_SET)


@on_old_contracts
async def test_resume_retries_a_node_failure_and_uploads_after_an_early_reveal(contest):
    await claim_best(contest)
    await contest.end_claims()
    [(_, ticket)] = contest.tickets(0).list_open(contest.market.deployment, contest.entrant(0).address).tickets
    index = await contest.entrant(0).holdout.enter(contest.project_id)
    await contest.entrant(0).market.reveal(contest.project_id, index, ticket.parameters_cid, ticket.salt)
    outages = [Retry(Reason.RPC_UNREACHABLE, "the node restarts")]

    async def fail_once(_calls):
        if outages:
            raise outages.pop()

    flaky = replace(contest, market=replace(contest.market, rpc=HookedRpc(contest.market.rpc, before=fail_once)))
    position = await within(Entrant(flaky.entrant(0), contest.tickets(0), contest.project_id).resume())
    assert (position.stage, await is_stored(contest, BEST)) == (Stage.VERIFYING, True)


async def test_resume_waits_for_its_turn_and_reveals_by_default(contest):
    await contest.register(0, BEST)
    await contest.release()
    claimed = asyncio.Event()

    def tell(news):
        if getattr(news, "stage", None) is Stage.CLAIMED:
            claimed.set()

    running = asyncio.create_task(Entrant(contest.entrant(0), contest.tickets(0), contest.project_id, tell).resume())
    await within(claimed.wait())
    await contest.end_claims()
    assert (await within(running)).stage is Stage.VERIFYING


async def test_token_competition_pays_bond_and_reward_in_the_token(prepared):
    token = await prepared.market.offer_token(prepared.market.owner)
    contest = await prepared.publish(replace(TERMS, token=token.address))
    entrant = contest.entrant(0)
    await TokenContract(contest.market.rpc, contest.market.owner, token.address).transfer(entrant.address, TERMS.bond)
    held = TokenContract(contest.market.rpc, entrant.sender, token.address)
    gain = await claim_best(contest)
    assert await held.fetch_balance(entrant.address) == 0
    await contest.end_claims()
    await contest.resume(0)
    await contest.verify()
    await contest.keep("settle")
    assert (await contest.resume(0)).stage is Stage.WON
    assert await held.fetch_balance(entrant.address) == TERMS.bond
    assert await contest.reader.market.fetch_credit(entrant.address, token.address) == gain * TERMS.reward_rate


async def test_late_registration_or_ordinary_submit_is_rejected_without_a_ticket(contest):
    with pytest.raises(Invalid, match="register the entry"):
        await enter(contest.entrant(0), contest.tickets(0), contest.project_id, BEST)
    await contest.warp((await contest.fetch()).deadline)
    with pytest.raises(Invalid, match="the deadline has passed"):
        await contest.register(0, BEST)
    assert not [*contest.folder.rglob("*.json")]


async def test_unrunnable_competition_is_rejected_before_any_payment(prepared):
    terms, owner = await prepared.add_deadline(TERMS), prepared.owner

    def on_network(**changes) -> Client:
        return replace(owner, reader=replace(owner.reader, network=replace(owner.reader.network, **changes)))

    cases = [
        (on_network(upload_url=""), terms, TEST_SET, "no upload_url"),
        (owner, TERMS, TEST_SET, "needs one"),
        (owner, replace(terms, deadline=1), TEST_SET, "already passed"),
        (owner, replace(terms, deadline=2**39), TEST_SET, "latest one"),
        (owner, replace(terms, tolerance=Micro(2)), TEST_SET, "tolerance"),
        (owner, terms, b"", "not what the evaluator declares"),
        (owner, terms, TRAINING_FILE, "not what the evaluator declares"),
    ]
    for client, chosen, test_set, cause in cases:
        with pytest.raises(Invalid, match=cause):
            await publish_project(client, ARTEFACTS, chosen, test_set=test_set)
    assert await owner.reader.market.fetch_project_ids() == []


def open_mortal(contest: Contest, key, effects: Effects) -> Client:
    """Open a client that raises Killed once `effects` allows no more side effects."""
    return replace(contest, market=replace(contest.market, rpc=MortalRpc(contest.market.rpc, effects))).open_client(key)


async def test_publish_killed_at_any_step_pays_once_and_opens_the_competition(prepared):
    terms, rpc = await prepared.add_deadline(TERMS), prepared.market.rpc
    payments = prepared.folder / "payments"

    async def publish(client: Client) -> None:
        payment = PaymentFolder(payments).open(client.reader.deployment, client.address, "publish")
        await publish_project(client, ARTEFACTS, terms, payment=payment, test_set=TEST_SET)

    for allowed in count():
        shutil.rmtree(payments, ignore_errors=True)
        try:
            await publish(open_mortal(prepared, ACCOUNTS[OWNER], Effects(allowed)))
        except Killed:
            await rpc.call("evm_mine")
            await rpc.call("evm_setAutomine", True)
            await publish(prepared.owner)
        else:
            break
        assert len(await prepared.reader.market.fetch_project_ids()) == allowed + 1
        assert (await prepared.reader.holdout.fetch_competition(allowed + 1)).phase is Phase.REGISTRATION
    assert allowed == 3  # before the payment, while it was pending, and while `open` was pending


@on_both_contracts
async def test_entrant_killed_at_any_step_resumes_and_pays_one_bond(contest):
    """Each step is killed after 0, 1, 2, … side effects, and resumes from the state that the last attempt left."""
    rpc, tickets, kills = contest.market.rpc, contest.tickets(0), 0

    async def persist(work):
        nonlocal kills
        budgets = count()
        while True:
            effects = Effects(next(budgets))
            try:
                with watch_folder(tickets.path, effects):
                    return await work(replace(open_mortal(contest, ENTRANTS[0], effects), writer=None))
            except Killed:
                kills += 1
                await rpc.call("evm_mine")
                await rpc.call("evm_setAutomine", True)

    async def resume(client):
        return (await Entrant(client, tickets, contest.project_id).resume(seconds=0)).stage

    await persist(lambda client: register(client, tickets, contest.project_id, BEST))
    await contest.release()
    assert await persist(resume) is Stage.CLAIMED
    assert ((await contest.fetch()).claims, await fetch_bonds(contest)) == (1, TERMS.bond)
    await contest.end_claims()
    assert await persist(resume) is Stage.VERIFYING
    await contest.verify()
    await contest.keep("settle")
    assert (await contest.resume(0)).stage is Stage.WON
    assert kills >= 6


async def test_concurrent_resumes_pay_one_bond(contest):
    await contest.register(0, BEST)
    await contest.release()
    positions = await asyncio.gather(contest.resume(0), contest.resume(0))
    assert [one.stage for one in positions] == [Stage.CLAIMED] * 2
    assert await fetch_bonds(contest) == TERMS.bond
