"""Tests that a model is only uploaded while it has an evaluation task, or while revealing it would open one."""

import asyncio
from dataclasses import dataclass, field, replace

import pytest

from devnet.example import load_artefacts
from tests.kit.chain.accounts import TERMS, open_account, publish
from tests.kit.chain.anvil import mine, until_mined
from tests.kit.chain.hooked_rpc import HookedRpc
from tests.kit.chain.market import (
    ACCOUNTS,
    CONTRIBUTOR,
    IMPROVED,
    OPERATOR_KEYS,
    OWNER,
    WORSE,
    TestMarket,
    Verdict,
    deploy_first_release,
    open_market,
)
from tests.kit.chain.releases import on_unsealed_contracts
from tests.kit.waiting import until, within
from zarathustra.chain import abi
from zarathustra.chain.contracts import SendingContract
from zarathustra.chain.nodes.rpc import HttpRpc
from zarathustra.core.outcomes import Code, Outcome
from zarathustra.core.project import SubmissionStatus
from zarathustra.core.turn import Action, choose_action
from zarathustra.core.types import Cid, SubmissionIndex
from zarathustra.drafting.baselines.networks import build_random_parameters
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.submissions.contributor import commit, create_ticket, reveal, show
from zarathustra.sdk.submissions.signed_reveals import send_reveal, sign_reveal
from zarathustra.sdk.submissions.tickets import Ticket
from zarathustra.sdk.submissions.turns import fetch_turn
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.store.unixfs import compute_cid

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

MODEL = build_random_parameters(load_artefacts().architecture, seed=7)
CID = compute_cid(MODEL)
ONE_REWARD = replace(TERMS, pool=TERMS.max_reward)
VERDICTS = {
    Outcome.IMPROVED: IMPROVED,
    Outcome.NOT_IMPROVED: Verdict(),
    Outcome.WORSE: WORSE,
    Outcome.INVALID: Verdict(Code.INVALID, 0, 0),
    Outcome.UNAVAILABLE: Verdict(Code.UNAVAILABLE, 0, 0),
    Outcome.EVALUATOR_FAILED: Verdict(Code.EVALUATOR_FAILED, 0, 0),
}


@dataclass
class Outside:
    """A fake IPFS node and pinning service that records its calls."""

    told: list[str] = field(default_factory=list)

    async def add(self, _content: bytes) -> Cid:
        self.told.append("add")
        return CID

    async def pin(self, _cid: Cid) -> None:
        self.told.append("pin")


@dataclass
class Scene:
    """A committed model queued behind a rival that is being evaluated, in a project that can pay one reward."""

    market: TestMarket
    ticket: Ticket
    index: SubmissionIndex
    outside: Outside = field(default_factory=Outside)

    @classmethod
    async def open(cls, market: TestMarket) -> Scene:
        project_id, client = await publish(market, ONE_REWARD), open_account(market, ACCOUNTS[CONTRIBUTOR])
        rival, ticket = [await create_ticket(client, project_id, cid) for cid in (compute_cid(b"rival"), CID)]
        await reveal(client, rival, await commit(client, rival))
        return cls(market, ticket, await commit(client, ticket))

    def open_client(self, key: EcdsaSecretKey = ACCOUNTS[CONTRIBUTOR]) -> Client:
        return replace(open_account(self.market, key), writer=self.outside, pinning=self.outside)

    async def show(self) -> None:
        await within(show(self.open_client(), self.ticket, self.index, MODEL))

    async def send_signed(self) -> None:
        signed = sign_reveal(ACCOUNTS[CONTRIBUTOR], self.ticket, self.index, MODEL)
        await within(send_reveal(self.open_client(ACCOUNTS[OWNER]), signed))

    async def reveal_cid(self) -> None:
        await self.open_client().market.reveal(self.ticket.project_id, self.index, CID, self.ticket.salt)

    async def advance(self, blocks: int = 0) -> None:
        await mine(self.market.rpc, blocks)
        await self.open_client().market.advance(self.ticket.project_id, 1)

    async def expire(self) -> None:
        task = await self.market.open_task()
        await mine(self.market.rpc, TERMS.max_attempts * TERMS.attempt_blocks)
        await self.market.center.expire_task(task.task_id)

    async def fetch_action(self) -> Action:
        return choose_action(await fetch_turn(self.open_client().reader, self.ticket, self.index))

    async def end(self, outcome: Outcome) -> None:
        """Drive the submission to the given outcome, without uploading the model."""
        await self.market.certify(IMPROVED if outcome is Outcome.CANCELLED else Verdict())
        if outcome is Outcome.CANCELLED:
            await self.advance()
        elif outcome is Outcome.UNREVEALED:
            await self.advance(11)
            await self.advance(TERMS.reveal_blocks + 1)
        elif outcome is Outcome.EXPIRED:
            await self.reveal_cid()
            await self.expire()
            assert await self.fetch_action() is Action.WAIT  # REVEALED, between two tasks
            await self.advance()
            await self.expire()
        else:
            await self.reveal_cid()
            await self.market.certify(VERDICTS[outcome])


async def test_model_of_a_finalized_submission_stays_private(market: TestMarket) -> None:
    scene = await Scene.open(market)
    for outcome in list(Outcome)[1:]:
        start = await market.rpc.call("evm_snapshot")
        fresh = replace(scene, market=open_market(HookedRpc(market.rpc), market.record))  # no cached nonce or block
        await fresh.end(outcome)
        assert (await market.reader.fetch_submission(scene.ticket.project_id, scene.index)).outcome is outcome
        await fresh.show()
        await fresh.send_signed()
        assert not scene.outside.told, outcome
        await market.rpc.call("evm_revert", start)


@pytest.mark.parametrize("send", [Scene.show, Scene.send_signed])
async def test_model_is_uploaded_and_pinned_on_its_turn_or_once_it_has_a_task(market: TestMarket, send) -> None:
    scene = await Scene.open(market)
    assert await scene.fetch_action() is Action.WAIT
    await market.certify(Verdict())
    await send(scene)
    assert (scene.outside.told, await scene.fetch_action()) == (["add", "pin"], Action.UPLOAD)
    await send(scene)  # as if the reveal had been sent before the upload
    assert scene.outside.told == ["add", "pin"] * 2


@on_unsealed_contracts
async def test_reveal_waits_if_paused_and_stops_its_timer_if_operators_are_too_few(market: TestMarket) -> None:
    scene = await Scene.open(market)
    await market.certify(Verdict())
    start = await market.rpc.call("evm_snapshot")
    guardian = open_account(market, ACCOUNTS[OWNER]).sender
    await SendingContract(guardian, market.deployment.get_contract(abi.ADMINISTRATION)).send("pause")
    assert await scene.fetch_action() is Action.WAIT
    await market.rpc.call("evm_revert", start)

    await scene.advance(11)  # starts the reveal window
    governance = open_account(market, ACCOUNTS[OWNER]).governance
    for keys in OPERATOR_KEYS[1:]:
        await governance.deregister_operator(keys.operator_id)
    await governance.seal_operator_set()
    assert await scene.fetch_action() is Action.STOP_CLOCK
    waiting = asyncio.create_task(scene.show())

    async def is_stopped() -> bool:
        return await scene.fetch_action() is Action.WAIT

    await until(is_stopped)
    assert (waiting.cancel(), scene.outside.told) == (True, [])


@pytest.mark.parametrize(("verdict", "told"), [(IMPROVED, []), (Verdict(), ["add", "pin"])])
async def test_model_is_uploaded_only_once_its_task_opens_on_the_first_release(
    rpc: HttpRpc, verdict: Verdict, told: list[str]
) -> None:
    market = open_market(rpc, await deploy_first_release(rpc))
    await market.register_operators()
    scene = await Scene.open(market)
    showing = asyncio.create_task(scene.show())

    async def is_revealed() -> bool:
        stored = await market.reader.fetch_stored_submission(scene.ticket.project_id, scene.index)
        return stored.status is SubmissionStatus.REVEALED

    await until_mined(market.rpc, is_revealed)
    await market.certify(verdict)
    await market.owner_market.advance(scene.ticket.project_id, 1)
    await showing
    assert scene.outside.told == told
