"""Builds and starts the gateway. Without `OPERATORS` or `MIRROR` it is a plain upload service, which has no peers."""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from functools import partial
from typing import Final

from aiohttp import web

from services.gateway.competitions import Competitions
from services.gateway.files.private import OwnFiles
from services.gateway.files.public import PublicFiles
from services.gateway.files.uploads import FileUploads
from services.gateway.files.wiring import open_replicator
from services.gateway.handlers import OwnStore, Quotas, UploadHandlers, build_middleware
from services.gateway.pinning import Pinner
from services.gateway.records.wiring import open_exchange
from services.gateway.settings import Settings
from services.gateway.waking import build_waking_middleware
from zarathustra.chain.deployments.deployment import load_record
from zarathustra.chain.events.file_events import EventCursor
from zarathustra.chain.market import MarketReader
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.port import Deployment
from zarathustra.chain.reader import ChainTaskReader
from zarathustra.chain.recent_blocks import RecentBlocks
from zarathustra.core.project_history import KEPT_BLOCKS
from zarathustra.core.reasons import Reason
from zarathustra.runtime.http import MAX_BODY_BYTES, serve_http
from zarathustra.runtime.lifecycle import Job, Runtime, serve
from zarathustra.runtime.probes import Probe, run_probe_loop
from zarathustra.runtime.rate_limits.connections import compute_max_connections
from zarathustra.runtime.rate_limits.per_client import RateLimiter
from zarathustra.runtime.rpc_nodes import open_nodes
from zarathustra.runtime.stopping import cancel_on_stop
from zarathustra.store.endpoints import list_endpoints
from zarathustra.store.fetch import Fetcher
from zarathustra.store.writer import NoSource, Writer

HOUR: Final = 3_600.0


@dataclass(frozen=True)
class Clients:
    """The open clients of the operator's RPC nodes and store."""

    rpc: Rpc
    deployment: Deployment
    artefacts: Fetcher
    writer: Writer


async def start(settings: Settings, runtime: Runtime) -> None:
    """Run the gateway until it is stopped."""
    record = load_record(settings.deployment_file)
    async with (
        open_nodes(settings.eth_rpc_urls, record, runtime.metrics) as rpc,
        Fetcher(list_endpoints(settings.ipfs_api_url)) as artefacts,
    ):
        clients = Clients(rpc, record.deployment, artefacts, Writer(settings.ipfs_api_url, source=NoSource()))
        run = run_gateway if settings.operators or settings.mirror else run_upload_service
        await run(settings, runtime, clients)


async def run_gateway(settings: Settings, runtime: Runtime, clients: Clients) -> None:
    """Serve peers and users on the public port, and the operator's own services on the private one."""
    rpc, deployment, writer, header = clients.rpc, clients.deployment, clients.writer, settings.client_address_header
    recent = RecentBlocks(rpc, deployment, runtime.now_ms)  # not for uploads, whose senders may know a newer block
    async with (
        # An operator without a gateway keeps its reports in a store of its own.
        Fetcher(list_endpoints(settings.ipfs_api_url, settings.ipfs_gateway_urls)) as reports,
        open_exchange(
            settings, runtime, recent, deployment, artefacts=reports, writer=writer, address_header=header
        ) as exchange,
        open_replicator(settings, runtime, recent, deployment, exchange.peers, writer) as (replicator, catalog),
    ):
        own, quotas = OwnFiles(replicator), build_quotas(settings)
        uploads = UploadHandlers(
            catalog.fetch_project,
            own,
            writer,
            quotas,
            competitions=Competitions(rpc, deployment, own),
            owners=settings.owners,
            store=OwnStore(
                replicator.site.inventory.store.find_block,
                replicator.note_stored,
                replicator.validate_queued,
                replicator.site.denylist,
            ),
        )
        projects = FileUploads(replicator, uploads.receiver, writer, quotas)
        limits = {"download_bytes": settings.download_bytes, "traffic_bytes": settings.traffic_bytes}
        files = PublicFiles(replicator, header, **limits)
        middlewares = [build_middleware(runtime.metrics), build_waking_middleware(exchange.clock, replicator)]
        public = web.Application(middlewares=middlewares, client_max_size=MAX_BODY_BYTES)
        public.add_routes([*uploads.build_routes(), *projects.build_routes(), *files.build_routes(), *exchange.routes])
        replicate = partial(
            cancel_on_stop, partial(replicator.run, settings.poll_seconds, exchange.clock), runtime.stop
        )
        probes = build_probes(runtime, clients, exchange.clock.probe)
        jobs: dict[str, Job] = {**exchange.jobs, "probes": probes, "files": replicate}
        async with serve_http(public, settings.public_listen, max_connections=compute_max_connections()) as port:
            runtime.log.info("Public port opened", public_port=port)
            await serve(runtime, settings.http_listen, jobs, own.build_routes(), middlewares=middlewares)


async def run_upload_service(settings: Settings, runtime: Runtime, clients: Clients) -> None:
    """Accept uploads into the store, and pin those that the chain names."""
    if settings.denylist_file:
        runtime.log.warning("DENYLIST_FILE is ignored, because a plain upload service serves no files")
    rpc, deployment, artefacts, writer = clients.rpc, clients.deployment, clients.artefacts, clients.writer
    market, competitions = MarketReader(rpc, deployment), Competitions(rpc, deployment, artefacts)
    quotas = build_quotas(settings)
    uploads = UploadHandlers(
        market.fetch_project, artefacts, writer, quotas, competitions=competitions, owners=settings.owners
    )
    fetch_head = ChainTaskReader(rpc, deployment).fetch_block_number
    pinner = Pinner(
        EventCursor(rpc, deployment),
        writer,
        runtime,
        fetch_head=fetch_head,
        fetch_project=market.fetch_stored_project,
        chain_id=deployment.chain_id,
        probe_store=artefacts.probe,
        kept_blocks=await market.scale_blocks(KEPT_BLOCKS),
    )
    jobs = {"probes": build_probes(runtime, clients, fetch_head), "pins": pinner.run}
    middlewares = [build_middleware(runtime.metrics)]
    await serve(runtime, settings.http_listen, jobs, uploads.build_routes(), middlewares=middlewares)


def build_probes(runtime: Runtime, clients: Clients, probe_chain: Callable[[], Awaitable[object]]) -> Job:
    """Build the job that checks the health of the RPC node and the store."""
    probes = {
        "chain": Probe(probe_chain, Reason.RPC_UNREACHABLE),
        "store": Probe(clients.artefacts.probe, Reason.UNAVAILABLE),
    }
    return partial(run_probe_loop, probes, runtime)


def build_quotas(settings: Settings) -> Quotas:
    """Build the upload rate limiters from the settings."""
    return Quotas(
        requests=RateLimiter(settings.requests_per_minute),
        address_bytes=RateLimiter(settings.address_bytes, window_seconds=HOUR),
        project_bytes=RateLimiter(settings.project_bytes, window_seconds=HOUR),
        address_header=settings.client_address_header,
    )
