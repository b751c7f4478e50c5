"""Tests for computing whether a new submission could be rewarded, and by how much."""

from dataclasses import replace

import pytest

from zarathustra.core.formatting.amounts import ETH
from zarathustra.core.offers import Offer
from zarathustra.core.project import ProjectStatus, RewardRule
from zarathustra.core.types import Wei

OPEN = Offer(ProjectStatus.OPEN, is_over=False, pool=Wei(20), budget=Wei(5), max_reward=Wei(10), fee=Wei(1))


@pytest.mark.parametrize(
    ("change", "word"),
    [
        ({"pool": Wei(9)}, "pool"),
        ({"budget": Wei(0)}, "budget"),
        ({"is_over": True}, "over"),
        *(({"status": status}, "") for status in ProjectStatus if status is not ProjectStatus.OPEN),
    ],
)
def test_project_that_cannot_pay_offers_no_reward_and_says_why(change: dict[str, object], word: str) -> None:
    offer = replace(OPEN, **change)  # type: ignore[arg-type]
    assert (offer.reward, offer.winners) == (0, 0)
    assert offer.obstacle
    assert word in offer.obstacle


def test_funded_project_offers_the_maximum_reward_and_counts_payable_winners() -> None:
    assert (OPEN.obstacle, OPEN.reward, OPEN.winners) == ("", 10, 2)
    assert replace(OPEN, budget=Wei(1)).winners == 1


def test_small_wins_each_use_only_their_part_of_the_pool() -> None:
    offer = replace(OPEN, pool=Wei(19), budget=Wei(50)).limit_to(None, min_gain=3, rule=RewardRule.LINEAR, rate=1)
    assert offer.winners == 4  # the pool has 19, 16, 13 and 10 before them
    assert offer.winners_at_max_reward == 1


def test_only_a_project_with_time_left_waits_for_a_top_up() -> None:
    empty = replace(OPEN, budget=Wei(0), fee=Wei(10**15))
    assert (OPEN.state, empty.state, replace(empty, is_over=True).state) == ("OPEN", "OUT_OF_FUNDS", "ENDED")
    assert empty.build_top_up_command(7, ETH) == 'zarathustra project top-up 7 --budget "0.02 ETH"'


def test_capped_pool_is_sold_down_to_the_smallest_reward_and_topped_up_to_one_reward() -> None:
    offer = replace(OPEN, pool=Wei(7), min_pool=Wei(3)).limit_to(None, min_gain=3, rule=RewardRule.CAPPED, rate=1)
    assert (offer.state, offer.reward, offer.winners, offer.winners_at_max_reward) == ("OPEN", 7, 2, 1)
    sold = replace(offer, pool=Wei(2))
    assert (sold.state, sold.reward) == ("OUT_OF_FUNDS", 0)
    assert sold.build_top_up_command(1, ETH).endswith(f'--pool "{ETH.format(8, grouped=False)}"')
