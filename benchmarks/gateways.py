"""Measures a record's delay and an operator's traffic with 3 and 127 peers: `python -m benchmarks.gateways`.

One gateway runs with its production wiring on a real Kafka broker. A second process simulates its peers over HTTP on
loopback: each serves the real route and polls the gateway, and three of them poll for all records. The chain is fake.

    proposal ─▶ Kafka ─▶ gateway ─▶ every peer ─▶ its vote, at once ─▶ gateway ─▶ Kafka ─▶ consumer
                └──────── outbound ────────┘      └───────────────── inbound ─────────────────────┘

The round trip ends with the last peer's vote. It leaves out the network's latency and the peers' own brokers.
"""

import asyncio
import json
import statistics
import sys
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

import aiohttp
import psutil
from aiohttp import web

from devnet.parts.kafka import KafkaBroker
from devnet.parts.ports import find_free_port
from services.gateway.records.intake import Verified
from services.gateway.records.log import RecordLog
from services.gateway.records.pages import PROPOSAL, RECORDS_PATH, TOPICS, Scope, SignedRecord, parse_page
from services.gateway.records.peers import Peers
from services.gateway.records.polling import RELAYS
from services.gateway.records.routes import RecordRoutes
from services.gateway.records.site import Site
from services.gateway.records.tasks import ActiveTasks
from services.gateway.records.wiring import Ports, build_record_jobs
from tests.kit.chain.deployment import DOMAIN
from tests.kit.chain.fake import FakeChain
from tests.kit.chain.gateways import FakeGateways
from tests.kit.chain.tasks import build_task
from tests.kit.metrics import count
from tests.kit.record_sites import build_members, build_proposal_record, build_report, build_vote, get_signer
from zarathustra.bus.kafka.access import BusAccess
from zarathustra.bus.kafka.admin import create_topics
from zarathustra.bus.kafka.member import KafkaConsumer, KafkaProducer
from zarathustra.bus.records import Header, Record
from zarathustra.bus.topics import Profile
from zarathustra.core.task import Task
from zarathustra.core.types import Attempt, Topic
from zarathustra.gateways.client import GatewayClient
from zarathustra.gateways.directory import fetch_directory
from zarathustra.gateways.handshake import HANDSHAKE_PATH, Handshake
from zarathustra.operator.chain_state.head import BlockClock
from zarathustra.runtime.http import serve_http
from zarathustra.runtime.lifecycle import Job, Runtime, now_ms
from zarathustra.store.memory import MemoryStore
from zarathustra.telemetry.log import configure_logging

SIZES: Final = (3, 127)  # peers; with the measured operator, 127 fill an operator set
ROUNDS: Final = 20
PAUSE_SECONDS: Final = 1.0  # between tasks, so that the relays' duplicates are counted and delay no other task
ADDRESS_HEADER: Final = "X-Forwarded-For"


def list_tasks(size: int) -> list[Task]:
    return [build_task(name=(size, number)) for number in range(ROUNDS)]


async def main() -> None:
    configure_logging("benchmark", level="ERROR")
    with TemporaryDirectory() as directory:
        broker = KafkaBroker(Path(directory))
        await broker.start()
        try:
            access = BusAccess(broker.bootstrap_servers)
            await create_topics(access, profile=Profile.TEST, groups=[])
            print(
                "peers | median (maximum) ms: outbound | inbound | round trip | per task: kB in | kB out | CPU ms"
                " | after the first and last task: MiB | open files"
            )
            for size in SIZES:
                await measure(access, size)
        finally:
            await broker.kill()


async def measure(access: BusAccess, size: int) -> None:
    tasks, store, ports = list_tasks(size), MemoryStore(), (find_free_port(), find_free_port())
    async with (
        start_peers(size, *ports) as output,
        run_gateway(access, size, store, *ports) as runtime,
        KafkaProducer(access, client_id="operator") as producer,
        KafkaConsumer(access, group=None, topics=[Topic.ATTESTATIONS]) as consumer,
    ):
        while (
            count(runtime.metrics, "waiting_polls") < size or count(runtime.metrics, "peers", state="connected") < size
        ):
            await asyncio.sleep(0.1)
        cpu_before, rounds, usage, process = time.process_time(), [], [], psutil.Process()
        for task in tasks:
            await store.add(report := build_report(task))
            proposal, started = build_proposal_record(0, task, report), time.monotonic()
            await producer.send([proposal])
            arrived = await wait_for_votes(consumer, task, size)
            await producer.send([build_vote(0, task)])
            voted = json.loads(await output.readline())
            inbound = max(arrived[get_signer(int(number)).operator_id] - at for number, at in voted.items())
            rounds.append((max(voted.values()) - started, inbound, max(arrived.values()) - started))
            await asyncio.sleep(PAUSE_SECONDS)
            usage.append((process.memory_info().rss >> 20, process.num_fds()))
        delays = [f"{1e3 * statistics.median(one):.0f} ({1e3 * max(one):.0f})" for one in zip(*rounds, strict=True)]
        traffic = [count(runtime.metrics, "record_bytes_total", direction=one) for one in ("received", "sent")]
        cpu_ms = 1e3 * (time.process_time() - cpu_before) / ROUNDS
        growth = [f"{first}, {last}" for first, last in zip(usage[0], usage[-1], strict=True)]
        print(size, *delays, *(f"{one / ROUNDS / 1e3:.0f}" for one in traffic), f"{cpu_ms:.0f}", *growth, sep=" | ")


async def wait_for_votes(consumer: KafkaConsumer, task: Task, size: int) -> dict[bytes, float]:
    """Return the time at which each peer's vote on the task arrived from the broker."""
    arrived: dict[bytes, float] = {}
    async with asyncio.timeout(60):
        while len(arrived) < size:
            for delivery in await consumer.fetch(max_records=500, timeout_s=1):
                if delivery.record.key == task.task_id:
                    arrived[delivery.record.headers[Header.OPERATOR]] = time.monotonic()
    return arrived


@asynccontextmanager
async def run_gateway(
    access: BusAccess, size: int, store: MemoryStore, port: int, peers_port: int
) -> AsyncIterator[Runtime]:
    """Run the gateway of operator 0, whose peers are the operators 1 to `size`."""
    chain, runtime = FakeChain(build_members(size + 1)), Runtime("gateway")
    for task in list_tasks(size):
        chain.put_task(task)
    urls = {get_signer(one).operator_id: f"http://127.0.0.1:{peers_port}/{one}" for one in range(1, size + 1)}
    clock, site = BlockClock(chain.fetch_block_number, poll_seconds=2), Site(DOMAIN, ActiveTasks(chain), runtime)
    app = web.Application()
    app.add_routes([RecordRoutes(site, ADDRESS_HEADER).build_route()])
    async with GatewayClient(DOMAIN, may_be_local=True) as client, serve_http(app, f"127.0.0.1:{port}"):
        peers = Peers(partial(fetch_directory, chain, FakeGateways(urls).fetch_urls), client, frozenset(), runtime)
        await peers.refresh()
        consumer = KafkaConsumer(access, group=None, topics={*TOPICS.values()})
        ports = Ports(consumer, KafkaProducer(access, client_id="gateway"), store, store)
        jobs: dict[str, Job] = {
            "clock": partial(clock.run, runtime.stop),
            **build_record_jobs(site, peers, clock, ports),
        }
        running = asyncio.create_task(runtime.run_jobs(jobs))
        try:
            yield runtime
        finally:
            runtime.stop.set()
            await running


@asynccontextmanager
async def start_peers(size: int, port: int, peers_port: int) -> AsyncIterator[asyncio.StreamReader]:
    """Start the peers' process. For each task it prints when each peer voted."""
    command = ("-m", "benchmarks.gateways", str(size), str(port), str(peers_port))
    process = await asyncio.create_subprocess_exec(sys.executable, *command, stdout=asyncio.subprocess.PIPE)
    try:
        assert process.stdout is not None
        await process.stdout.readline()
        yield process.stdout
    finally:
        process.kill()
        await process.wait()


@dataclass
class SimulatedPeers:
    """Peers that vote as soon as they see a proposal. They share one log of all records, as if they were connected."""

    size: int
    gateway_url: str

    def __post_init__(self) -> None:
        numbers = range(1, self.size + 1)
        self.everything, self.logs = RecordLog(), {number: RecordLog() for number in numbers}
        self.votes = {(task.task_id, one): build_vote(one, task) for task in list_tasks(self.size) for one in numbers}
        self.voted: dict[int, float] = {}

    async def on_handshake(self, request: web.Request) -> web.Response:
        operator = get_signer(int(request.match_info["number"])).operator_id
        return web.json_response(Handshake(DOMAIN, frozenset({operator})).to_json())

    async def on_records(self, request: web.Request) -> web.Response:
        scope, query = Scope(request.query["scope"]), request.query
        log = self.everything if scope is Scope.ALL else self.logs[int(request.match_info["number"])]
        return web.Response(body=await log.read(query["after"], Scope.ALL, wait_seconds=int(query["wait"])))

    async def poll(self, session: aiohttp.ClientSession, number: int, scope: Scope) -> None:
        cursor, headers = "", {ADDRESS_HEADER: f"192.0.2.{number}"}
        while True:
            query = {"scope": scope.value, "after": cursor, "wait": "25"}
            try:
                async with session.get(self.gateway_url + RECORDS_PATH, params=query, headers=headers) as response:
                    cursor, records = parse_page(await response.read())
            except aiohttp.ClientError:
                await asyncio.sleep(0.2)  # the gateway starts later
                continue
            if scope is Scope.ALL:
                await asyncio.sleep(0.25)  # as a real feed pauses after duplicates
                continue
            for record in records:
                if number == 1:
                    offer(self.everything, record)
                if record.type == PROPOSAL:
                    self.vote(number, self.votes[record.task_id, number])

    def vote(self, number: int, vote: Record) -> None:
        for log in (self.logs[number], self.everything):
            offer(log, SignedRecord.from_bus(vote, now_ms()))
        self.voted[number] = time.monotonic()  # the same clock in all processes
        if len(self.voted) == self.size:
            print(json.dumps(self.voted), flush=True)
            self.voted = {}

    async def run(self, port: int) -> None:
        app = web.Application()
        app.router.add_get("/{number}" + HANDSHAKE_PATH, self.on_handshake)
        app.router.add_get("/{number}" + RECORDS_PATH, self.on_records)
        connector = aiohttp.TCPConnector(limit=0)
        async with serve_http(app, f"127.0.0.1:{port}"), aiohttp.ClientSession(connector=connector) as session:
            print("ready", flush=True)
            polls = [self.poll(session, number, Scope.LOCAL) for number in self.logs]
            await asyncio.gather(*polls, *(self.poll(session, one, Scope.ALL) for one in range(1, RELAYS + 1)))


def offer(log: RecordLog, signed: SignedRecord) -> None:
    """Put a record into a simulated peer's log, without the checks that the measured gateway makes."""
    log.offer(log.add(Verified(signed, Record("", b"", b""), Attempt(0), None)), signed)


if __name__ == "__main__":
    if len(sys.argv) == 1:
        asyncio.run(main())
    else:
        asyncio.run(SimulatedPeers(int(sys.argv[1]), f"http://127.0.0.1:{sys.argv[2]}").run(int(sys.argv[3])))
