"""A reduced reward is blamed on the rule that reduced it: the cap, or the pool."""

import pytest

from zarathustra.core.formatting.amounts import ETH
from zarathustra.core.project import RewardRule
from zarathustra.core.rewards import Ledger, RewardSchedule, is_limited_by_pool
from zarathustra.formats.cap_texts import check_allowance, explain_reduction
from zarathustra.formats.measures import Measure

TERMS = RewardSchedule(RewardRule.CAPPED, reward_rate=1, max_reward=1_000)  # the allowance is 100


@pytest.mark.parametrize(("is_pool_limited", "reason"), [(True, "left in the pool"), (False, "The cap reduced")])
def test_reduced_reward_names_its_cause(is_pool_limited, reason):
    assert reason in explain_reduction(TERMS, gain=420, reward=40, is_pool_limited=is_pool_limited, token=ETH)


def test_nearly_empty_pool_is_not_taken_for_overpaid_progress():
    ledger = Ledger(rewards_paid=960, remainder=40)
    assert check_allowance(Measure("own", "loss", "loss", best=None, samples=1), TERMS, ledger, champion=980) == []
    assert is_limited_by_pool(TERMS, ledger, 1_400)
    assert not is_limited_by_pool(TERMS, ledger, 880)
