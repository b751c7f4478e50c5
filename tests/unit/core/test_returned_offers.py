"""Tests for the limit at which an overtaken offer comes back, and for the estimate of what it would earn."""

import pytest

from zarathustra.core.events import SubmissionReturned
from zarathustra.core.formatting.amounts import ETH
from zarathustra.core.formatting.explanations import describe_worth
from zarathustra.core.returned_offers import NO_LIMIT, compute_paid_limit, estimate_worth


def build_returned(*, rewards_paid, remainder=10_000, price=500, paid_limit):
    return SubmissionReturned(1, 2, 1, rewards_paid, remainder, price, paid_limit)


@pytest.mark.parametrize(
    ("price", "worth", "room"), [(500, 1_000, 450), (0, 1_000, 950), (2_000, 1_000, 0), (500, None, 500), (0, 0, 0)]
)
def test_rivals_may_earn_what_the_model_is_worth_above_its_price(price, worth, room):
    assert compute_paid_limit(rewards_paid=70, price=price, worth=worth) == 70 + room


def test_limit_fits_the_contracts_field():
    assert compute_paid_limit(rewards_paid=NO_LIMIT, price=NO_LIMIT, worth=None) == NO_LIMIT


@pytest.mark.parametrize(("rivals", "remainder", "worth"), [(600, 10_000, 350), (600, 200, 200), (990, 10_000, 0)])
def test_returned_model_would_earn_its_worth_less_the_rivals_rewards(rivals, remainder, worth):
    limit = compute_paid_limit(rewards_paid=70, price=500, worth=1_000)
    assert estimate_worth(build_returned(rewards_paid=70 + rivals, remainder=remainder, paid_limit=limit)) == worth


@pytest.mark.parametrize(("price", "paid_limit"), [(0, 0), (500, NO_LIMIT)], ids=["plain model", "no limit"])
def test_worth_is_not_guessed_without_a_limit(price, paid_limit):
    assert describe_worth(build_returned(rewards_paid=600, price=price, paid_limit=paid_limit), ETH) == ""
