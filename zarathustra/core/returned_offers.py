"""Decides when a waiting offer should come back unscored, and estimates what a returned model would earn.

Rewards are paid for progress, so whatever rivals earn while a model waits comes out of that model's reward. An offer
therefore states a `paid_limit`: the total of rewards beyond which the model would fall below its price. The market
returns it with its whole bond instead of charging a fee for a certain miss.
"""

from typing import Final

from zarathustra.core.events import SubmissionReturned
from zarathustra.core.types import Wei

NO_LIMIT: Final = Wei(2**96 - 1)
NOISE_PERCENT: Final = 5  # of a dry run's reward, because operators test on another seed


def compute_paid_limit(*, rewards_paid: int, price: int, worth: int | None) -> Wei:
    """Return the `paid_limit` of a model that earns `worth` in a dry run, made when `rewards_paid` had been paid.

    Without a dry run, the price counts as half of the model's worth, as a default price is.
    """
    cautious_worth = 2 * price if worth is None else worth - worth * NOISE_PERCENT // 100
    room_for_rivals = max(0, cautious_worth - price)
    return Wei(min(rewards_paid + room_for_rivals, NO_LIMIT))


def estimate_worth(returned: SubmissionReturned) -> Wei | None:
    """Return what a returned model would earn now, by reversing `compute_paid_limit`. None if its offer does not tell.

    A dry run cannot answer this yet, because the new champion is secret until its key is published.
    """
    has_offer = returned.price > 0 or returned.paid_limit > 0
    if not has_offer or returned.paid_limit == NO_LIMIT:
        return None
    unpaid = returned.paid_limit + returned.price - returned.rewards_paid
    return Wei(max(0, min(unpaid, returned.remainder)))
