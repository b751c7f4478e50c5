"""Operators' restaked stake and pending slashes. The portal reads them from its chain node: no bus event has them."""

from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Final

from sqlalchemy.ext.asyncio import AsyncConnection

from services.portal.api.endpoints import Endpoint, Question
from services.portal.schemas import PendingSlash, Restaked, Token
from services.portal.tokens import COIN, fetch_token
from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.port import Deployment
from zarathustra.chain.restaking.backings import Backings, BackingTracker
from zarathustra.chain.token_reader import TokenReader
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.types import ZERO_ADDRESS, Address, OperatorId
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.runtime.stopping import pause

PAUSE_SECONDS: Final = 600.0  # RPC providers charge for each request, and votes follow stake only once per epoch


class RestakingReader:
    """Polls the chain for restaked stake, and keeps it in `operators` by operator id.

    `token` is the token of all stakes, and `unit` its symbol and decimals once they are read. Without an RPC node,
    `operators` stays empty. `announce` is called after each change.
    """

    def __init__(
        self,
        rpc: Rpc | None,
        deployment: Deployment,
        runtime: Runtime,
        announce: Callable[[], None],
        *,
        token: Address = ZERO_ADDRESS,
    ) -> None:
        self.operators: Mapping[str, Restaked] = {}
        self.token = format_address(token)
        self.unit: Token | None = None
        self._rpc = rpc
        self._tracker = None if rpc is None else BackingTracker(rpc, deployment)
        self._runtime = runtime
        self._announce = announce

    async def run(self) -> None:
        """Poll the chain for restaked funds until the service stops. During an RPC outage, the last values are kept."""
        while not self._runtime.stop.is_set():
            try:
                await self._refresh()
            except (Retry, Invalid) as error:
                self._runtime.log.info("Restaked stake not read", reason=error.reason.code, error=str(error))
            await pause(self._runtime.stop, PAUSE_SECONDS)

    async def _refresh(self) -> None:
        if self._rpc is None or self._tracker is None:
            return
        if self.unit is None and self.token != COIN:
            with suppress(Retry):  # pages then show the token's smallest unit
                self.unit = await fetch_token(TokenReader(self._rpc), self.token)
                self._announce()
        backings = await self._tracker.fetch()
        ids = {one.operator for one in backings.operators} | {slash.operator for slash in backings.slashes}
        operators = {one.operator_id: one for one in (_build_restaked(backings, operator) for operator in sorted(ids))}
        if operators != self.operators:
            self.operators = operators
            self._announce()

    def build_endpoint(self) -> Endpoint:
        async def find(_connection: AsyncConnection, _asked: Question) -> list[Restaked]:
            return list(self.operators.values())

        return Endpoint("restaking", "Operators with restaked stake or a pending slash of it", list[Restaked], find)


def _build_restaked(backings: Backings, operator: OperatorId) -> Restaked:
    backed, slashes = backings.find(operator), backings.list_slashes(operator)
    return Restaked(
        operator_id=format_address(Address(operator)),
        account=format_address(backed.backing.account if backed else slashes[0].account),
        votes=str(backed.backing.votes if backed else 0),
        stake=None if backed is None or backed.stake is None else str(backed.stake),
        pending_slashes=tuple(PendingSlash(f"0x{one.case_id.hex()}", one.bps, one.block) for one in slashes),
    )
