"""Tests for how the performer allocates its limited task slots, by owner and by fee."""

from services.performer.places import Origin, Places
from zarathustra.core.types import Address, BlockNumber, ProjectId, TaskId

ALICE, BOB, CAROL = (Address(bytes([number]) * 20) for number in (1, 2, 3))
TASKS = tuple(TaskId(bytes([number]) * 32) for number in range(4))


def build_origin(owner: Address, *, price: float = 1) -> Origin:
    return Origin(ProjectId(1), owner, True, price, BlockNumber(1), BlockNumber(2))


def stay() -> None:
    raise AssertionError("no task that pays more came")


def test_owner_at_its_quota_leaves_slots_for_other_owners() -> None:
    places, alices = Places(limit=3, share=2), build_origin(ALICE)
    with places.hold(TASKS[0], alices, stay), places.hold(TASKS[1], alices, stay):
        assert not places.has_room(ALICE, price=9)
        assert places.has_room(BOB, price=1)


def test_only_a_task_that_outbids_the_cheapest_is_admitted_when_slots_are_full() -> None:
    places = Places(limit=2, share=2)
    with places.hold(TASKS[0], build_origin(ALICE, price=3), stay), places.hold(TASKS[1], build_origin(BOB), stay):
        assert [places.has_room(CAROL, price) for price in (1, 2)] == [False, True]
    assert places.has_room(CAROL, price=0)


def test_cheapest_task_is_evicted_when_slots_are_full() -> None:
    places, left = Places(limit=2, share=1), list[Address]()
    with (
        places.hold(TASKS[0], build_origin(ALICE, price=1), lambda: left.append(ALICE)),
        places.hold(TASKS[1], build_origin(BOB, price=3), stay),
        places.hold(TASKS[2], build_origin(CAROL, price=2), stay),
    ):
        assert left == [ALICE]
        assert [task in places for task in TASKS[:3]] == [False, True, True]
        assert places.has_room(ALICE, price=4)
    assert len(places) == 0


def test_demoted_task_can_be_evicted_by_any_other_task() -> None:
    places = Places(limit=1, share=1)
    with places.hold(TASKS[0], build_origin(ALICE, price=9), stay):
        places.lower(TASKS[0])
        places.lower(TASKS[1])  # this task holds no slot
        assert places.has_room(BOB, price=0.1)
        assert len(places) == 1
    assert len(places) == 0
