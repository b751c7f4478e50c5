"""Drives a competition with direct contract calls, for testing how services react to it."""

from dataclasses import dataclass, replace
from typing import Any

from tests.kit.chain.anvil import mine
from tests.kit.chain.market import BOND, ETHER, SALT, TestMarket, Verdict, make_params
from zarathustra.chain.calls import fetch_head
from zarathustra.chain.contracts import MarketContract
from zarathustra.chain.holdout import HoldoutContract, HoldoutReader, require_holdout
from zarathustra.chain.sending.transactions import Sender
from zarathustra.core.competition import Competition, Phase
from zarathustra.core.digests import Domain, commitment
from zarathustra.core.keccak import keccak
from zarathustra.core.project import ProjectParams, RewardRule
from zarathustra.core.types import Address, Cid, Micro, ProjectId, Wei

DIGEST = b"\xd1" * 32
REGISTRATION_S = 3_600
PRIZE = Wei(20 * BOND)
GUARANTEED = Wei(PRIZE // 2)
PASSED = Verdict()  # the result of a check that opens the claims


@dataclass(frozen=True)
class BareCompetition:
    """An open competition. Models are identified by their CIDs, and all commitments use SALT."""

    market: TestMarket
    project_id: ProjectId
    digest: bytes

    @property
    def reader(self) -> HoldoutReader:
        return HoldoutReader(self.market.rpc, self.market.deployment)

    @property
    def domain(self) -> Domain:
        deployment = self.market.deployment
        return Domain(deployment.chain_id, require_holdout(deployment, self.project_id).address)

    async def fetch(self) -> Competition:
        return await self.reader.fetch_competition(self.project_id)

    async def register(self, author: Sender, model: str) -> None:
        await self._as(author).register(self.project_id, author.address, self.commit(author.address, model))

    async def release(self, *, passes_check: bool = True) -> None:
        """Advance the clock to the earliest release time, release the test set, and pass its check if it has one."""
        await self.skip_to((await self.fetch()).release_from)
        await self._as(self.market.owner).release(self.project_id, self.digest)
        if passes_check and (await self.fetch()).phase is Phase.CHECKING:
            await self.market.certify(PASSED)
            assert await self._as(self.market.owner).send_if_due("settle", self.project_id)

    async def claim(self, author: Sender, model: str, gain: int) -> int:
        return await self._as(author).claim(
            self.project_id, self.commit(author.address, model), Micro(gain), value=BOND
        )

    async def end_claim_period(self) -> None:
        await self.skip_to((await self.fetch()).claims_until)

    async def enter(self, author: Sender, model: str | None) -> None:
        """Enter the best claim as a submission, and reveal `model` unless it is None."""
        if model is not None and (await self.fetch()).has_check:
            await self._as(author).enter_and_reveal(self.project_id, Cid(model), SALT)
            return
        index = await self._as(author).enter(self.project_id)
        if model is not None:
            await MarketContract(author, self.market.deployment).reveal(self.project_id, index, Cid(model), SALT)

    async def skip_to(self, time_s: int) -> None:
        """Mine a block with this Unix timestamp, unless the chain has already reached it."""
        if time_s > (await fetch_head(self.market.rpc)).timestamp_s:
            await self.market.rpc.call("evm_setNextBlockTimestamp", time_s)
            await mine(self.market.rpc)

    def _as(self, sender: Sender) -> HoldoutContract:
        return HoldoutContract(sender, self.market.deployment)

    def commit(self, author: Address, model: str) -> bytes:
        deployment = self.market.deployment
        place = deployment.chain_id, deployment.get_market(self.project_id).address, self.project_id
        return commitment(*place, author, Cid(model), SALT)


def make_prize_params(**changes: Any) -> ProjectParams:
    """Return project parameters that `openWithGuarantee` accepts. A gain of 0.1 earns the whole of PRIZE."""
    terms = {"max_reward": PRIZE, "reward_rule": RewardRule.LINEAR, "reward_rate": (PRIZE - GUARANTEED) // 100_000}
    terms |= {"min_gain": 1, "tolerance": 0, "dispute_blocks": 5, "open_until": 3_000_000}
    return replace(make_params(pool=ETHER), **(terms | changes))


async def open_competition(
    market: TestMarket,
    params: ProjectParams | None = None,
    *,
    digest: bytes = DIGEST,
    guaranteed: Wei | None = None,
    slots: int = 0,
) -> BareCompetition:
    """Create a project gated by the Holdout contract, certify its baseline, and open registration.

    Without `guaranteed`, the competition has no check, and runs as in 0.3.0. With `slots`, it is by invitation.
    """
    params = params or (replace(make_params(), dispute_blocks=5) if guaranteed is None else make_prize_params())
    gate = require_holdout(market.deployment, ProjectId(1)).address
    project_id = await market.owner_market.create_project(params, gate=gate)
    await market.certify(Verdict())
    holdout = HoldoutContract(market.owner, market.deployment)
    deadline = (await fetch_head(market.rpc)).timestamp_s + REGISTRATION_S
    if guaranteed is None:
        await holdout.open(project_id, keccak(digest), deadline)
    else:
        await holdout.open_with_guarantee(project_id, keccak(digest), deadline, guaranteed, params, slots=slots)
    return BareCompetition(market, project_id, digest)
