"""Chooses the gateways that hold an upload, and replaces those that fail.

Gateways are sampled by stake until the holders have more than a third of the stake, or are five servers. The protocol
assumes that less than a third is dishonest, so the first rule includes an honest holder. The second bounds the traffic
in a large network, and misses every honest one with a probability below 1 in 243.
"""

import asyncio
from collections import Counter, deque
from collections.abc import Awaitable, Callable, Collection, Sequence
from dataclasses import dataclass, field
from typing import Final

from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.gateways.client import GatewayClient
from zarathustra.gateways.directory import Peer, count_hosts
from zarathustra.gateways.tasks import cancel_all

MAX_HOLDERS: Final = 5
PATIENCE_SECONDS: Final = 5.0  # on top of the transfer; then another gateway is tried, while the slow one may finish

Send = Callable[[Peer], Awaitable[object]]
"""Make one gateway hold the files, or raise Retry. Its detail `answer`, if any, is the gateway's reason code."""


@dataclass
class Replicas:
    """The result of an upload: the gateways that hold it, with their confirmed stakes, and why the others do not."""

    total_stake: int
    holders: list[Peer] = field(default_factory=list)
    failures: Counter[str] = field(default_factory=Counter)

    @property
    def is_enough(self) -> bool:
        return has_enough(self.holders, self.total_stake)

    def require_enough(self, what: str) -> None:
        """Raise Retry(DROP_BOX_FAILED) unless `is_enough`. Its detail `answer` is the most common cause."""
        if not self.is_enough:
            ranked = self.failures.most_common()
            raise Retry(
                Reason.DROP_BOX_FAILED,
                f"too few of the operators' gateways accepted {what}",
                accepted=len(self.holders),
                failed=", ".join(f"{count} {cause}" for cause, count in ranked) or "none, but few are published",
                answer=ranked[0][0] if ranked else Reason.NO_DROP_BOX.code,
            )


def has_enough(holders: Collection[Peer], total_stake: int) -> bool:
    """Return whether these holders exceed a third of the stake, or are five servers with stake."""
    staked = [peer for peer in holders if peer.stake]
    return 3 * sum(peer.stake for peer in staked) > total_stake or count_hosts(staked) >= MAX_HOLDERS


async def replicate(
    client: GatewayClient, peers: Sequence[Peer], total_stake: int, send: Send, *, transfer_seconds: float = 0.0
) -> Replicas:
    """Call `send` for the gateways in order, until enough hold the files or none is left.

    Uploads start `transfer_seconds` apart, unless one ends earlier. Large files thus go one at a time, because
    parallel ones would share a home connection until the gateways abort them all as too slow.
    """

    async def verify_and_send(peer: Peer) -> Peer:
        confirmed = await client.verify(peer)
        await send(confirmed)
        return confirmed

    replicas, waiting = Replicas(total_stake), deque(peers)
    running: dict[asyncio.Task[Peer], Peer] = {}
    overdue: set[asyncio.Task[Peer]] = set()

    def is_on_course() -> bool:
        expected = [peer for task, peer in running.items() if task not in overdue]
        return not waiting or has_enough([*replicas.holders, *expected], total_stake)

    try:
        while (waiting or running) and not replicas.is_enough:
            if not is_on_course():
                peer = waiting.popleft()
                running[asyncio.create_task(verify_and_send(peer))] = peer
            is_waiting = is_on_course()
            seconds = transfer_seconds + PATIENCE_SECONDS * is_waiting
            done, _pending = await asyncio.wait(running, timeout=seconds, return_when=asyncio.FIRST_COMPLETED)
            if is_waiting and not done:
                overdue.update(running)
            for task in done:
                del running[task]
                _record(replicas, task)
    finally:
        await cancel_all(running)
    return replicas


def _record(replicas: Replicas, task: asyncio.Task[Peer]) -> None:
    try:
        replicas.holders.append(task.result())
    except Retry as error:
        replicas.failures[str(error.details.get("answer", error.reason.code))] += 1
