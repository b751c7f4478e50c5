"""Background job that keeps the network's status. Requests only read its result, and it never affects readiness."""

import asyncio
import math
from collections.abc import Callable, Sequence
from ipaddress import ip_network
from typing import Final

from sqlalchemy.ext.asyncio import AsyncConnection

from services.portal.api.endpoints import Endpoint, Question
from services.portal.projection.database import Database
from services.portal.projection.reads.pulse import read_progress
from services.portal.projection.views import to_time
from services.portal.relayers import Relayers
from services.portal.schemas import CheckState, NetworkStatus, StatusCheck
from services.portal.settings import Settings
from services.portal.status import checks
from services.portal.status.chain import ChainStatus, StatusReader
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.port import Deployment
from zarathustra.core.digests import Domain
from zarathustra.core.errors import Invalid, Outage, Retry
from zarathustra.core.formatting.sentences import capitalize
from zarathustra.core.reasons import Reason
from zarathustra.core.types import OperatorId
from zarathustra.gateways.client import GatewayClient
from zarathustra.gateways.directory import Peer
from zarathustra.gateways.handshake import confirm_peer
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.runtime.stopping import cancel_on_stop
from zarathustra.system.loop_clock import get_time

ROUND_SECONDS: Final = 20.0  # a round asks each gateway, and usually makes no RPC call
CHAIN_SECONDS: Final = 360.0  # between readings of the chain, which take about ten calls
MAX_FAILURES: Final = 3  # rounds in a row; one failed RPC request must not wake anybody
START_SECONDS: Final = 180.0  # all services of a private network start together with its website
START_ROUND_SECONDS: Final = 2.0
STARTING: Final = "The network is still starting. Try again in a few minutes."
NO_CHAIN: Final = "The chain does not respond, so nobody can publish or enter now. Tell the server's administrator."
NO_NODE: Final = "This website has no RPC node, so it cannot check operators and funds."


class StatusMonitor:
    """Checks the network in rounds. `status` is the latest result, and `announce` is called when a check changes.

    On a private network, `notice` tells the visitors of every page why it does not work.
    """

    def __init__(
        self,
        settings: Settings,
        deployment: Deployment,
        database: Database,
        rpc: Rpc | None,
        relayers: Relayers,
        runtime: Runtime,
        announce: Callable[[], None],
    ) -> None:
        self.status = NetworkStatus(can_pay=False, checked_at=None, checks=())
        self.notice = ""
        self._is_private = settings.private_network
        self._starting_until = get_time() + START_SECONDS if self._is_private else -math.inf
        self._database = database
        self._relayers = relayers
        self._runtime = runtime
        self._announce = announce
        self._reader = None if rpc is None else StatusReader(rpc, deployment, settings.tokens)
        self._domain = Domain(deployment.chain_id, deployment.attestation_center)
        networks = [ip_network(one) for one in settings.peer_networks]
        self._client = GatewayClient(self._domain, networks=networks, internal_urls=settings.parse_internal_gateways())
        # Only a network with a shared Kafka cluster and store works without gateways.
        self._is_shared = deployment.gateways is None or bool(settings.public_upload_url)
        self._chain: ChainStatus | None = None
        self._read_at = -math.inf
        self._failures = MAX_FAILURES  # there is no earlier result to keep
        self._failing = runtime.metrics.gauge("failing_checks", "1 if a check of `/v1/status` fails", ["check"])

    def build_endpoint(self) -> Endpoint:
        async def find(_connection: AsyncConnection, _asked: Question) -> NetworkStatus:
            return self.status

        summary = "Whether the network can pay a winner now"
        return Endpoint("status", summary, NetworkStatus, find, is_failing=lambda status: not status.can_pay)

    async def run(self) -> None:
        async with self._client:
            await cancel_on_stop(self._repeat, self._runtime.stop)

    async def _repeat(self) -> None:
        while not self._runtime.stop.is_set():
            try:
                self._publish(await self._check())
                self._failures = 0
            except (Retry, Invalid) as error:
                self._failures += 1
                self._publish_failure(error)
            await asyncio.sleep(START_ROUND_SECONDS if self._is_starting else ROUND_SECONDS)

    @property
    def _is_starting(self) -> bool:
        return get_time() < self._starting_until

    def _publish_failure(self, error: Retry | Invalid) -> None:
        """Publish that the chain cannot be read. Only our own chain is quoted, since an error may name a provider."""
        notice = ""
        if self._is_private and isinstance(error, Outage):
            notice = f"{capitalize(error.message)}."
        elif self._is_private and error.reason is Reason.RPC_UNREACHABLE:
            notice = NO_CHAIN
        if notice or self._failures >= MAX_FAILURES:
            text = notice or f"This website cannot read the chain ({error.reason.code})."
            self._publish([StatusCheck("chain", CheckState.FAILING, text)], notice)

    async def _check(self) -> list[StatusCheck]:
        servers = [StatusCheck("quorum", CheckState.FAILING, NO_NODE)]
        if self._reader is not None:
            servers = await self._check_servers(self._reader)
        async with self._database.read() as connection:
            progress = await read_progress(connection)
        return [checks.check_chain(progress, self._runtime.now_ms() // 1_000), *servers, checks.check_tasks(progress)]

    async def _check_servers(self, reader: StatusReader) -> list[StatusCheck]:
        is_due = self._is_private or get_time() >= self._read_at + CHAIN_SECONDS  # calls to our own chain are free
        if self._chain is None or is_due:
            self._chain, self._read_at = await reader.refresh(), get_time()
        chain, peers = self._chain, self._chain.directory.peers
        probes = dict(zip(peers, await asyncio.gather(*map(self._probe, peers)), strict=True))
        online = {operator for operators, _ in probes.values() for operator in operators}
        if self._is_shared:
            online |= chain.stakes.keys() - {operator for peer in peers for operator in peer.operators}
        verdicts = await reader.fetch_affordable_verdicts(online or chain.stakes, chain.prices)
        funds = {
            url: await reader.fetch_funds(account, chain.prices) if account else None
            for url, account in self._relayers.get_accounts().items()
        }
        return [
            checks.check_quorum(chain, online),
            checks.check_gateways(
                {peer.url: problem for peer, (_, problem) in probes.items()}, is_shared=self._is_shared
            ),
            checks.check_gas(verdicts, chain.prices.price),
            checks.check_relayers(funds),
        ]

    async def _probe(self, peer: Peer) -> tuple[frozenset[OperatorId], str]:
        """Return the operators that are online at a gateway, or else its problem."""
        try:
            handshake = await self._client.fetch_handshake(peer, tries=2)
            operators = confirm_peer(peer, handshake, self._domain).operators
        except Retry as error:
            is_wrong = error.reason is Reason.WRONG_GATEWAY
            return frozenset(), "is not its operator's gateway" if is_wrong else "does not respond"
        return (operators, "") if handshake.is_ready else (frozenset(), "waits for its broker, store or RPC node")

    def _publish(self, found: Sequence[StatusCheck], notice: str = "") -> None:
        can_pay, before = all(one.state is not CheckState.FAILING for one in found), (self.status.checks, self.notice)
        if can_pay:
            self._starting_until = -math.inf
        self.notice = notice or (STARTING if self._is_starting else "")
        self.status = NetworkStatus(can_pay, to_time(self._runtime.now_ms()), tuple(found))
        self._failing.clear()
        for one in found:
            self._failing.labels(check=one.name).set(one.state is CheckState.FAILING)
        if (self.status.checks, self.notice) != before:
            self._announce()
