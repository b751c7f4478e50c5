"""Drives a competition with direct contract calls, for testing how services react to it."""

from dataclasses import dataclass, replace

from tests.kit.chain.anvil import mine
from tests.kit.chain.market import BOND, SALT, TestMarket, Verdict, make_params
from zarathustra.chain.calls import fetch_head
from zarathustra.chain.contracts import MarketContract
from zarathustra.chain.holdout import HoldoutContract, HoldoutReader, require_holdout
from zarathustra.chain.sending.transactions import Sender
from zarathustra.core.competition import Competition
from zarathustra.core.digests import commitment
from zarathustra.core.keccak import keccak
from zarathustra.core.project import ProjectParams
from zarathustra.core.types import Address, Cid, Micro, ProjectId

DIGEST = b"\xd1" * 32
REGISTRATION_S = 3_600


@dataclass(frozen=True)
class BareCompetition:
    """An open competition. Models are identified by their CIDs, and all commitments use SALT."""

    market: TestMarket
    project_id: ProjectId
    digest: bytes

    @property
    def reader(self) -> HoldoutReader:
        return HoldoutReader(self.market.rpc, self.market.deployment)

    async def fetch(self) -> Competition:
        return await self.reader.fetch_competition(self.project_id)

    async def register(self, author: Sender, model: str) -> None:
        await self._as(author).register(self.project_id, author.address, self._commit(author.address, model))

    async def release(self) -> None:
        """Advance the clock to the earliest release time, and release the test set."""
        await self.skip_to((await self.fetch()).release_from)
        await self._as(self.market.owner).release(self.project_id, self.digest)

    async def claim(self, author: Sender, model: str, gain: int) -> int:
        return await self._as(author).claim(
            self.project_id, self._commit(author.address, model), Micro(gain), value=BOND
        )

    async def end_claim_period(self) -> None:
        await self.skip_to((await self.fetch()).claims_until)

    async def enter(self, author: Sender, model: str | None) -> None:
        """Enter the best claim as a submission, and reveal `model` unless it is None."""
        index = await self._as(author).enter(self.project_id)
        if model is not None:
            await MarketContract(author, self.market.deployment).reveal(self.project_id, index, Cid(model), SALT)

    async def skip_to(self, time_s: int) -> None:
        await self.market.rpc.call("evm_setNextBlockTimestamp", time_s)
        await mine(self.market.rpc)

    def _as(self, sender: Sender) -> HoldoutContract:
        return HoldoutContract(sender, self.market.deployment)

    def _commit(self, author: Address, model: str) -> bytes:
        deployment = self.market.deployment
        place = deployment.chain_id, deployment.get_market(self.project_id).address, self.project_id
        return commitment(*place, author, Cid(model), SALT)


async def open_competition(
    market: TestMarket, params: ProjectParams | None = None, *, digest: bytes = DIGEST
) -> BareCompetition:
    """Create a project gated by the Holdout contract, certify its baseline, and open registration."""
    gate = require_holdout(market.deployment, ProjectId(1)).address
    project_id = await market.owner_market.create_project(params or replace(make_params(), dispute_blocks=5), gate=gate)
    await market.certify(Verdict())
    deadline = (await fetch_head(market.rpc)).timestamp_s + REGISTRATION_S
    await HoldoutContract(market.owner, market.deployment).open(project_id, keccak(digest), deadline)
    return BareCompetition(market, project_id, digest)
