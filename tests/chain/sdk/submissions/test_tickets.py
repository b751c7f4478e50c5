"""Tests of finishing an interrupted submission from its ticket. `test_interruptions.py` tries every step."""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

import pytest
import pytest_asyncio

from tests.kit.chain.accounts import TERMS, open_account, publish
from tests.kit.chain.anvil import mine
from tests.kit.chain.hooked_rpc import Hook, HookedRpc
from tests.kit.chain.market import ACCOUNTS, CONTRIBUTOR, OWNER, TestMarket
from zarathustra.chain.abi import load_abi
from zarathustra.chain.nodes.quantities import format_data
from zarathustra.chain.nodes.rpc import Call
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.project import SubmissionStatus
from zarathustra.core.reasons import Reason
from zarathustra.core.turn import LAST_BLOCKS
from zarathustra.core.types import Cid, ProjectId, SubmissionIndex, Wei
from zarathustra.runtime.settings import Secret
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.network.pinning import PinningService
from zarathustra.sdk.submissions.contributor import commit, create_ticket, reveal, save_or_reuse_ticket
from zarathustra.sdk.submissions.tickets import Ticket, TicketFolder

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

CID = Cid("bafkreibupl3ocy5dbtayhfcufrkk6ndrmacm4aoms3edylyw2eaqgcsgmu")
FIRST = SubmissionIndex(1)
UNHURRIED_BLOCKS = 10  # the wait before keepers may start the reveal window


@dataclass
class Place:
    """An open project and a contributor's ticket folder."""

    market: TestMarket
    project_id: ProjectId
    folder: TicketFolder

    def open_client(self, **hooks: Hook) -> Client:
        """Open the contributor's client with these `HookedRpc` hooks."""
        return open_account(self.market, ACCOUNTS[CONTRIBUTOR], rpc=HookedRpc(self.market.rpc, **hooks))

    async def submit(self, client: Client) -> None:
        _path, ticket = await save_or_reuse_ticket(client, self.folder, self.project_id, CID, b"")
        await reveal(client, ticket, await commit(client, ticket))

    def list_open(self, client: Client) -> list[tuple[Path, Ticket]]:
        return self.folder.list_open(self.market.deployment, client.address).tickets

    async def fetch_paid(self) -> Wei:
        """Return the market contract's balance in wei."""
        return await self.market.reader.fetch_balance(self.market.deployment.model_submission)


@pytest_asyncio.fixture
async def place(market: TestMarket, tmp_path: Path) -> Place:
    return Place(market, await publish(market), TicketFolder(tmp_path / "tickets"))


async def test_submit_keeps_no_ticket_if_the_market_would_reject_it(place: Place) -> None:
    await place.market.owner_market.close_project(place.project_id)
    client = place.open_client()
    with pytest.raises(Invalid) as caught:
        await place.submit(client)
    assert caught.value.details["error"] == "ProjectNotOpen"
    assert place.list_open(client) == []


async def test_submit_keeps_no_ticket_if_the_account_has_no_funds(place: Place) -> None:
    client = place.open_client()
    await place.market.rpc.call("anvil_setBalance", format_data(client.address), hex(TERMS.bond))
    with pytest.raises(Invalid) as caught:
        await place.submit(client)
    assert caught.value.reason is Reason.LOW_BALANCE
    assert place.list_open(client) == []


async def test_commit_rejects_another_accounts_ticket(place: Place) -> None:
    client = place.open_client()
    ticket = await create_ticket(client, place.project_id, CID)
    with pytest.raises(Invalid) as caught:
        await commit(open_account(place.market, ACCOUNTS[OWNER]), ticket)
    assert caught.value.reason is Reason.BAD_TICKET


async def test_repeated_commit_returns_the_index_if_the_first_is_mined_just_before(place: Place) -> None:
    client = place.open_client()
    ticket = await create_ticket(client, place.project_id, CID)

    async def commit_and_close() -> None:
        await commit(place.open_client(), ticket)
        await place.market.owner_market.close_project(place.project_id)

    assert await commit(place.open_client(before=act_before("commit", commit_and_close)), ticket) == FIRST


async def test_repeated_reveal_succeeds_if_the_first_is_mined_just_before(place: Place) -> None:
    client = place.open_client()
    ticket = await create_ticket(client, place.project_id, CID)
    index = await commit(client, ticket)

    async def reveal_first() -> None:
        await reveal(place.open_client(), ticket, index)

    await reveal(place.open_client(before=act_before("reveal", reveal_first)), ticket, index)
    found = await client.reader.market.fetch_submission(place.project_id, index)
    assert found.status in (SubmissionStatus.REVEALED, SubmissionStatus.EVALUATING)


async def test_reveal_is_postponed_until_the_pinning_service_has_a_copy(place: Place) -> None:
    client = place.open_client()
    ticket = await create_ticket(client, place.project_id, CID)
    index = await commit(client, ticket)
    away = PinningService("http://127.0.0.1:9", Secret("token"))
    with pytest.raises(Retry):
        await reveal(replace(client, pinning=away), ticket, index)
    found = await client.reader.market.fetch_submission(place.project_id, index)
    assert found.status is SubmissionStatus.COMMITTED


async def test_reveal_is_sent_without_a_pin_near_the_deadline_to_save_the_bond(place: Place) -> None:
    client = place.open_client()
    ticket = await create_ticket(client, place.project_id, CID)
    index = await commit(client, ticket)
    await mine(place.market.rpc, UNHURRIED_BLOCKS + 1)  # gas is estimated against the previous block
    await place.market.owner_market.advance(place.project_id, 1)  # start the reveal window, as a keeper would
    last = await client.reader.market.fetch_reveal_end(place.project_id, index)
    assert last is not None
    await mine(place.market.rpc, last - LAST_BLOCKS - await client.reader.tasks.fetch_block_number())
    with pytest.raises(Retry) as caught:
        await reveal(replace(client, pinning=PinningService("http://127.0.0.1:9", Secret("token"))), ticket, index)
    found = await client.reader.market.fetch_submission(place.project_id, index)
    assert (caught.value.reason, found.status) == (Reason.PINNING_FAILED, SubmissionStatus.EVALUATING)


async def test_reveal_raises_when_the_market_rejects_it(place: Place) -> None:
    client = place.open_client()
    ticket = await create_ticket(client, place.project_id, CID)
    index = await commit(client, ticket)
    with pytest.raises(Invalid) as caught:
        await reveal(client, replace(ticket, salt=bytes(32)), index)
    assert caught.value.details["error"] == "WrongCommitment"


def act_before(function: str, act: Callable[[], Awaitable[None]]) -> Hook:
    """Return a hook that runs `act` just before the first simulation of a market function."""
    selector = "0x" + load_abi("ModelSubmission").functions[function].selector.hex()
    left = [act]

    async def watch(calls: Sequence[Call]) -> None:
        if left and calls[0].method == "eth_call" and calls[0].params[0]["data"].startswith(selector):
            await left.pop()()

    return watch
