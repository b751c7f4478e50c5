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
from zarathustra.gateways.directory import Peer, count_hosts, exceeds_a_third
from zarathustra.system.tasks import cancel_all

MAX_HOLDERS: Final = 5
UNREACHABLE: Final = Reason.GATEWAY_FAILED.code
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
    return exceeds_a_third(sum(peer.stake for peer in staked), total_stake) or count_hosts(staked) >= MAX_HOLDERS


async def replicate(
    client: GatewayClient, peers: Sequence[Peer], total_stake: int, send: Send, *, transfer_seconds: float = 0.0
) -> Replicas:
    """Call `send` for the gateways in order, until enough hold the files or none is left.

    Uploads start `transfer_seconds` apart, unless one ends earlier, so large files go one at a time. That interval
    doubles whenever it passes: our own link may be the slow part, and every further upload takes a share of it.

    Gateways that were unreachable during a long upload are tried again after it, as our own link may have been down.
    """

    async def verify_and_send(peer: Peer) -> Peer:
        confirmed = await client.verify(peer)
        await send(confirmed)
        return confirmed

    replicas, waiting = Replicas(total_stake), deque(peers)
    running: dict[asyncio.Task[Peer], Peer] = {}
    overdue: set[asyncio.Task[Peer]] = set()
    unreachable: list[Peer] = []
    is_long = transfer_seconds > PATIENCE_SECONDS

    def is_on_course() -> bool:
        expected = [peer for task, peer in running.items() if task not in overdue]
        return not waiting or has_enough([*replicas.holders, *expected], total_stake)

    try:
        while (waiting or running) and not replicas.is_enough:
            if not is_on_course():
                peer = waiting.popleft()
                running[asyncio.create_task(verify_and_send(peer))] = peer
            is_waiting = is_on_course()
            seconds = transfer_seconds + PATIENCE_SECONDS if is_waiting else transfer_seconds
            done, _pending = await asyncio.wait(running, timeout=seconds, return_when=asyncio.FIRST_COMPLETED)
            if not done:
                transfer_seconds *= 2
                late = [task for task in running if is_waiting and task not in overdue]
                overdue.update(late[:1] if is_long else late)
            for task in done:
                peer, cause = running.pop(task), _record(replicas, task)
                if cause is None:
                    waiting += unreachable
                    replicas.failures -= Counter({UNREACHABLE: len(unreachable)})
                    unreachable.clear()
                elif cause == UNREACHABLE and is_long:
                    unreachable.append(peer)
    finally:
        await cancel_all(running)
    return replicas


def _record(replicas: Replicas, task: asyncio.Task[Peer]) -> str | None:
    """Add an upload's result, and return the cause if it has failed."""
    try:
        replicas.holders.append(task.result())
    except Retry as error:
        cause = str(error.details.get("answer", error.reason.code))
        replicas.failures[cause] += 1
        return cause
    return None
