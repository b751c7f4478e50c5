"""Builds the gateway's directory of peers, its handshake and, if it has a broker, its exchange of records."""

from collections.abc import AsyncIterator, Callable, Coroutine, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from aiohttp import web

from services.gateway.records.importer import Importer
from services.gateway.records.pages import TOPICS
from services.gateway.records.peers import Peers
from services.gateway.records.polling import Poller
from services.gateway.records.routes import RecordRoutes, build_handshake_route
from services.gateway.records.settings import RecordSettings
from services.gateway.records.site import Site
from services.gateway.records.tail import BrokerTail
from services.gateway.records.tasks import ActiveTasks
from zarathustra.bus.kafka.member import KafkaConsumer, KafkaProducer
from zarathustra.bus.port import Consumer, Producer
from zarathustra.chain.events.activity import fetch_has_events
from zarathustra.chain.gateways import GatewaysReader
from zarathustra.chain.port import Deployment
from zarathustra.chain.reader import ChainTaskReader
from zarathustra.chain.recent_blocks import RecentBlocks
from zarathustra.core.digests import Domain
from zarathustra.core.types import BlockNumber, OperatorId
from zarathustra.gateways.client import GatewayClient
from zarathustra.gateways.directory import fetch_directory
from zarathustra.gateways.handshake import Handshake
from zarathustra.operator.chain_state.head import BlockClock
from zarathustra.runtime.lifecycle import Job, Runtime
from zarathustra.runtime.probes import probe_bus, run_probe_loop
from zarathustra.runtime.stopping import cancel_on_stop
from zarathustra.store.port import ArtefactReader, ArtefactWriter

Endless = Callable[[], Coroutine[Any, Any, None]]


@dataclass(frozen=True)
class Ports:
    """The site's broker and store. The consumer has no group, and neither it nor the producer is open yet."""

    consumer: Consumer
    producer: Producer
    artefacts: ArtefactReader
    writer: ArtefactWriter


@dataclass(frozen=True)
class Exchange:
    """The peers and the block clock, with the public routes and the jobs that the gateway must run."""

    peers: Peers
    clock: BlockClock
    routes: list[web.RouteDef] = field(default_factory=list)
    jobs: dict[str, Job] = field(default_factory=dict)


@asynccontextmanager
async def open_exchange(
    settings: RecordSettings,
    runtime: Runtime,
    rpc: RecentBlocks,
    deployment: Deployment,
    *,
    artefacts: ArtefactReader,
    writer: ArtefactWriter,
    address_header: str | None,
) -> AsyncIterator[Exchange]:
    """Open the client for peers. `artefacts` and `writer` are the site's own store. Kafka need not be up yet."""
    domain = Domain(deployment.chain_id, deployment.attestation_center)
    reader, own = ChainTaskReader(rpc, deployment), frozenset(OperatorId(one) for one in settings.operators)
    clock = build_clock(rpc, deployment, settings.poll_seconds)
    fetch = partial(fetch_directory, reader, GatewaysReader(rpc, deployment).fetch_urls)
    async with GatewayClient(domain, networks=settings.parse_peer_networks()) as client:
        peers = Peers(fetch, client, own, runtime)
        runtime.metrics.gauge("mirror", "1 if the gateway serves no operator, and only copies").set(
            settings.mirror and not own
        )
        handshake = build_handshake_route(Handshake(domain, own), lambda: runtime.health.is_ready)
        exchange = Exchange(peers, clock, [handshake])
        exchange.jobs["peer-clock"] = partial(clock.run, runtime.stop)
        exchange.jobs["peers"] = partial(cancel_on_stop, partial(peers.run, clock), runtime.stop)
        if settings.kafka_bootstrap_servers:
            access, site = settings.bus_access, Site(domain, ActiveTasks(reader), runtime)
            consumer = KafkaConsumer(access, group=None, topics={*TOPICS.values()})
            ports = Ports(consumer, KafkaProducer(access, client_id="gateway"), artefacts, writer)
            exchange.routes.append(RecordRoutes(site, address_header).build_route())
            exchange.jobs.update(build_record_jobs(site, peers, clock, ports))
        yield exchange


def build_clock(rpc: RecentBlocks, deployment: Deployment, poll_seconds: float) -> BlockClock:
    async def poll() -> BlockNumber:
        return (await rpc.poll_head()).number

    check = partial(fetch_has_events, rpc, deployment)
    return BlockClock(poll, poll_seconds=poll_seconds, fetch_has_events=check, get_slot_wait=rpc.get_slot_wait)


def build_record_jobs(site: Site, peers: Peers, clock: BlockClock, ports: Ports) -> Mapping[str, Job]:
    """Build the jobs that move records between the broker, the log and the peers."""
    runtime = site.runtime
    tail = BrokerTail(site, ports.consumer, ports.artefacts, peers)
    importer = Importer(site, ports.producer, ports.writer)
    poller = Poller(site, peers, importer)

    async def poll() -> None:
        try:
            await tail.caught_up.wait()
            await poller.run()
        finally:
            site.log.wake_readers()

    listeners = (partial(site.log.retain, site.tasks), tail.on_block, poller.on_block)
    endless: dict[str, Endless] = {
        "open-tasks": partial(site.tasks.run, clock, listeners),
        "broker-tail": tail.run,
        "peer-polls": poll,
        "imported-reports": importer.store_reports,
        "imported-records": importer.write_records,
    }
    jobs: dict[str, Job] = {name: partial(cancel_on_stop, work, runtime.stop) for name, work in endless.items()}
    return jobs | {"bus-probe": partial(run_probe_loop, {"bus": probe_bus(ports.consumer)}, runtime)}
