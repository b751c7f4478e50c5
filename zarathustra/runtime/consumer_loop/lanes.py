"""Preserves record order across retries. A lane is a sequence of records, by default those with the same key.

When a record fails and goes to the retry topic, later records in its lane follow it there unhandled, until the lane has
none left on that topic. The retry topic therefore holds them in order, even after a crash.
"""

import asyncio
from collections import Counter, defaultdict
from collections.abc import Callable
from dataclasses import dataclass, field
from heapq import heappop, heappush
from weakref import WeakValueDictionary

from zarathustra.bus.records import Delivery

LaneKey = tuple[str, bytes]  # the source topic, and what `Route.lane` returned
Place = tuple[int, int]  # the partition and offset of the original record


@dataclass
class _PendingRetries:
    """The records of one ordered sequence (a lane) that await a retry, each with its retry time in milliseconds."""

    announced: dict[Place, int] = field(default_factory=dict)  # published, not yet delivered again
    opened: dict[Place, int] = field(default_factory=dict)
    copies: Counter[Place] = field(default_factory=Counter)  # of each opened record
    # Heaps per partition; may hold stale entries.
    offsets: dict[int, list[int]] = field(default_factory=lambda: defaultdict(list))
    last_ms: int = 0  # the latest of these times

    def add(self, place: Place, due_ms: int) -> None:
        partition, offset = place
        if place not in self.announced and place not in self.opened:
            heappush(self.offsets[partition], offset)
        self.last_ms = max(self.last_ms, due_ms)


class Lanes:
    """Keeps records in order across retries. A lane is one ordered sequence, by default the records of one key."""

    def __init__(self, now_ms: Callable[[], int], *, patience_ms: int) -> None:
        """Create the tracker. A record whose retry is more than `patience_ms` overdue stops blocking later records.

        A retry can fail to come back here because another consumer receives it. That happens if the retry topic and the
        source topic have different partition counts.
        """
        self._now_ms = now_ms
        self._patience_ms = patience_ms
        self._locks: WeakValueDictionary[tuple[LaneKey, bool], asyncio.Lock] = WeakValueDictionary()
        self._waiting: dict[LaneKey, _PendingRetries] = {}

    def get_lock(self, lane: LaneKey, *, is_put_back: bool) -> asyncio.Lock:
        """Return the FIFO lock that serializes the records of one key (lane). Requeued records have their own lock."""
        return self._locks.setdefault((lane, is_put_back), asyncio.Lock())

    def find_earlier(self, lane: LaneKey, delivery: Delivery) -> int | None:
        """Return the latest retry time, in ms, if an earlier record with this key (lane) awaits a retry, else None."""
        waiting = self._waiting.get(lane)
        if waiting is None:
            return None
        oldest_ms, offsets = self._now_ms() - self._patience_ms, waiting.offsets[delivery.partition]
        while offsets and (place := (delivery.partition, offsets[0])) not in waiting.opened:
            if waiting.announced.get(place, oldest_ms) > oldest_ms:
                break
            waiting.announced.pop(place, None)
            heappop(offsets)
        return waiting.last_ms if offsets and offsets[0] < delivery.offset else None

    def announce(self, lane: LaneKey, delivery: Delivery, due_ms: int) -> None:
        """Register a record that is being requeued, so that later records with its key wait behind it.

        Call this before publishing the retry record.
        """
        waiting = self._waiting.setdefault(lane, _PendingRetries())
        waiting.add(_position(delivery), due_ms)
        waiting.announced[_position(delivery)] = due_ms

    def open(self, lane: LaneKey, delivery: Delivery, due_ms: int) -> None:
        """Register that a record has come back from the retry topic. `delivery` is its original delivery."""
        waiting = self._waiting.setdefault(lane, _PendingRetries())
        waiting.add(_position(delivery), due_ms)
        waiting.announced.pop(_position(delivery), None)
        waiting.opened[_position(delivery)] = due_ms
        waiting.copies[_position(delivery)] += 1

    def close(self, lane: LaneKey, delivery: Delivery) -> None:
        """Stop tracking a retried record, so that it no longer blocks later records with the same key.

        Call this when the record has finished, was requeued again, or moves to another consumer. A record blocks until
        each of its copies is closed: its next retry can come back before Kafka has acknowledged it.
        """
        waiting, place = self._waiting.get(lane, _PendingRetries()), _position(delivery)
        waiting.copies[place] -= 1
        if waiting.copies[place] <= 0:
            del waiting.copies[place]
            waiting.opened.pop(place, None)
        self._drop_if_empty(lane, waiting)

    def forget_announced(self) -> None:
        """Stop waiting for Kafka to redeliver requeued records: after a rebalance, another consumer may get them."""
        for lane, waiting in list(self._waiting.items()):
            waiting.announced.clear()
            waiting.last_ms = max(waiting.opened.values(), default=0)
            self._drop_if_empty(lane, waiting)

    def _drop_if_empty(self, lane: LaneKey, waiting: _PendingRetries) -> None:
        if not waiting.opened and not waiting.announced:
            self._waiting.pop(lane, None)


def _position(delivery: Delivery) -> Place:
    return delivery.partition, delivery.offset
