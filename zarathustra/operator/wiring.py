"""Settings and chain clients shared by all services of an operator."""

from collections import deque
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass
from functools import cache, partial
from pathlib import Path
from typing import Final

from zarathustra.bus.lease import Lease
from zarathustra.chain.calls import fetch_head
from zarathustra.chain.deployments.deployment import load_record
from zarathustra.chain.events.activity import fetch_has_events
from zarathustra.chain.nodes.gathering import BatchingRpc
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.operator_sender import ChainTaskSender
from zarathustra.chain.port import Deployment
from zarathustra.chain.reader import ChainTaskReader
from zarathustra.chain.recent_blocks import RecentBlocks
from zarathustra.chain.sending.service_sender import ServiceSender
from zarathustra.chain.sending.transactions import DEFAULT_MAX_FEE, Intent
from zarathustra.core.digests import Domain
from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import BlockNumber, Wei
from zarathustra.operator.chain_state.head import BlockClock
from zarathustra.runtime.bus_settings import BusSettings
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.runtime.rpc_nodes import open_nodes
from zarathustra.runtime.settings import Secret, setting
from zarathustra.signing.backends import FAST, load_backend
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.signing.keystore import load_ecdsa_keystore

CHAIN: Final = "chain"  # the name in /readyz
GWEI: Final = 10**9
REMEMBERED_HEADS: Final = 16  # nodes at different heights may alternate, which must not count as a new block


@dataclass(frozen=True, kw_only=True)
class OperatorSettings(BusSettings):
    """Settings of every service that acts for an operator."""

    # Providers put API keys into URLs, and settings are logged.
    eth_rpc_urls: Secret = setting("the operator's own RPC nodes, comma-separated, in failover order")
    deployment_file: Path = setting("chain id, contract addresses and first block, JSON")
    operator_key_file: Path = setting("web3 v3 keystore of the operator's signing (ECDSA) key")
    operator_key_password: Secret = setting("password of that keystore")
    poll_seconds: float = setting(
        "interval between polls for the chain head during work; on Ethereum, only while a block is late", default=2.0
    )
    max_head_seconds: float = setting("time without a new block after which the service is not ready", default=300.0)
    retry_delay_ms: int = setting("delay before the first retry of a failed record", default=1_000)
    log_level: str = setting("minimum log level", default="INFO")
    trace_url: str | None = setting("collector for traces (OTLP), `http://host:4318/v1/traces`", default=None)

    @property
    def watches_events(self) -> bool:
        """Whether the service finds its work on chain, and so must check for contract events while it is idle."""
        return False


@dataclass(frozen=True, kw_only=True)
class GasSettings:
    """Settings of the services that send transactions."""

    max_gas_gwei: float = setting(
        "highest gas price that a transaction offers; nothing is sent while the base fee is higher",
        default=DEFAULT_MAX_FEE / GWEI,
    )

    @property
    def max_fee(self) -> Wei:
        return Wei(round(self.max_gas_gwei * GWEI))

    def list_contradictions(self) -> list[str]:
        return [] if self.max_fee > 0 else ["MAX_GAS_GWEI must be above 0"]


@dataclass(frozen=True)
class OperatorChain:
    """An operator's connection to the chain: RPC client, task reader and block clock. Run `clock.run` as a job."""

    rpc: Rpc
    reader: ChainTaskReader
    clock: BlockClock
    deployment: Deployment
    domain: Domain  # AttestationCenter's


@asynccontextmanager
async def open_chain(settings: OperatorSettings, runtime: Runtime) -> AsyncIterator[OperatorChain]:
    """Connect to the operator's RPC nodes and yield an `OperatorChain`.

    Raises Invalid if the chain or the contracts are not the expected ones, and Retry if no node is ready.
    """
    record = load_record(settings.deployment_file)
    async with open_nodes(settings.eth_rpc_urls, record, runtime.metrics) as rpc:
        yield build_chain(settings, runtime, rpc, record.deployment)


def build_chain(settings: OperatorSettings, runtime: Runtime, rpc: Rpc, deployment: Deployment) -> OperatorChain:
    """Build an `OperatorChain` on an open RPC client."""
    rpc = RecentBlocks(BatchingRpc(rpc), deployment, runtime.now_ms)
    reader = ChainTaskReader(rpc, deployment, on_unknown_market=_build_market_alarm(runtime))
    watch = HeadWatch(HeadAge(rpc, runtime).fetch_block_number, runtime, max_seconds=settings.max_head_seconds)
    check = partial(fetch_has_events, rpc, deployment) if settings.watches_events else None
    clock = BlockClock(
        watch.fetch, poll_seconds=settings.poll_seconds, fetch_has_events=check, get_slot_wait=rpc.get_slot_wait
    )
    runtime.metrics.gauge("head_block", "Latest block number on the operator's RPC node").set_function(
        lambda: clock.latest
    )
    return OperatorChain(
        rpc=rpc,
        reader=reader,
        clock=clock,
        deployment=deployment,
        domain=Domain(deployment.chain_id, deployment.attestation_center),
    )


def _build_market_alarm(runtime: Runtime) -> Callable[[int], None]:
    """Build the callback for a task whose market the deployment file lacks. It reports each market once."""
    unknown = runtime.metrics.gauge(
        "unknown_market", "1 for a market that has a task, but is not in the deployment file", ["market"]
    )

    @cache
    def report(market: int) -> None:
        unknown.labels(market=str(market)).set(1)
        runtime.log.error("Deployment file lacks a market", reason=Reason.UNKNOWN_MARKET.code, market=market)

    return report


async def follow_chain(chain: OperatorChain, runtime: Runtime) -> None:
    """Poll the chain head until the service stops. The service is ready only while new blocks keep arriving."""
    runtime.health.wait_for(CHAIN, Reason.RPC_UNREACHABLE.code)
    await chain.clock.run(runtime.stop)


class HeadAge:
    """Exports the age of the polled head. A node that is late still delivers new blocks, so only their age shows it."""

    def __init__(self, rpc: Rpc, runtime: Runtime) -> None:
        self._poll = rpc.poll_head if isinstance(rpc, RecentBlocks) else partial(fetch_head, rpc)
        self._now_ms = runtime.now_ms
        self._timestamp_s = runtime.now_ms() // 1000
        self._age = runtime.metrics.gauge("head_age_seconds", "Age of the latest known block at the last poll")

    async def fetch_block_number(self) -> BlockNumber:
        try:
            head = await self._poll()
            self._timestamp_s = head.timestamp_s
            return head.number
        finally:
            self._age.set(max(0, self._now_ms() // 1000 - self._timestamp_s))


class HeadWatch:
    """Fetches the block number, and marks the service as not ready if that fails or the head is stale."""

    def __init__(
        self, fetch_block_number: Callable[[], Awaitable[BlockNumber]], runtime: Runtime, *, max_seconds: float
    ) -> None:
        self._fetch = fetch_block_number
        self._runtime = runtime
        self._max_ms = int(max_seconds * 1000)
        self._heads = deque[BlockNumber](maxlen=REMEMBERED_HEADS)
        self._moved_at_ms = runtime.now_ms()

    async def fetch(self) -> BlockNumber:
        """Fetch the block number and update the service's health. Errors are re-raised."""
        self._runtime.note_turn("clock")
        try:
            head = await self._fetch()
        except Retry as error:
            self._runtime.health.wait_for(CHAIN, error.reason.code)
            raise

        now_ms = self._runtime.now_ms()
        if head not in self._heads:
            self._heads.append(head)
            self._moved_at_ms = now_ms
        self._moved_at_ms = min(self._moved_at_ms, now_ms)  # the machine's clock may be set back
        if now_ms - self._moved_at_ms > self._max_ms:
            self._runtime.health.wait_for(CHAIN, Reason.STALE_HEAD.code)
        else:
            self._runtime.health.fulfil(CHAIN)
        return head


def build_task_sender(
    chain: OperatorChain,
    key: EcdsaSecretKey,
    lease: Lease,
    runtime: Runtime,
    *,
    poll_seconds: float,
    max_fee: Wei = DEFAULT_MAX_FEE,
) -> ChainTaskSender:
    """Build a transaction sender for a key that replicas share. It broadcasts only while this replica is leader."""

    async def confirm_leadership(intent: Intent) -> None:
        await lease.confirm()
        runtime.log.info("Transaction signed", sender=intent.sender, nonce=intent.nonce)

    sender = ServiceSender(
        chain.rpc,
        key.reveal(),
        chain_id=chain.deployment.chain_id,
        on_intent=confirm_leadership,
        poll_s=poll_seconds,
        max_fee=max_fee,
    )
    return ChainTaskSender(sender, chain.deployment, curve=load_backend(FAST))


def load_operator_key(settings: OperatorSettings) -> EcdsaSecretKey:
    """Load and decrypt the operator's ECDSA signing key."""
    return load_ecdsa_keystore(settings.operator_key_file, settings.operator_key_password.reveal())
