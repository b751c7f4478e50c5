"""Tests that killing any service between any two records changes neither the record ids nor the chain.

A plain model has 225 crash points. The gate tests a fixed sample of up to two per kind and role, and the nightly run
all of them. The JUnit report records the number tested.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass

import pytest

from tests.kit.simnet.connections import Moment
from tests.kit.simnet.crashes import (
    SERVICES,
    Outcome,
    choose_points,
    list_points,
    prepare_stage,
    run,
    run_with_absence,
)
from tests.kit.simnet.stage import Stage
from tests.kit.sizes import sizes, slow_except

POINTS_PER_MOMENT = 2  # per service
# The gate takes one service in each role. The first performer leads the task, and the second does not.
ROLES = ("indexer", "notifier", "aggregator-1", "performer-1", "performer-2", "validator-1")
for_each_service = pytest.mark.parametrize("service", slow_except(SERVICES, *ROLES))


@dataclass(frozen=True)
class Undisturbed:
    stage: Stage
    outcome: Outcome
    passed: Mapping[tuple[str, Moment], int]


@pytest.fixture(scope="module")
def undisturbed(own_stage: Stage) -> Undisturbed:
    prepare_stage(own_stage)
    outcome, passed = run(own_stage)
    return Undisturbed(own_stage, outcome, passed)


def test_two_fault_free_runs_produce_the_same_records(undisturbed: Undisturbed) -> None:
    outcome, passed = run(undisturbed.stage)

    assert outcome == undisturbed.outcome
    assert passed == undisturbed.passed
    assert {service for service, _ in passed} == set(SERVICES)


@sizes("is_all", False, True)
@for_each_service
def test_killing_a_service_between_records_produces_the_same_records(
    undisturbed: Undisturbed, service: str, is_all: bool, record_testsuite_property: Callable[[str, object], None]
) -> None:
    points = list_points(undisturbed.passed, service)
    chosen = points if is_all else choose_points(points, POINTS_PER_MOMENT)
    record_testsuite_property(f"crash points of {service}", f"{len(chosen)} of {len(points)}")

    for point in chosen:
        outcome, _ = run(undisturbed.stage, point)
        expected = undisturbed.outcome
        assert outcome == expected, point


@sizes("is_all", False, True)
def test_sealed_winner_is_paid_wherever_a_performer_or_its_keeper_is_killed(
    undisturbed: Undisturbed, is_all: bool
) -> None:
    expected, passed = run(undisturbed.stage, is_sealed=True)
    assert expected.credits == undisturbed.outcome.credits
    points = [point for number in (1, 2, 3) for point in list_points(passed, f"performer-{number}")]
    assert Moment.BROADCAST in {point.moment for point in points}  # `publishKey`

    for point in points if is_all else choose_points(points, 1):
        outcome, _ = run(undisturbed.stage, point, is_sealed=True)
        assert (outcome.submission, outcome.credits) == (expected.submission, expected.credits), point


@for_each_service
def test_service_downtime_does_not_change_the_outcome_or_credits(undisturbed: Undisturbed, service: str) -> None:
    outcome = run_with_absence(undisturbed.stage, service)

    # Blocks and ids may differ, because another performer may have taken over. The outcome and credits must not.
    assert outcome.submission == undisturbed.outcome.submission
    assert outcome.project == undisturbed.outcome.project
    assert outcome.credits == undisturbed.outcome.credits
