"""Tests of submitting a model through the project's upload service, without an IPFS node."""

from collections.abc import AsyncIterator
from dataclasses import dataclass, replace
from pathlib import Path

import aiohttp
import pytest
import pytest_asyncio

from devnet.example import load_artefacts
from services.gateway.pinning import Pinner
from tests.kit.chain.accounts import open_account, publish
from tests.kit.chain.market import ACCOUNTS, CONTRIBUTOR, TestMarket
from tests.kit.drop_box import FREE, serve_drop_box
from tests.kit.simnet.connections import OperatorStore
from tests.kit.waiting import let_others_run
from zarathustra.chain.events.file_events import EventCursor
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.project import SubmissionStatus
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Cid, ProjectId
from zarathustra.drafting.baselines.networks import build_random_parameters
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.runtime.rate_limits.per_client import RateLimiter
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.projects.uploads import find_project_upload_service
from zarathustra.sdk.submissions.contributor import check_parameters, commit, create_ticket, reveal, show
from zarathustra.sdk.submissions.tickets import TicketFolder
from zarathustra.store.memory import MemoryStore
from zarathustra.store.unixfs import compute_cid

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

PARAMETERS = build_random_parameters(load_artefacts().architecture, seed=7)


@dataclass
class Place:
    """A project with an upload service, a contributor, and a store that only the upload service can write to."""

    client: Client
    project_id: ProjectId
    shared: MemoryStore
    behind_box: OperatorStore

    def build_pinner(self) -> Pinner:
        reader = self.client.reader
        return Pinner(
            EventCursor(reader.rpc, reader.deployment),
            self.behind_box,
            Runtime("gateway"),
            fetch_head=reader.tasks.fetch_block_number,
            fetch_project=reader.market.fetch_stored_project,
            chain_id=reader.deployment.chain_id,
            probe_store=let_others_run,
        )

    async def has(self, cid: Cid) -> bool:
        try:
            return await self.shared.fetch(cid, max_bytes=len(PARAMETERS)) == PARAMETERS
        except Retry:
            return False


@pytest_asyncio.fixture
async def place(market: TestMarket) -> AsyncIterator[Place]:
    behind_box = OperatorStore(market.artefacts)
    async with serve_drop_box(market.rpc, market.deployment, behind_box, behind_box) as (url, _runtime):
        project_id = await publish(market, drop_box=url)
        contributor = replace(open_account(market, ACCOUNTS[CONTRIBUTOR]), writer=None)
        yield Place(contributor, project_id, market.artefacts, behind_box)


async def test_parameters_are_uploaded_after_the_commit_without_an_own_ipfs_node(place: Place, tmp_path: Path) -> None:
    client, tickets = place.client, TicketFolder(tmp_path)
    cid = compute_cid(PARAMETERS)
    ticket = await create_ticket(client, place.project_id, cid)
    path = tickets.create(ticket, PARAMETERS)
    index = await commit(client, ticket)
    assert not await place.has(cid)  # otherwise the upload service's operator could commit it first

    place.behind_box.is_reachable = False
    with pytest.raises(Retry) as caught:
        await reveal(client, ticket, index, tickets.find_parameters(ticket))
    assert caught.value.reason is Reason.DROP_BOX_FAILED
    stored = await client.reader.market.fetch_stored_submission(place.project_id, index)
    assert stored.status is SubmissionStatus.COMMITTED  # operators would not find the weights if it were revealed

    place.behind_box.is_reachable = True
    await reveal(client, ticket, index, tickets.find_parameters(ticket))
    assert await place.has(cid)
    assert (await client.reader.market.fetch_submission(place.project_id, index)).parameters_cid == cid
    assert not place.shared.is_pinned(cid)
    await place.build_pinner().pin_revealed()
    assert place.shared.is_pinned(cid)

    tickets.finish(path)
    assert tickets.find_parameters(ticket) is None


async def test_used_up_project_quota_does_not_stop_the_submission_whose_turn_it_is(market: TestMarket) -> None:
    store, quotas = OperatorStore(market.artefacts), replace(FREE, project_bytes=RateLimiter(len(PARAMETERS)))
    async with serve_drop_box(market.rpc, market.deployment, store, store, quotas=quotas) as (url, _runtime):
        project_id = await publish(market, drop_box=url)
        client = replace(open_account(market, ACCOUNTS[CONTRIBUTOR]), writer=None)
        cid = compute_cid(PARAMETERS)
        service = await find_project_upload_service(client.reader, project_id)
        await service.put(PARAMETERS, cid, salt=bytes(32))
        ticket = await create_ticket(client, project_id, cid)
        index = await commit(client, ticket)
        with pytest.raises(Retry, match="too_many_requests"):
            await service.put(PARAMETERS, cid, salt=bytes(32))
        await show(client, ticket, index, PARAMETERS)
        await service.put(PARAMETERS, cid, salt=ticket.salt)


async def test_upload_service_defaults_to_the_networks_if_the_project_has_none(
    place: Place, market: TestMarket
) -> None:
    reader, bare = place.client.reader, await publish(market)
    with pytest.raises(Invalid, match="neither project nor network"):
        await find_project_upload_service(reader, bare)
    reader = replace(reader, network=replace(reader.network, upload_url="http://127.0.0.1:1"))
    assert (await find_project_upload_service(reader, bare)).address == reader.network.upload_url
    assert (await find_project_upload_service(reader, place.project_id)).address != reader.network.upload_url


async def test_uploaded_metadata_is_validated_and_pinned_once_the_owner_sets_it(
    place: Place, market: TestMarket
) -> None:
    url = f"{(await find_project_upload_service(place.client.reader, place.project_id)).address}/v1/projects/1/metadata"
    async with aiohttp.ClientSession() as session:
        assert (await session.post(url, json={"format": "metadata/1", "title": ""})).status == 400
        cid = (await (await session.post(url, json={"format": "metadata/1", "title": "New"})).json())["cid"]
    pinner, model = place.build_pinner(), await place.shared.add(bytes(20_000), is_pinned=False)
    await pinner.pin_revealed()
    assert not place.shared.is_pinned(cid)
    for named in (model, cid):
        await market.owner_market.set_metadata(place.project_id, named)
    await pinner.pin_revealed()
    assert place.shared.is_pinned(cid)
    assert not place.shared.is_pinned(model)  # too large for metadata


async def test_submit_pays_nothing_when_the_upload_service_is_down(place: Place) -> None:
    place.behind_box.is_reachable = False
    with pytest.raises(Retry) as caught:
        await check_parameters(place.client, place.project_id, PARAMETERS)
    assert caught.value.reason is Reason.DROP_BOX_FAILED


async def test_reveal_is_rejected_if_the_saved_parameters_were_modified(place: Place, tmp_path: Path) -> None:
    tickets = TicketFolder(tmp_path)
    ticket = await create_ticket(place.client, place.project_id, await MemoryStore().add(b"others"))
    tickets.create(ticket, PARAMETERS)
    index = await commit(place.client, ticket)
    with pytest.raises(Invalid) as caught:
        await reveal(place.client, ticket, index, tickets.find_parameters(ticket))
    assert caught.value.reason is Reason.BAD_TICKET
