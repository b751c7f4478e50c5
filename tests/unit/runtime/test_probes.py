"""Tests that a service turns unready and warns once when a dependency is down, and recovers with it."""

import asyncio
import io
import json
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass

from tests.kit.simulated_time import simulate
from tests.kit.waiting import until
from zarathustra.bus.memory import MemoryBroker, MemoryConsumer
from zarathustra.bus.records import Partition
from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.runtime.probes import PROBE_PAUSE_S, PROBE_TIMEOUT_S, Probe, probe_bus, run_probe_loop
from zarathustra.telemetry.log import configure_logging


@dataclass
class Dependency:
    is_there: bool = True
    asked: int = 0

    async def ask(self) -> None:
        self.asked += 1
        if not self.is_there:
            raise Retry(Reason.UNAVAILABLE, "ask")


@asynccontextmanager
async def probing(dependency: Dependency, runtime: Runtime) -> AsyncIterator[None]:
    probes = {"store": Probe(dependency.ask, Reason.UNAVAILABLE)}
    job = asyncio.create_task(run_probe_loop(probes, runtime, pause_s=0.001))
    try:
        yield
    finally:
        runtime.stop.set()
        await job


async def test_health_tracks_dependency_outage_and_recovery() -> None:
    dependency, runtime = Dependency(is_there=False), Runtime("test")
    async with probing(dependency, runtime):
        await until(lambda: runtime.health.get_unmet_conditions() == {"store": "unavailable"})
        dependency.is_there = True
        await until(lambda: runtime.health.is_ready)
        dependency.is_there = False
        await until(lambda: not runtime.health.is_ready)


async def test_continuing_outage_logs_one_warning() -> None:
    log = io.StringIO()
    configure_logging("test", stream=log)
    dependency, runtime = Dependency(is_there=False), Runtime("test")
    async with probing(dependency, runtime):
        await until(lambda: dependency.asked > 5)
    [line] = log.getvalue().splitlines()
    assert (json.loads(line)["level"], json.loads(line)["dependency"]) == ("warning", "store")


def test_hanging_dependency_is_marked_down_after_a_timeout() -> None:
    async def play() -> None:
        runtime = Runtime("test")
        probes = {"store": Probe(asyncio.Event().wait, Reason.UNAVAILABLE)}
        job = asyncio.create_task(run_probe_loop(probes, runtime))
        await asyncio.sleep(1)
        assert runtime.health.get_unmet_conditions() == {"store": "starting"}
        await asyncio.sleep(PROBE_TIMEOUT_S)
        assert runtime.health.get_unmet_conditions() == {"store": "unavailable"}
        runtime.stop.set()
        await job

    simulate(play())


def test_healthy_dependency_is_probed_at_intervals() -> None:
    async def play() -> int:
        dependency, runtime = Dependency(), Runtime("test")
        job = asyncio.create_task(run_probe_loop({"store": Probe(dependency.ask, Reason.UNAVAILABLE)}, runtime))
        await asyncio.sleep(5.5 * PROBE_PAUSE_S)
        runtime.stop.set()
        await job
        return dependency.asked

    assert simulate(play()) == 6


async def test_bus_probe_fetches_an_offset_only_when_partitions_are_assigned() -> None:
    asked: list[Partition] = []

    class Asked(MemoryConsumer):
        async def fetch_committed(self, partition: Partition) -> int | None:
            asked.append(partition)
            return None

    broker = MemoryBroker()
    broker.create_topic("t.v1")
    member = Asked(broker, group="g", topics=frozenset(["t.v1"]))
    await probe_bus(member).ask()
    assert not asked
    async with member:
        await probe_bus(member).ask()
    assert len(asked) == 1
