"""Tests of the order in which ten operators post a certificate that is not being mined."""

from itertools import count

import pytest

from services.aggregator.turns import SPARE_BLOCKS, Rotation
from tests.kit.chain.tasks import build_operators

OPERATORS = build_operators(*[1] * 10).operators


def list_waits(first: int, *, takeover_blocks: int = 10, turn_blocks: int = 5, lifetime: int = 8_000) -> list[int]:
    """Return how many blocks each operator waits, in rising order."""
    waits = []
    for operator in OPERATORS:
        rotation = Rotation(OPERATORS, turn_blocks, operator.operator_id)
        takeover = rotation.plan_takeover(first, takeover_blocks, lambda block: block < first + lifetime)
        waits.append(min(takeover, next(filter(rotation.is_our_turn, count(first)))) - first)
    return sorted(waits)


@pytest.mark.parametrize("first", range(100, 150, 7))
def test_five_of_ten_operators_post_during_eighteen_blocks_without_inclusion(first: int) -> None:
    assert list_waits(first)[3:] == [10, 15, 20, 25, 30, 35, 40]


def test_operators_take_over_one_by_one_during_a_long_turn() -> None:
    assert list_waits(0, turn_blocks=100) == [0, *range(10, 55, 5)]


@pytest.mark.parametrize("lifetime", [14, 20, 30, 50])
def test_every_operator_posts_before_the_certificate_expires(lifetime: int) -> None:
    assert max(list_waits(100, lifetime=lifetime)) + SPARE_BLOCKS <= lifetime


def test_nobody_waits_without_takeover_blocks() -> None:
    assert set(list_waits(100, takeover_blocks=0)) == {0}


@pytest.mark.parametrize("first", range(100, 150, 7))
@pytest.mark.parametrize("lifetime", range(2, 14))
def test_every_operator_posts_a_certificate_that_expires_before_the_first_takeover(first: int, lifetime: int) -> None:
    assert max(list_waits(first, lifetime=lifetime)) + 1 < lifetime


def test_operators_still_take_over_one_by_one_shortly_before_the_expiry() -> None:
    assert list_waits(100, lifetime=9)[:6] == [0, 1, 2, 3, 4, 5]


def test_proof_of_a_conflict_in_an_ended_task_is_not_urgent() -> None:
    assert list_waits(100, lifetime=0)[3:] == [10] * 7
