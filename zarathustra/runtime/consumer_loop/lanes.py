"""Order within a lane: no record overtakes an earlier one that waits on the retry topic.

A record that fails goes to the retry topic. From then on the later records of its lane follow it there, unhandled,
until none of them is left. So the retry topic holds them in their order, also after a crash.
"""

import asyncio
from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass, field
from heapq import heappop, heappush
from weakref import WeakValueDictionary

from zarathustra.bus.records import Delivery

LaneKey = tuple[str, bytes]  # the source topic, and what `Route.lane` returned
Place = tuple[int, int]  # the partition and offset of the original record


@dataclass
class _Waiting:
    """The records of one lane that were put back and are not finished, each with the time of its next attempt in ms."""

    announced: dict[Place, int] = field(default_factory=dict)  # published, not yet delivered again
    opened: dict[Place, int] = field(default_factory=dict)
    offsets: dict[int, list[int]] = field(default_factory=lambda: defaultdict(list))  # heaps; some wait no longer
    last_ms: int = 0  # the latest of these times

    def add(self, place: Place, due_ms: int) -> None:
        partition, offset = place
        if place not in self.announced and place not in self.opened:
            heappush(self.offsets[partition], offset)
        self.last_ms = max(self.last_ms, due_ms)


class Lanes:
    """The locks of all lanes, and the records that wait in each."""

    def __init__(self, now_ms: Callable[[], int], *, patience_ms: int) -> None:
        """An announced record that does not come back within `patience_ms` after its time blocks its lane no longer.

        It comes to another member then, because the retry topic has another number of partitions than its source.
        """
        self._now_ms = now_ms
        self._patience_ms = patience_ms
        self._locks: WeakValueDictionary[tuple[LaneKey, bool], asyncio.Lock] = WeakValueDictionary()
        self._waiting: dict[LaneKey, _Waiting] = {}

    def get_lock(self, lane: LaneKey, *, is_put_back: bool) -> asyncio.Lock:
        """Return the lock of the lane's fresh or put-back records. It serves its waiters in order."""
        return self._locks.setdefault((lane, is_put_back), asyncio.Lock())

    def find_earlier(self, lane: LaneKey, delivery: Delivery) -> int | None:
        """Return when the last record that waits is handled next, in ms; None if no earlier one waits."""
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
        """Note that this member puts a record back. Call it before the record is published."""
        waiting = self._waiting.setdefault(lane, _Waiting())
        waiting.add(_place(delivery), due_ms)
        waiting.announced[_place(delivery)] = due_ms

    def open(self, lane: LaneKey, delivery: Delivery, due_ms: int) -> None:
        """Note that a put-back record was delivered; `delivery` is the original one."""
        waiting = self._waiting.setdefault(lane, _Waiting())
        waiting.add(_place(delivery), due_ms)
        waiting.announced.pop(_place(delivery), None)
        waiting.opened[_place(delivery)] = due_ms

    def close(self, lane: LaneKey, delivery: Delivery) -> None:
        """Note that a put-back record is finished, was put back again, or goes to another member.

        It may come twice: who put it back can end before it says so, and the next one puts it back too.
        """
        waiting = self._waiting.get(lane, _Waiting())
        waiting.opened.pop(_place(delivery), None)
        self._drop_if_empty(lane, waiting)

    def forget_announced(self) -> None:
        """Forget the records that are on their way: after a rebalance they may come to another member."""
        for lane, waiting in list(self._waiting.items()):
            waiting.announced.clear()
            waiting.last_ms = max(waiting.opened.values(), default=0)
            self._drop_if_empty(lane, waiting)

    def _drop_if_empty(self, lane: LaneKey, waiting: _Waiting) -> None:
        if not waiting.opened and not waiting.announced:
            self._waiting.pop(lane, None)


def _place(delivery: Delivery) -> Place:
    return delivery.partition, delivery.offset
