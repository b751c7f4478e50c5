"""Properties of the cap's threshold, and of the standard error that decides the warning of a noisy test."""

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from zarathustra.core.project import RewardRule
from zarathustra.core.rewards import Ledger, RewardSchedule, compute_reward, compute_score_to_beat, compute_unpaid
from zarathustra.core.statistics.worst_half import compute_standard_error

AMOUNTS, SCORES = st.integers(1, 10**20), st.integers(-(10**9), 10**9)


@given(
    st.builds(RewardSchedule, st.sampled_from(RewardRule), AMOUNTS, AMOUNTS, st.integers(1, 10**6)),
    st.builds(Ledger, SCORES, st.just(0) | AMOUNTS),
    SCORES,
)
def test_score_to_beat_is_the_lowest_that_earns_something(terms, ledger, champion):
    def earn(score):
        return compute_reward(terms, score - champion, unpaid=compute_unpaid(terms, ledger, score))

    threshold = compute_score_to_beat(terms, ledger, champion)
    assert earn(threshold) > earn(threshold - 1) == 0


@pytest.mark.parametrize("scale", [0.1, -3, 1000])
def test_standard_error_matches_the_spread_of_simulated_tests(scale):
    losses = scale * np.random.default_rng(0).gamma(4, size=(4000, 32))
    sample = np.rint(-1e6 * np.arcsinh(losses[:30].ravel())).astype(int).tolist()
    assert compute_standard_error(sample, 32) == pytest.approx(1e6 * np.arcsinh(losses.mean(axis=1)).std(), rel=0.1)
