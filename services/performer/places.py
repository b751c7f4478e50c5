"""Bounds on what other people's open tasks may take of a performer: places to be followed in, and looks.

    open task ─▶ known? ─▶ this replica's? ─▶ pays enough? ─▶ has its owner a place left? ─▶ followed

All of this is known after two reads for each task, and is remembered. What is refused takes no place. When all are
taken, the highest fee for the least time stays: whoever fills them has to pay more than everybody else.
"""

from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from typing import Final

from zarathustra.core.types import Address, BlockNumber, ProjectId, TaskId

MAX_FOLLOWED_TASKS: Final = 10_000  # a place costs some kilobytes, and a task its owner 0.4 million gas and a fee
MAX_FOLLOWED_OF_OWNER: Final = 500  # or one account's tasks could keep all others' from being followed
MAX_NEW_TASKS: Final = 1_000  # in one sweep; each costs two reads, once
MAX_REMEMBERED_TASKS: Final = 20_000  # past this, the oldest are read again


@dataclass(frozen=True)
class Origin:
    """Whose task it is, what it pays, and how long this is taken for certain.

    All of it is fixed when a project is created. A reorganisation may undo that, but less and less probably: so it is
    read again at `next_look`.
    """

    project_id: ProjectId
    owner: Address
    pays_enough: bool
    price: float  # what its fee is worth, for each block that it may need a place; 0 if it is unlikely to be paid
    since: BlockNumber
    next_look: BlockNumber


@dataclass(frozen=True, eq=False)
class _Place:
    task_id: TaskId
    owner: Address
    price: float
    leave: Callable[[], object]


class Places:
    """The tasks that are followed now, each in a place of its project's owner."""

    def __init__(self, *, limit: int = MAX_FOLLOWED_TASKS, share: int = MAX_FOLLOWED_OF_OWNER) -> None:
        self._limit = limit
        self._share = share
        self._held: dict[TaskId, _Place] = {}
        self._by_owner = Counter[Address]()
        self._cheapest: _Place | None = None  # found when it is needed

    def __len__(self) -> int:
        return len(self._held)

    def __contains__(self, task_id: TaskId) -> bool:
        return task_id in self._held

    def has_room(self, owner: Address, price: float) -> bool:
        """Return whether one more task of the owner can be followed. One that pays more takes another's place."""
        is_free = len(self._held) < self._limit or self._find_cheapest().price < price
        return is_free and self._by_owner[owner] < self._share

    @contextmanager
    def hold(self, task_id: TaskId, origin: Origin, leave: Callable[[], object]) -> Iterator[None]:
        """Hold a place within the block. The caller has asked `has_room`, and whether the task has a place.

        `leave` is called when the place goes to a task that pays more.
        """
        if len(self._held) >= self._limit:
            cheapest = self._find_cheapest()
            self._free(cheapest)
            cheapest.leave()
        place = _Place(task_id, origin.owner, origin.price, leave)
        self._put(place)
        self._by_owner[origin.owner] += 1
        try:
            yield
        finally:
            self._free(self._held.get(task_id, place))

    def lower(self, task_id: TaskId) -> None:
        """Let any other task take this one's place: nobody can be paid for it now."""
        if task_id in self._held:
            self._put(replace(self._held[task_id], price=0))

    def _put(self, place: _Place) -> None:
        self._held[place.task_id] = place
        self._cheapest = None

    def _free(self, place: _Place) -> None:
        if self._held.pop(place.task_id, None) is None:  # another task has the place already
            return
        self._cheapest = None
        self._by_owner[place.owner] -= 1
        if not self._by_owner[place.owner]:
            del self._by_owner[place.owner]

    def _find_cheapest(self) -> _Place:
        if self._cheapest is None:
            self._cheapest = min(self._held.values(), key=lambda place: place.price)
        return self._cheapest
