"""Tests for deriving a project's remaining funds and a contributor's losses from market events."""

from collections.abc import Sequence
from dataclasses import replace

import pytest

from services.portal.projection.money import Money, find_lost_bond, fold_money
from services.portal.projection.views import Dated, ProjectStage, fold_project, to_time
from services.portal.schemas import Submission
from tests.kit.chain.projects import OWNER, build_params
from zarathustra.core import events
from zarathustra.core.outcomes import Outcome
from zarathustra.core.types import ZERO32, BlockNumber, Micro, ProjectId, SubmissionIndex, TaskId, Wei

PLACE = (ProjectId(1), SubmissionIndex(1))
CREATED = events.ProjectCreated(ProjectId(1), OWNER, build_params(owner_pays_misses=True))
STAGE = fold_project(ProjectStage(), [Dated(CREATED, BlockNumber(1), 0)])
TERMS = STAGE.project.terms  # pool 1000, budget 100, bond 30, fee 10


def settle(outcome: Outcome, index: int = 1) -> events.SubmissionSettled:
    scores = (Micro(0), Micro(0), Micro(0))
    return events.SubmissionSettled(ProjectId(1), SubmissionIndex(index), TaskId(ZERO32), outcome, *scores)


@pytest.mark.parametrize(
    ("seen", "budget"),
    [
        ([settle(Outcome.NOT_IMPROVED, index=0)], 90),
        ([settle(Outcome.IMPROVED)], 90),
        ([settle(Outcome.WORSE)], 100),
        ([settle(Outcome.NOT_IMPROVED), events.BondReturned(*PLACE, OWNER, Wei(30))], 90),
        ([settle(Outcome.NOT_IMPROVED), events.BondReturned(*PLACE, OWNER, Wei(20))], 100),
        ([settle(Outcome.UNAVAILABLE), events.BondReturned(*PLACE, OWNER, Wei(20))], 100),
        ([events.ToppedUp(ProjectId(1), Wei(1), Wei(5))], 105),
    ],
)
def test_owner_pays_according_to_the_outcome_table(seen: Sequence[events.Fact], budget: int) -> None:
    assert fold_money(STAGE.money, TERMS, seen).budget == str(budget)


def test_reward_that_is_withheld_then_paid_is_deducted_from_the_pool_once() -> None:
    withheld = fold_money(STAGE.money, TERMS, [events.RewardWithheld(*PLACE, Wei(500), BlockNumber(9))])
    assert (withheld.pool, withheld.paid) == ("500", "0")
    assert fold_money(withheld, TERMS, [events.RewardPaid(*PLACE, OWNER, Wei(500))]) == Money("500", "100", "500")
    assert fold_money(withheld, TERMS, [events.RewardReturned(*PLACE, Wei(500))]).pool == "1000"


@pytest.mark.parametrize(
    ("outcome", "returned", "lost"),
    [("IMPROVED", "30", 0), ("WORSE", None, 30), ("UNAVAILABLE", None, 10), ("EXPIRED", "20", 10), (None, None, 0)],
)
def test_loss_is_the_part_of_the_bond_that_was_not_refunded(
    outcome: str | None, returned: str | None, lost: int
) -> None:
    entered = Submission(1, 1, "0x", "FINAL", outcome, to_time(0))
    assert find_lost_bond(replace(entered, bond_returned=returned), TERMS) == lost
