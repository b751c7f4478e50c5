"""Builds and starts the upload service: its RPC and IPFS clients, HTTP routes and pinning job."""

from contextlib import AsyncExitStack
from typing import Final

from services.gateway.competitions import Competitions
from services.gateway.handlers import Quotas, UploadService, build_middleware
from services.gateway.pinning import NoSource, Pinner
from services.gateway.records.wiring import open_exchange
from services.gateway.settings import Settings
from zarathustra.chain.deployments.deployment import load_record
from zarathustra.chain.events.search import EventSearch
from zarathustra.chain.market import MarketReader
from zarathustra.chain.reader import ChainTaskReader
from zarathustra.core.reasons import Reason
from zarathustra.runtime.lifecycle import Job, Runtime, serve
from zarathustra.runtime.probes import Probe, run_probe_loop
from zarathustra.runtime.rate_limits.per_client import RateLimiter
from zarathustra.runtime.rpc_nodes import open_nodes
from zarathustra.store.endpoints import list_endpoints
from zarathustra.store.fetch import Fetcher
from zarathustra.store.writer import Writer

HOUR: Final = 3_600.0


async def start(settings: Settings, runtime: Runtime) -> None:
    """Run the upload service until it is stopped."""
    record = load_record(settings.deployment_file)
    async with (
        open_nodes(settings.eth_rpc_urls, record, runtime.metrics) as rpc,
        Fetcher(list_endpoints(settings.ipfs_api_url)) as artefacts,
        AsyncExitStack() as stack,
    ):
        deployment = record.deployment
        writer = Writer(settings.ipfs_api_url, source=NoSource())
        market = MarketReader(rpc, deployment)
        quotas, competitions = build_quotas(settings), Competitions(rpc, deployment, artefacts)
        box = UploadService(
            market.fetch_project, artefacts, writer, quotas, competitions=competitions, owners=settings.owners
        )
        tasks = ChainTaskReader(rpc, deployment)
        pinner = Pinner(
            EventSearch(rpc, deployment).find_named_files,
            writer,
            runtime,
            fetch_head=tasks.fetch_block_number,
            fetch_project=market.fetch_stored_project,
            chain_id=deployment.chain_id,
            probe_store=artefacts.probe,
            first=deployment.deployed_at,
        )
        probes = {
            "chain": Probe(tasks.fetch_block_number, Reason.RPC_UNREACHABLE),
            "store": Probe(artefacts.probe, Reason.UNAVAILABLE),
        }
        jobs: dict[str, Job] = {"pins": pinner.run, "probes": lambda: run_probe_loop(probes, runtime)}
        routes = box.build_routes()
        if settings.operators:
            header = settings.client_address_header
            exchange = await stack.enter_async_context(
                open_exchange(
                    settings, runtime, rpc, deployment, artefacts=artefacts, writer=writer, address_header=header
                )
            )
            jobs, routes = jobs | exchange.jobs, routes + exchange.routes
        await serve(runtime, settings.http_listen, jobs, routes, middlewares=[build_middleware(runtime.metrics)])


def build_quotas(settings: Settings) -> Quotas:
    """Build the upload rate limiters from the settings."""
    return Quotas(
        requests=RateLimiter(settings.requests_per_minute),
        address_bytes=RateLimiter(settings.address_bytes, window_seconds=HOUR),
        project_bytes=RateLimiter(settings.project_bytes, window_seconds=HOUR),
        address_header=settings.client_address_header,
    )
