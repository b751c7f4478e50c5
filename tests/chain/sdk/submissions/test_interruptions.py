"""Interrupts each paying SDK call after every durable step. Nothing may be paid twice, lost or revealed early."""

import asyncio
import shutil
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import astuple, dataclass, replace
from enum import StrEnum
from itertools import count
from pathlib import Path
from typing import Any

import pytest
import pytest_asyncio

from devnet.example import load_artefacts
from tests.kit.chain.accounts import TERMS, open_account
from tests.kit.chain.accounts import publish as publish_example
from tests.kit.chain.anvil import mine_pending
from tests.kit.chain.hooked_rpc import HookedRpc
from tests.kit.chain.market import ACCOUNTS, CONTRIBUTOR, TestMarket
from tests.kit.dry_runs import UNTRIED
from tests.kit.effects import Effects, Killed, MortalRpc, MortalStore, watch_folder
from tests.kit.publishing import publish_project
from zarathustra.chain.contracts import MarketContract
from zarathustra.chain.nodes.answers import Call
from zarathustra.chain.sending.wallet import WalletSender
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ProjectId, SubmissionIndex, Wei
from zarathustra.drafting.baselines.networks import build_random_parameters
from zarathustra.formats.sealed_model import is_sealed
from zarathustra.sdk.accounts.payment_journal import PaymentFolder
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.publishing.owner import top_up
from zarathustra.sdk.submissions.flow import enter
from zarathustra.sdk.submissions.tickets import TicketFolder
from zarathustra.store.unixfs import compute_cid

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

ARTEFACTS = load_artefacts()
MODEL = build_random_parameters(ARTEFACTS.architecture, seed=7)
POOL = Wei(7)


@dataclass
class Place:
    """An open project and one user's folder."""

    market: TestMarket
    project_id: ProjectId
    folder: Path

    def open_client(self, effects: Effects | None = None) -> Client:
        effects = effects or Effects(1_000_000)
        rpc, store = MortalRpc(self.market.rpc, effects), MortalStore(self.market.artefacts, effects)
        return open_account(self.market, ACCOUNTS[CONTRIBUTOR], rpc=rpc, store=store)

    async def begin(self) -> None:
        """Reset the user's folder to empty, and the store to the project's published files."""
        shutil.rmtree(self.folder, ignore_errors=True)
        self.folder.mkdir()
        self.market.artefacts.forget_everything()
        for artefact in filter(None, astuple(ARTEFACTS)):
            await self.market.artefacts.add(artefact)

    async def fetch_paid(self) -> int:
        return await self.market.reader.fetch_balance(self.market.deployment.model_submission)

    async def has_offered_file(self) -> bool:
        cid = await self.market.reader.fetch_parameters_cid(self.project_id, SubmissionIndex(1))
        return is_sealed(await self.market.artefacts.fetch(cid, max_bytes=2 * len(MODEL)))

    async def has_model(self) -> bool:
        try:
            return bool(await self.market.artefacts.fetch(compute_cid(MODEL), max_bytes=len(MODEL)))
        except Retry:
            return False


async def submit(place: Place, client: Client) -> None:
    await enter(client, TicketFolder(place.folder / "tickets"), place.project_id, MODEL, **UNTRIED)


async def pay_top_up(place: Place, client: Client) -> None:
    payments = PaymentFolder(place.folder / "payments")
    payment = payments.open(place.market.deployment, client.address, "top up", place.project_id, POOL)
    await top_up(client, place.project_id, pool=POOL, payment=payment)


async def publish(place: Place, client: Client) -> None:
    payments = PaymentFolder(place.folder / "payments")
    payment = payments.open(place.market.deployment, client.address, "publish", TERMS)
    await publish_project(client, ARTEFACTS, TERMS, payment=payment)


Act = Callable[[Place, Client], Awaitable[None]]
PRICES = {submit: TERMS.bond, pay_top_up: POOL, publish: TERMS.pool + TERMS.budget}


@pytest_asyncio.fixture
async def place(market: TestMarket, tmp_path: Path) -> Place:
    return Place(market, await publish_example(market), tmp_path / "user")


@pytest.fixture(autouse=True)
def skip_blockhash_probe(monkeypatch: pytest.MonkeyPatch) -> None:
    """These tests revert the chain many times, and anvil's `blockhash` then sometimes differs from its headers."""

    async def accept(_rpc, _head) -> None:
        pass

    monkeypatch.setattr("zarathustra.chain.deployments.fitness._validate_evm", accept)


class Fate(StrEnum):
    """The fate of a pending transaction after its sender is killed. Each value is the anvil method that causes it."""

    STILL_WAITS = "evm_snapshot"
    IS_MINED = "evm_mine"
    IS_DROPPED = "anvil_dropAllTransactions"


@pytest.mark.parametrize("act", PRICES, ids=lambda act: act.__name__)
async def test_payment_killed_at_any_step_is_resumed_and_made_once(place: Place, act: Act) -> None:
    rpc, before = place.market.rpc, await place.fetch_paid()
    for allowed, fate in ((allowed, fate) for allowed in count() for fate in Fate):
        start, effects = await rpc.call("evm_snapshot"), Effects(allowed)
        await place.begin()
        try:
            with watch_folder(place.folder, effects):
                await act(place, place.open_client(effects))
        except Killed:
            await rpc.call(fate)
            assert not await place.has_model(), (allowed, fate)
            async with mine_pending(rpc):
                await act(place, place.open_client())
            await rpc.call("evm_setAutomine", True)
            if act is submit:
                assert await place.has_offered_file(), (allowed, fate)
            assert await place.fetch_paid() - before == PRICES[act], (allowed, fate)
        else:
            assert allowed >= 5
            assert await place.fetch_paid() - before == PRICES[act]
            return
        assert await rpc.call("evm_revert", start)


@pytest.mark.parametrize("act", PRICES, ids=lambda act: act.__name__)
async def test_payment_started_in_two_terminals_is_made_once(place: Place, act: Act) -> None:
    before = await place.fetch_paid()
    async with mine_pending(place.market.rpc):
        await asyncio.gather(*(act(place, place.open_client()) for _ in range(2)))
    assert await place.fetch_paid() - before == PRICES[act]


async def test_submit_prompts_and_pays_once_if_the_wallet_approves_after_the_timeout(place: Place) -> None:
    deployment, asked = place.market.deployment, list[Any]()

    async def let_wait(calls: Sequence[Call]) -> None:
        if calls[0].method == "eth_sendTransaction":
            asked.append(calls[0].params)
            raise Retry(Reason.RPC_UNREACHABLE, "the web3.py provider failed")

    await place.begin()
    before, account = await place.fetch_paid(), place.open_client()
    rpc = HookedRpc(place.market.rpc, before=let_wait)
    for _ in range(2):
        sender = WalletSender(rpc, account.address, chain_id=deployment.chain_id)
        with pytest.raises(Invalid, match="may have made it"):
            await submit(place, replace(account, sender=sender, market=MarketContract(sender, deployment)))
    for request in asked:
        await place.market.rpc.call("eth_sendTransaction", *request)
    await submit(place, account)
    assert (len(asked), await place.fetch_paid() - before) == (1, TERMS.bond)
