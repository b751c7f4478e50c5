"""Builds and starts the signer service: its voting key, slashing-protection database, leader election and server."""

import asyncio
import os
from collections.abc import AsyncIterator, Iterable
from contextlib import asynccontextmanager

from aiohttp import web

from services.signer.handlers import VoteSigningHandler
from services.signer.settings import Settings
from zarathustra.bus.kafka.access import BusAccess
from zarathustra.bus.kafka.admin import check_topics
from zarathustra.bus.topics import group_name
from zarathustra.chain.deployments.deployment import load_record
from zarathustra.core.digests import Domain
from zarathustra.operator.voting import SharedSigner, open_voting_key, run_in_terms
from zarathustra.runtime.http import SHUTDOWN_SECONDS
from zarathustra.runtime.leader_election import Candidate, build_candidate
from zarathustra.runtime.lifecycle import Job, Runtime, serve
from zarathustra.runtime.probes import probe_bus, run_probe_loop
from zarathustra.signing.address import Certificates, parse_address
from zarathustra.signing.keystore import load_ecdsa_keystore
from zarathustra.signing.remote import signer_path


async def start(settings: Settings, runtime: Runtime) -> None:
    """Run the signer until it is stopped."""
    deployment = load_record(settings.deployment_file).deployment
    domain = Domain(deployment.chain_id, deployment.attestation_center)
    signing_key = load_ecdsa_keystore(settings.operator_key_file, settings.operator_key_password.reveal())
    with open_voting_key(settings.voting_key, signing_key, domain) as signer:
        # Validators that hold the key themselves use the same lease, so only one of all these processes votes.
        group = group_name("validator", signer.operator_id)
        candidate = build_candidate(settings.bus_access, group, runtime, instance_id=settings.kafka_instance_id)
        await check_topics(settings.bus_access, [candidate.lease.topic])
        shared = SharedSigner(signer, candidate.lease)
        routes = VoteSigningHandler(shared, runtime.metrics).build_routes(signer_path(domain, signer.operator_id))
        async with serve_votes(routes, settings.signer_listen, settings.certificates):
            await serve(runtime, settings.http_listen, build_jobs(runtime, candidate, shared, settings.bus_access))


def build_jobs(
    runtime: Runtime, candidate: Candidate, signer: SharedSigner, access: BusAccess | None = None
) -> dict[str, Job]:
    """Build the signer's leader election and health check jobs. `signer` must use the lease of `candidate`."""

    async def idle_while_leader(over: asyncio.Event) -> None:
        await over.wait()  # the HTTP handlers do the work

    return {
        "lease": lambda: run_in_terms(signer, candidate, "signer", idle_while_leader),
        "probes": lambda: run_probe_loop({"bus": probe_bus(candidate.consumer, access)}, runtime),
    }


@asynccontextmanager
async def serve_votes(
    routes: Iterable[web.RouteDef], listen: str, certificates: Certificates | None = None
) -> AsyncIterator[int]:
    """Serve the signing routes on `listen`, and yield the port, or 0 for a Unix socket.

    Raises Invalid(BAD_SETTING) if `listen` is not an acceptable address.
    """
    address = parse_address(listen, has_certificates=certificates is not None)
    tls = None if certificates is None else certificates.build_server_context()
    app = web.Application()
    app.add_routes(routes)
    runner = web.AppRunner(app, access_log=None, shutdown_timeout=SHUTDOWN_SECONDS)
    await runner.setup()
    try:
        if address.socket_path:
            await web.UnixSite(runner, address.socket_path).start()
            os.chmod(address.socket_path, 0o660)
            yield 0
        else:
            await web.TCPSite(runner, address.host, address.port, ssl_context=tls).start()
            yield runner.addresses[0][1]
    finally:
        await runner.cleanup()
