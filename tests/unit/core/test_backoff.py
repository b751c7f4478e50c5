"""Tests of the exponential backoff."""

from random import Random

from zarathustra.core.backoff import Backoff


def test_delay_grows_to_its_limit_and_survives_a_long_outage() -> None:
    assert [Backoff(0.5, 3).compute_delay(failures) for failures in (0, 1, 2, 3, 4, 10**9)] == [0, 0.5, 1, 2, 3, 3]


def test_jitter_shortens_a_delay_by_up_to_half() -> None:
    delays = [next(Backoff(10).delays(Random(seed))) for seed in range(100)]
    assert 5 <= min(delays) < 6
    assert 9 < max(delays) <= 10
