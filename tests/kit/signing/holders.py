"""Processes that share a voting key, each with a lease on the memory bus; and a client that asks one of them."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Final

from services.signer.handlers import VoteDesk
from services.signer.wiring import serve_votes
from tests.kit.chain.deployment import DOMAIN
from tests.kit.signing.values import KEYS, make_signer, open_log
from tests.kit.waiting import until
from zarathustra.bus.lease import Lease
from zarathustra.bus.memory import MemoryBroker
from zarathustra.operator.voting import SharedSigner
from zarathustra.signing.address import Certificates
from zarathustra.signing.backends import load_backend
from zarathustra.signing.remote import RemoteSigner, signer_path
from zarathustra.signing.signer import EcdsaSigner
from zarathustra.telemetry.metrics import Metrics

LEASE_TOPIC: Final = "validator.a1.lease.v1"


def open_broker() -> MemoryBroker:
    broker = MemoryBroker()
    broker.create_topic(LEASE_TOPIC, partitions=1)
    return broker


@asynccontextmanager
async def open_candidate(broker: MemoryBroker, log: Path) -> AsyncIterator[tuple[SharedSigner, Lease]]:
    """Open a process that has just got the lease, and does not know yet how others voted.

    Each has a consumer group of its own: so an earlier one does not notice, as if it had been frozen.
    """
    async with (
        broker.consumer(group=log.name, topics=[LEASE_TOPIC]) as consumer,
        Lease("validator.a1.lease", LEASE_TOPIC, consumer, lambda: broker.producer(fence="validator.a1")) as lease,
    ):
        with open_log(log) as vote_log:
            signer = SharedSigner(make_signer(vote_log, load_backend("fast")), lease)

            async def holds() -> bool:
                return await lease.renew(wait_s=0.001) is not None

            await until(holds)
            yield signer, lease


@asynccontextmanager
async def open_holder(broker: MemoryBroker, log: Path) -> AsyncIterator[SharedSigner]:
    """Open a process that has just taken over."""
    async with open_candidate(broker, log) as (signer, lease):
        assert lease.term is not None
        await signer.take_over(lease.term)
        yield signer


@asynccontextmanager
async def open_desk(signer: SharedSigner, listen: str, certificates: Certificates | None = None) -> AsyncIterator[str]:
    """Serve `signer` as its service does, and yield where."""
    routes = VoteDesk(signer, Metrics("signer")).build_routes(signer_path(DOMAIN, signer.operator_id))
    async with serve_votes(routes, listen, certificates) as port:
        yield f"tcp:localhost:{port}" if port else listen


def ask_at(*addresses: str, certificates: Certificates | None = None) -> RemoteSigner:
    """Build the client of KEYS' validator."""
    return RemoteSigner(EcdsaSigner(KEYS.ecdsa, DOMAIN), DOMAIN, addresses, certificates)
