"""The faults that a chaos run injects. They start one after another, and can overlap.

Every service is killed with SIGKILL. Each leader (the active one of a service's replicas) is frozen for longer than its
Kafka session: a standby must take over, and whatever the old leader does after resuming must have no effect. The broker
is killed, restarted cleanly and frozen, and the RPC node is frozen.
"""

import asyncio
import os
import signal
import time
from collections.abc import Callable, Coroutine, Sequence
from dataclasses import dataclass
from typing import Any, Final

import aiohttp

from devnet.chaos.fleet import LEASES, REPLICA
from devnet.network import Devnet

FREEZE_S: Final = 20.0  # Kafka removes a consumer from its group after 10 s of silence
BROKER_OUTAGE_S: Final = 5.0
NODE_OUTAGE_S: Final = 12.0  # longer than the RPC timeout
BACK_S: Final = 600.0  # the time limit for recovery, which usually takes 10 s


@dataclass(frozen=True)
class Fault:
    """A record of one injected fault, such as a killed service.

    `back_s` is the recovery time: the seconds from the end of the fault until all affected services were ready again.
    """

    kind: str
    target: str
    at_s: float  # since the first fault
    back_s: float


@dataclass(frozen=True)
class _PlannedFault:
    """A fault that the chaos test will inject.

    Calling `strike` injects the fault, waits until the fault ends, and returns the names of the affected services.
    """

    kind: str
    target: str
    strike: Callable[[], Coroutine[Any, Any, Sequence[str]]]


async def strike_all(devnet: Devnet, seconds: float) -> list[Fault]:
    """Inject all faults over `seconds`, and wait for recovery. Raises ProcessError if a service does not recover."""
    moves = plan_moves(devnet)
    started = time.monotonic()
    async with asyncio.TaskGroup() as group:
        striking = []
        for move in moves:
            striking.append(group.create_task(_inject_fault(devnet, move, time.monotonic() - started)))
            await asyncio.sleep(seconds / len(moves))
    return [task.result() for task in striking]


def plan_moves(devnet: Devnet) -> list[_PlannedFault]:
    """Return all faults in order. Freezes and broker outages are spread evenly among the service kills."""
    striker = _FaultInjector(devnet)
    kills = [_PlannedFault("killed", name, striker.kill(name)) for name in striker.names]
    others = [
        _PlannedFault("frozen", f"holder of the {role}'s lease", striker.freeze(name, role)) for name, role in LEASES
    ]
    others += [
        _PlannedFault("killed", "Kafka", striker.kill_broker),
        _PlannedFault("frozen", "chain node", striker.freeze_node),
        _PlannedFault("restarted", "Kafka", striker.restart_broker),
        _PlannedFault("frozen", "Kafka", striker.freeze_broker),
    ]
    gap = len(kills) // len(others)
    moves: list[_PlannedFault] = []
    for place, other in enumerate(others):
        moves += [other, *kills[place * gap : (place + 1) * gap]]
    return moves + kills[len(others) * gap :]


async def _inject_fault(devnet: Devnet, move: _PlannedFault, at_s: float) -> Fault:
    hit = await move.strike()
    ended = time.monotonic()
    await devnet.supervisor.wait_until_ready(hit, timeout_s=BACK_S)
    return Fault(move.kind, move.target, at_s, time.monotonic() - ended)


class _FaultInjector:
    """Fault injector for the services, the Kafka broker and the RPC node."""

    def __init__(self, devnet: Devnet) -> None:
        self._devnet = devnet
        self._broker = asyncio.Lock()  # a restart can still be running when the next fault is due
        self.names = [process.spec.name for process in devnet.supervisor.processes]

    def kill(self, name: str) -> Callable[[], Coroutine[Any, Any, Sequence[str]]]:
        async def strike() -> Sequence[str]:
            self._devnet.supervisor.send(name, signal.SIGKILL)
            return [name]

        return strike

    def freeze(self, name: str, role: str) -> Callable[[], Coroutine[Any, Any, Sequence[str]]]:
        async def strike() -> Sequence[str]:
            holder = await self._find_leader(name, role)
            self._devnet.supervisor.send(holder, signal.SIGSTOP)
            await asyncio.sleep(FREEZE_S)
            self._devnet.supervisor.send(holder, signal.SIGCONT)
            return [holder]

        return strike

    async def kill_broker(self) -> Sequence[str]:
        async with self._broker:
            await self._devnet.broker.kill()
            await asyncio.sleep(BROKER_OUTAGE_S)
            await self._devnet.broker.start()
        return self.names

    async def restart_broker(self) -> Sequence[str]:
        async with self._broker:
            await self._devnet.broker.restart()
        return self.names

    async def freeze_broker(self) -> Sequence[str]:
        async with self._broker:
            await _freeze_process(self._devnet.broker.pid, FREEZE_S)
        return self.names

    async def freeze_node(self) -> Sequence[str]:
        await _freeze_process(self._devnet.chain.pid, NODE_OUTAGE_S)
        return self.names

    async def _find_leader(self, name: str, role: str) -> str:
        """Return the name of a service's active replica (the leader), or of its first replica during a failover."""
        urls = {process.spec.name: process.spec.ready_url for process in self._devnet.supervisor.processes}
        async with aiohttp.ClientSession() as session:
            try:
                async with session.get(urls[name + REPLICA]) as response:
                    roles = (await response.json())["roles"]
            except aiohttp.ClientError, TimeoutError:
                return name
        return name + REPLICA if roles.get(role) == "active" else name


async def _freeze_process(pid: int | None, seconds: float) -> None:
    if pid is None:
        raise RuntimeError("the process to freeze is not running")
    os.kill(pid, signal.SIGSTOP)
    try:
        await asyncio.sleep(seconds)
    finally:
        os.kill(pid, signal.SIGCONT)
