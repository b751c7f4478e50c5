"""Signers that share a voting key through a lease on the in-memory bus, and a client for them."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Final

from services.signer.handlers import VoteSigningHandler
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
    """Open a signer that has just acquired the lease, but has not yet read the votes of previous holders.

    Each signer has its own consumer group, so the previous holder does not notice, as if it were frozen.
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
    """Open a signer that has acquired the lease and completed the takeover."""
    async with open_candidate(broker, log) as (signer, lease):
        assert lease.term is not None
        await signer.take_over(lease.term)
        yield signer


@asynccontextmanager
async def open_desk(signer: SharedSigner, listen: str, certificates: Certificates | None = None) -> AsyncIterator[str]:
    """Serve `signer` as the signer service does, and yield its address."""
    routes = VoteSigningHandler(signer, Metrics("signer")).build_routes(signer_path(DOMAIN, signer.operator_id))
    async with serve_votes(routes, listen, certificates) as port:
        yield f"tcp:localhost:{port}" if port else listen


def ask_at(*addresses: str, certificates: Certificates | None = None) -> RemoteSigner:
    """Build a remote signer client for the operator with KEYS."""
    return RemoteSigner(EcdsaSigner(KEYS.ecdsa, DOMAIN), DOMAIN, addresses, certificates)
