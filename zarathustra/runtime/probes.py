"""Periodic health checks of a service's dependencies, which reveal an outage even while the service is idle."""

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass
from typing import Final

from zarathustra.bus.kafka.access import BusAccess
from zarathustra.bus.kafka.admin import fetch_broker_count
from zarathustra.bus.port import Consumer
from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.runtime.stopping import pause

PROBE_PAUSE_S: Final = 10.0
PROBE_TIMEOUT_S: Final = 5.0


@dataclass(frozen=True)
class Probe:
    """A health check of one dependency. `ask` raises Retry on failure, and `reason` is reported on a timeout."""

    ask: Callable[[], Awaitable[object]]
    reason: Reason


def probe_bus(consumer: Consumer, access: BusAccess | None = None) -> Probe:
    """Build a Kafka health check that fetches a committed offset.

    A replica on standby has no partition. It connects to a broker with `access`, and without that it always passes.
    """

    async def ask() -> None:
        partitions = sorted(consumer.get_assignment())
        if partitions:
            await consumer.fetch_committed(partitions[0])
        elif access is not None:
            await _ping_broker(access)

    return Probe(ask, Reason.BUS_UNREACHABLE)


async def _ping_broker(access: BusAccess) -> None:
    try:
        await fetch_broker_count(access)
    except Exception as error:  # a broker that is starting causes all kinds, and none may end the service
        raise Retry(Reason.BUS_UNREACHABLE, "no broker responds", error=str(error)) from error


async def run_probe_loop(probes: Mapping[str, Probe], runtime: Runtime, *, pause_s: float = PROBE_PAUSE_S) -> None:
    """Check each dependency periodically until the service stops.

    The service is not ready while a check fails. Each outage is logged once, when it begins.
    """
    for name in probes:
        runtime.health.wait_for(name, "starting")
    while not runtime.stop.is_set():
        await asyncio.gather(*(_run_probe(name, probe, runtime) for name, probe in probes.items()))
        await pause(runtime.stop, pause_s)


async def _run_probe(name: str, probe: Probe, runtime: Runtime) -> None:
    try:
        async with asyncio.timeout(PROBE_TIMEOUT_S):
            await probe.ask()
    except Retry as error:
        reason, cause = error.reason, str(error)
    except TimeoutError:
        reason, cause = probe.reason, f"no answer within {PROBE_TIMEOUT_S:g} s"
    else:
        runtime.health.fulfil(name)
        return
    if runtime.health.wait_for(name, reason.code):
        runtime.log.warning("Dependency does not answer", dependency=name, reason=reason.code, error=cause)
