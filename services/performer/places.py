"""Admission control for the performer: limits how many open tasks it tracks, and how often it rereads them.

    open task ─▶ cached? ─▶ assigned to this replica? ─▶ fee high enough? ─▶ owner has a free slot? ─▶ tracked

These checks cost two RPC reads per task, which are cached. A rejected task takes no slot. When all slots are taken, the
task with the lowest fee per block is evicted, so an attacker who wants to fill them must outbid everybody else.
The tasks of competitions have slots of their own, with no limit per owner.
"""

from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from typing import Final

from zarathustra.core.types import Address, BlockNumber, ProjectId, TaskId

MAX_FOLLOWED_TASKS: Final = 10_000  # a slot costs us a few kilobytes; a task costs 0.4 million gas and a fee
MAX_FOLLOWED_OF_OWNER: Final = 500  # stops one account's tasks from filling all slots
MAX_NEW_TASKS: Final = 1_000  # per sweep; each new task costs two RPC reads
MAX_REMEMBERED_TASKS: Final = 20_000  # the oldest are evicted, and read again when needed


@dataclass(frozen=True)
class Origin:
    """Cached facts that decide whether the performer takes on a task: its project, owner and fee.

    Only a reorg can change these facts, so they are reread at growing intervals, next at block `next_look`.
    """

    project_id: ProjectId
    owner: Address
    pays_enough: bool
    price: float  # value of the fee per block that the task may hold a slot; 0 if it is unlikely to be paid
    since: BlockNumber
    next_look: BlockNumber
    is_in_competition: bool = False


@dataclass(frozen=True, eq=False)
class _Slot:
    task_id: TaskId
    owner: Address
    price: float
    leave: Callable[[], object]


class Places:
    """Slots for tracked tasks, with a total limit and a limit per project owner. The cheapest task is evicted."""

    def __init__(self, *, limit: int = MAX_FOLLOWED_TASKS, share: int = MAX_FOLLOWED_OF_OWNER) -> None:
        self._limit = limit
        self._share = share
        self._held: dict[TaskId, _Slot] = {}
        self._by_owner = Counter[Address]()
        self._cheapest: _Slot | None = None  # computed lazily

    def __len__(self) -> int:
        return len(self._held)

    def __contains__(self, task_id: TaskId) -> bool:
        return task_id in self._held

    def has_room(self, owner: Address, price: float) -> bool:
        """Return whether another task of this owner can get a slot, if necessary by evicting a cheaper task."""
        is_free = len(self._held) < self._limit or self._find_cheapest().price < price
        return is_free and self._by_owner[owner] < self._share

    @contextmanager
    def hold(self, task_id: TaskId, origin: Origin, leave: Callable[[], object]) -> Iterator[None]:
        """Hold a slot for the duration of the `with` block. `leave` is called if a better-paying task evicts it.

        The caller must have checked `has_room`, and that the task holds no slot yet.
        """
        if len(self._held) >= self._limit:
            cheapest = self._find_cheapest()
            self._free_slot(cheapest)
            cheapest.leave()
        place = _Slot(task_id, origin.owner, origin.price, leave)
        self._store_slot(place)
        self._by_owner[origin.owner] += 1
        try:
            yield
        finally:
            self._free_slot(self._held.get(task_id, place))

    def lower(self, task_id: TaskId) -> None:
        """Make a task the first to be evicted, because it is unlikely to pay a fee."""
        if task_id in self._held:
            self._store_slot(replace(self._held[task_id], price=0))

    def _store_slot(self, place: _Slot) -> None:
        self._held[place.task_id] = place
        self._cheapest = None

    def _free_slot(self, place: _Slot) -> None:
        if self._held.pop(place.task_id, None) is None:  # it was already evicted
            return
        self._cheapest = None
        self._by_owner[place.owner] -= 1
        if not self._by_owner[place.owner]:
            del self._by_owner[place.owner]

    def _find_cheapest(self) -> _Slot:
        if self._cheapest is None:
            self._cheapest = min(self._held.values(), key=lambda place: place.price)
        return self._cheapest
