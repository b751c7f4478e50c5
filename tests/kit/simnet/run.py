"""Starts a simnet run: resets the chain, adds all services and mines blocks."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

from tests.kit.simnet.ailments import LateBroker
from tests.kit.simnet.connections import CrashPlan, CrashPoint
from tests.kit.simnet.net import Simnet
from tests.kit.simnet.node import Node
from tests.kit.simnet.services import add_services
from tests.kit.simnet.stage import Stage
from tests.kit.simulated_time import now_ms
from zarathustra.bus.topics import Profile, TopicPlan, load_catalogue, plan_topics

RECORD_LIMIT_FACTOR: Final = 2  # a compressed batch can expand to more than Kafka's size limit


@asynccontextmanager
async def open_simnet(stage: Stage, *, crash: CrashPoint | None = None) -> AsyncIterator[Simnet]:
    """Open a simnet with all services added but not started. With `crash`, restart a service at that point."""
    with TemporaryDirectory() as directory, Node(stage.anvil.port) as node:
        await stage.reset(node)
        net = Simnet(stage, node, Path(directory), CrashPlan(), LateBroker(now_ms=now_ms))
        net.broker.create_topics(plan_simnet_topics(net))
        await net.note_head()
        add_services(net)
        async with _in_background(net, crash):
            yield net
            net.raise_failures()


@asynccontextmanager
async def _in_background(net: Simnet, crash: CrashPoint | None) -> AsyncIterator[None]:
    """Mine blocks and trigger the chosen crash in the background. On exit, kill all services."""
    jobs = [asyncio.create_task(net.keep_mining())]
    if crash is not None:
        jobs.append(asyncio.create_task(_kill_at(net, crash)))
    try:
        yield
        for job in jobs:
            if job.done():
                job.result()
    finally:
        for job in jobs:
            job.cancel()
        await asyncio.gather(*jobs, return_exceptions=True)
        for service in net.services.values():
            await service.crash()


def plan_simnet_topics(net: Simnet) -> list[TopicPlan]:
    """Return the topics of a broker on which any of the services can run."""
    plans = plan_topics(load_catalogue(), profile=Profile.TEST, groups=net.list_groups())
    return [replace(plan, configs={**plan.configs, "max.message.bytes": _double(plan)}) for plan in plans]


def _double(plan: TopicPlan) -> str:
    return str(RECORD_LIMIT_FACTOR * int(plan.configs["max.message.bytes"]))


async def _kill_at(net: Simnet, point: CrashPoint) -> None:
    await net.crash_plan.wait_for(point)
    await net.services[point.service].crash()
    net.start(point.service)
