"""Assembles the portal: the bus consumer, the database, the background jobs and the HTTP routes."""

from collections.abc import Iterable
from contextlib import nullcontext
from dataclasses import dataclass
from functools import partial
from typing import Final

from aiohttp import web
from aiohttp.typedefs import Middleware

from services.portal.agreement import Agreement
from services.portal.api.accounts import build_account_endpoints
from services.portal.api.endpoints import build_api, build_endpoints, build_health
from services.portal.api.feed import Feed
from services.portal.api.responses import Bodies, build_middlewares, take_turns
from services.portal.api.restaking import RestakingReader
from services.portal.api.standings import build_standing_endpoints
from services.portal.api.updates import build_update_endpoints
from services.portal.artefacts import FileFetcher, Find, build_finders
from services.portal.deposits import DepositStops
from services.portal.derived.runner import Runner
from services.portal.downloads import Downloads
from services.portal.entry_template import EntryTemplates
from services.portal.gateways import GatewayList
from services.portal.handlers import Pages
from services.portal.manual import Manual
from services.portal.model_usage import fetch_usage
from services.portal.network_file import apply_network_file
from services.portal.pages.data import DataPages
from services.portal.projection.database import Database, open_database
from services.portal.projection.follow import TOPICS, Follower, read_offsets
from services.portal.projection.tables import USAGE
from services.portal.relayers import Relayers
from services.portal.sealed_models import RecipientList
from services.portal.settings import Settings
from services.portal.status.monitor import StatusMonitor
from services.portal.takedown import AllowedFiles, Takedowns
from zarathustra.bus.kafka.batches import skip_short_records
from zarathustra.bus.kafka.member import KafkaConsumer
from zarathustra.bus.port import Consumer
from zarathustra.chain.deployments.deployment import DeploymentRecord, load_record
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.operator_keys import OperatorKeysReader
from zarathustra.chain.port import Deployment
from zarathustra.chain.token_reader import TokenReader
from zarathustra.core.types import ZERO_ADDRESS
from zarathustra.runtime.denylist import open_denylist
from zarathustra.runtime.lifecycle import Job, Runtime, serve
from zarathustra.runtime.probes import probe_bus, run_probe_loop
from zarathustra.runtime.rate_limits.per_client import ConcurrencyLimiter, RateLimiter, name_client
from zarathustra.runtime.rpc_nodes import open_nodes
from zarathustra.store.endpoints import list_endpoints
from zarathustra.store.fetch import Fetcher
from zarathustra.store.port import ArtefactSource

DEFAULT_DATABASE: Final = "sqlite:///portal.sqlite"
MAX_BODIES: Final = 50  # cached responses; most have about 40 kB, but an attacker can request some of 1 MB
MAX_STREAMS: Final = 50  # per IP address, which an office may share; one client must not use up the feed's slots


@dataclass(frozen=True)
class Portal:
    """An assembled portal: its background jobs, HTTP routes and middlewares."""

    jobs: dict[str, Job]
    routes: Iterable[web.RouteDef]
    middlewares: Iterable[Middleware]


async def start(settings: Settings, runtime: Runtime) -> None:
    """Connect to Kafka, the database, IPFS and the chain, and serve until stopped."""
    record = load_record(settings.deployment_file)
    nodes = open_nodes(settings.eth_rpc_urls, record, runtime.metrics) if settings.eth_rpc_urls else nullcontext()
    async with (
        nodes as rpc,
        open_database(get_database_url(settings)) as database,
        Fetcher(list_endpoints(settings.ipfs_api_url, settings.ipfs_gateway_urls)) as artefacts,
    ):
        skip_short_records()
        starts = await read_offsets(database)
        async with KafkaConsumer(settings.bus_access, group=None, topics=TOPICS, starts=starts) as consumer:
            portal = build_portal(
                settings, runtime, record.deployment, database, consumer, artefacts, rpc=rpc, record=record
            )
            await serve(runtime, settings.http_listen, portal.jobs, portal.routes, middlewares=portal.middlewares)


def get_database_url(settings: Settings) -> str:
    """Return the configured database URL; by default an SQLite file in the working directory."""
    return settings.database_url.reveal() if settings.database_url else DEFAULT_DATABASE


def build_portal(
    settings: Settings,
    runtime: Runtime,
    deployment: Deployment,
    database: Database,
    consumer: Consumer,
    artefacts: ArtefactSource,
    *,
    rpc: Rpc | None = None,
    record: DeploymentRecord | None = None,
) -> Portal:
    """Build the portal's jobs and routes from open Kafka, database and IPFS clients, which tests can fake.

    Without `rpc`, the portal neither compares its data with the chain nor serves the signed evidence for verdicts.
    Without the deployment `record`, it does not serve the network configuration file.
    """
    settings, published = apply_network_file(settings, record) if record else (settings, None)
    feed, bodies = Feed(database, runtime), Bodies(MAX_BODIES)

    def announce() -> None:
        bodies.clear()  # first, because clients reload as soon as they are notified
        feed.announce()

    denylist = open_denylist(settings, runtime.metrics)
    artefacts = AllowedFiles(artefacts, denylist)
    runner = Runner(artefacts)
    takedowns = Takedowns(denylist, database, runner.clear)
    follower = Follower(consumer, database, deployment, runtime, announce=announce)
    tokens = None if rpc is None else TokenReader(rpc, settings.tokens)
    finders: dict[str, Find] = {**build_finders(artefacts, tokens), USAGE: partial(fetch_usage, artefacts)}
    keeper = FileFetcher(database, finders, runtime, announce=announce)
    agreement = Agreement(database, deployment, rpc, runtime)
    health = build_health(runtime, deployment.chain_id, follower.count_behind, agreement)
    relayers = Relayers(settings, deployment, database, runtime, bodies.clear)
    downloads = Downloads(
        database,
        artefacts,
        settings,
        deployment,
        record=record,
        network_file=published,
        rpc=rpc,
        relayers=relayers,
    )
    stake_token = record.parameters.stake_token if record else ZERO_ADDRESS
    restaking = RestakingReader(rpc, deployment, runtime, announce, token=stake_token)
    gateways = [web.get("/gateways.json", GatewayList(rpc, deployment).on_list)] if rpc and deployment.gateways else []
    pages = Pages(database, bodies, deployment, agreement, downloads, restaking=restaking, has_gateways=bool(gateways))
    deposits = DepositStops(rpc, deployment, runtime, announce)
    monitor = StatusMonitor(settings, deployment, database, rpc, relayers, runtime, bodies.clear)
    pages.renderer.share(monitor=monitor, can_seal=rpc is not None)
    pages.renderer.share(relayers=relayers, deposits=deposits)
    rate_limiter, streams = RateLimiter(settings.requests_per_minute), ConcurrencyLimiter(MAX_STREAMS)

    def name_reader(request: web.Request) -> str:
        return name_client(request, settings.client_address_header)

    async def on_events(request: web.Request) -> web.StreamResponse:
        with streams.hold(name_reader(request)):
            return await feed.on_events(request)

    endpoints = [
        *build_endpoints(deployment.get_release),
        restaking.build_endpoint(),
        *build_account_endpoints(deployment),
        health,
    ]
    endpoints.append(monitor.build_endpoint())
    endpoints += build_standing_endpoints(relayers)
    endpoints += build_update_endpoints(denylist)
    answers = [*build_api(database, bodies, endpoints), *pages.build_routes(denylist)]
    data_pages = DataPages(database, pages.renderer, runner, name_reader, downloads.on_file)
    files = [
        *data_pages.build_routes(),
        *downloads.build_routes(),
        *gateways,
        *Manual(downloads.find_url).build_routes(),
    ]
    if rpc and deployment.operator_keys:
        files.append(RecipientList(database, OperatorKeysReader(rpc, deployment)).build_route())
    files.append(EntryTemplates(database, artefacts).build_route())
    return Portal(
        jobs={
            "follow": lambda: follower.run(runtime.stop),
            "files": lambda: keeper.run(runtime.stop, takedowns.apply),
            "agreement": lambda: agreement.run(runtime.stop),
            "restaking": restaking.run,
            "relayers": relayers.run,
            "deposits": deposits.run,
            "status": monitor.run,
            "probes": lambda: run_probe_loop({"bus": probe_bus(consumer)}, runtime),
        },
        routes=[*take_turns(answers, name_reader), web.get("/v1/events", on_events), *files],
        middlewares=[
            *build_middlewares(lambda request: rate_limiter.take(name_reader(request)), pages.show_problem),
            takedowns.build_middleware(),
        ],
    )
