"""Tests that the portal's projection agrees with the contracts' storage."""

from collections.abc import AsyncIterator
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path

import msgspec
import pytest
import pytest_asyncio
from sqlalchemy import delete, update

from services.portal.agreement import Agreement
from services.portal.projection.database import Database, open_database
from services.portal.projection.tables import submissions
from tests.kit.chain.anvil import mine, reorganise
from tests.kit.chain.market import IMPROVED, WORSE, TestMarket, Verdict, make_params
from tests.kit.portal.live import open_live_site
from tests.kit.portal.site import Site
from tests.kit.waiting import until
from zarathustra.chain import abi
from zarathustra.chain.contracts import SendingContract
from zarathustra.chain.deployments.deploy import deploy_market
from zarathustra.chain.governing.administration import admit_market
from zarathustra.chain.nodes.rpc import HttpRpc
from zarathustra.core.errors import Retry
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.store.memory import MemoryStore

pytest_plugins = ["tests.kit.chain.anvil_fixture"]


@dataclass
class Place:
    """A market with some history, a portal that follows it, and a second connection to the portal's database."""

    rpc: HttpRpc
    market: TestMarket
    site: Site
    database: Database
    agreement: Agreement

    async def agree(self) -> int:
        """Mine a block, wait until the portal agrees with the chain at that block, and return its number."""
        await mine(self.rpc)
        head = int(await self.rpc.call("eth_blockNumber"), 16)

        async def agrees() -> bool:
            with suppress(Retry):  # the portal's latest block was just reorged
                await self.agreement.compare(self.rpc)
            return (self.agreement.block or 0) >= head

        await until(agrees)
        return head


@pytest_asyncio.fixture
async def place(rpc: HttpRpc, market: TestMarket, tmp_path: Path) -> AsyncIterator[Place]:
    project_id = await market.owner_market.create_project(make_params())
    await market.certify(Verdict())
    for number, verdict in enumerate((IMPROVED, WORSE)):
        await market.commit_and_reveal(project_id, f"bafkchallenger{number}")
        await market.certify(verdict)
    async with (
        open_live_site(tmp_path, rpc, market.deployment, MemoryStore()) as site,
        open_database(f"sqlite:///{tmp_path}/portal.sqlite") as database,
    ):
        yield Place(rpc, market, site, database, Agreement(database, market.deployment, rpc, Runtime("portal")))


async def test_portal_matches_the_contracts_through_a_full_history_with_reorgs(place: Place) -> None:
    await place.agree()
    project_id = await place.market.owner_market.create_project(make_params())
    await place.agree()
    for depth in (1, 5, 3):
        await reorganise(place.rpc, depth)
        await place.agree()
    await place.market.owner_market.close_project(project_id - 1)
    await place.agree()
    assert not place.agreement.differences


async def test_mismatch_between_portal_and_chain_is_reported_until_fixed(place: Place) -> None:
    await place.agree()
    agreed = place.agreement.block
    async with place.database.write() as connection:
        rows = (await connection.execute(submissions.select())).mappings().all()
        wrong = {**msgspec.json.decode(rows[-1]["document"]), "outcome": "IMPROVED"}
        await connection.execute(
            update(submissions).where(submissions.c.index == 2).values(document=msgspec.json.encode(wrong))
        )
    await mine(place.rpc)

    async def is_told() -> bool:
        await place.agreement.compare(place.rpc)
        return bool(place.agreement.differences)

    await until(is_told)
    assert place.agreement.differences == [
        "submission 2 of project 1: outcome is <Outcome.WORSE: 3>, shown is <Outcome.IMPROVED: 1>"
    ]
    assert place.agreement.block == agreed

    async with place.database.write() as connection:
        await connection.execute(delete(submissions))
        await connection.execute(submissions.insert(), [dict(row) for row in rows])
    await place.agree()
    assert not place.agreement.differences


@pytest.mark.parametrize("has_indexer_the_file", [True, False])
async def test_market_that_the_deployment_file_lacks_stops_neither_projection_nor_comparison(
    rpc: HttpRpc, market: TestMarket, tmp_path: Path, has_indexer_the_file: bool
) -> None:
    both = replace(market, record=await deploy_market(market.owner, rpc, market.record, 1))
    call = admit_market(1, both.record.markets[0].addresses[abi.AVS_LOGIC])
    await SendingContract(market.owner, both.record.get_contract(call.contract)).send(call.function, *call.arguments)
    for one in (both, market):
        await one.owner_market.create_project(make_params())
        await both.certify(Verdict())
    indexed = (both if has_indexer_the_file else market).deployment
    async with (
        open_live_site(tmp_path, rpc, indexed, MemoryStore()) as site,
        open_database(f"sqlite:///{tmp_path}/portal.sqlite") as database,
    ):
        agreement = Agreement(database, market.deployment, rpc, Runtime("portal"))
        await Place(rpc, market, site, database, agreement).agree()
        assert not agreement.differences
