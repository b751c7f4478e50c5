"""Keeps the directory of the other operators' gateways up to date."""

from collections.abc import Awaitable, Callable
from typing import Final

from zarathustra.core.errors import Retry
from zarathustra.core.types import OperatorId
from zarathustra.gateways.client import GatewayClient
from zarathustra.gateways.directory import Directory
from zarathustra.operator.chain_state.head import BlockClock
from zarathustra.runtime.lifecycle import Runtime

REFRESH_BLOCKS: Final = 5


class Peers:
    """The current directory without this gateway, and the client that reaches its peers."""

    def __init__(
        self,
        fetch_directory: Callable[[], Awaitable[Directory]],
        client: GatewayClient,
        own: frozenset[OperatorId],
        runtime: Runtime,
    ) -> None:
        self.client = client
        self.own = own
        self.directory = Directory()
        self.listed = Directory()  # with this gateway
        self.is_loaded = False
        self._fetch_directory = fetch_directory
        self._log = runtime.log
        self._is_published = True
        runtime.metrics.gauge("published", "1 if one of the gateway's operators has published a URL").set_function(
            lambda: self._is_published
        )

    @property
    def own_stake(self) -> int:
        """The stake of this gateway's operators, as far as they have published a URL."""
        return sum(peer.narrow(self.own).stake for peer in self.listed.peers)

    async def run(self, clock: BlockClock) -> None:
        """Reread the directory every few blocks. During an RPC outage, the last one stays in use."""
        head = await clock.wait_for(0)
        while True:
            try:
                await self.refresh()
            except Retry as error:
                self._log.warning("Peers not read from the chain", reason=error.reason.code)
                clock.request_head()
                head = await clock.wait_for_next(head)
            else:
                head = await clock.wait_for(head + (1 if clock.is_idle else REFRESH_BLOCKS))

    async def refresh(self) -> None:
        """Read the directory from the chain. Raises Retry if no node responds."""
        self.listed = await self._fetch_directory()
        self.directory, self.is_loaded = self.listed.without(self.own), True
        is_published = len(self.directory.peers) < len(self.listed.peers)
        if self.own and self._is_published and not is_published:
            self._log.warning("No peer can poll this gateway: no active operator in OPERATORS has published a URL")
        self._is_published = is_published
