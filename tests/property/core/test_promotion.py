"""Property tests for the lower confidence bound on a challenger's gain."""

import random

from hypothesis import given, settings
from hypothesis import strategies as st

from zarathustra.core.promotion import gain_lower_bound, mean_score
from zarathustra.core.types import Micro, Ppm

SCORES = st.integers(-(10**9), 10**9).map(Micro)
PAIRS = st.lists(st.tuples(SCORES, SCORES), min_size=16, max_size=24)


def bound(pairs: list[tuple[Micro, Micro]], k: int = 0, alpha_ppm: int = 10_000) -> int:
    champion, challenger = [pair[0] for pair in pairs], [pair[1] for pair in pairs]
    return gain_lower_bound(champion=champion, challenger=challenger, k=k, alpha_ppm=Ppm(alpha_ppm))


@given(PAIRS)
@settings(max_examples=60, deadline=None)
def test_gain_lower_bound_never_exceeds_the_mean(pairs: list[tuple[Micro, Micro]]) -> None:
    total = sum(challenger - champion for champion, challenger in pairs)
    assert bound(pairs) * len(pairs) <= total


@given(PAIRS, st.integers(0, 50))
@settings(max_examples=60, deadline=None)
def test_gain_lower_bound_never_rises_with_more_tries(pairs: list[tuple[Micro, Micro]], k: int) -> None:
    assert bound(pairs, k + 1) <= bound(pairs, k)


@given(PAIRS, st.integers(-1000, 1000))
@settings(max_examples=60, deadline=None)
def test_shifting_challenger_scores_shifts_the_bound_by_the_same_amount(
    pairs: list[tuple[Micro, Micro]], shift: int
) -> None:
    shifted = [(champion, Micro(challenger + shift)) for champion, challenger in pairs]
    assert bound(shifted) == bound(pairs) + shift


@given(PAIRS, st.randoms(use_true_random=False))
@settings(max_examples=60, deadline=None)
def test_gain_lower_bound_is_independent_of_round_order(
    pairs: list[tuple[Micro, Micro]], shuffler: random.Random
) -> None:
    shuffled = list(pairs)
    shuffler.shuffle(shuffled)
    assert bound(shuffled) == bound(pairs)


@given(st.lists(SCORES, min_size=1, max_size=40))
def test_mean_score_is_accurate_to_half_a_unit(rounds: list[Micro]) -> None:
    assert abs(2 * (mean_score(rounds) * len(rounds) - sum(rounds))) <= len(rounds)


def draw_pairs(source: random.Random, gain: float) -> list[tuple[Micro, Micro]]:
    """Sample 32 rounds of scores for two models. Most of the noise is shared, because both see the same samples."""
    pairs = []
    for _ in range(32):
        common, own = source.gauss(0, 5000), source.gauss(0, 1000)
        pairs.append((Micro(round(900_000 + common)), Micro(round(900_000 + common + own + gain))))
    return pairs


def test_equal_models_are_promoted_at_about_the_significance_level() -> None:
    source = random.Random(1)
    promoted = sum(bound(draw_pairs(source, gain=0)) > 0 for _ in range(3000))
    # The level at k = 0 is 1 % · 6/π² = 0.61 %, so 18 promotions are expected. 40 is five standard deviations above
    # that.
    assert 3 <= promoted <= 40


def test_model_resubmitted_20_times_is_rarely_promoted() -> None:
    source = random.Random(2)
    lucky = sum(any(bound(draw_pairs(source, gain=0), k) > 0 for k in range(20)) for _ in range(300))
    # The false promotion rate over all tries is at most α = 1 %, or 3 of 300. Comparing with a stored best score would
    # promote nearly every time.
    assert lucky <= 11


def test_model_with_a_real_gain_is_promoted() -> None:
    source = random.Random(3)
    assert sum(bound(draw_pairs(source, gain=1000)) > 0 for _ in range(100)) >= 95
