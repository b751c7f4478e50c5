"""Tests for the portal's estimates of waiting time, which are based on past evaluations."""

from services.portal.projection.reads.conduct import build_latency_histogram
from services.portal.projection.reads.forecast import forecast
from services.portal.projection.views import to_time


def test_forecast_counts_queued_submissions_from_the_start_of_the_first() -> None:
    found = forecast([10_000, 10_000, 10_000, 60_000], 2, now_ms=5_000, begun_ms=4_000)
    assert (found.usual_at, found.slow_at) == (to_time(34_000), to_time(184_000))


def test_forecast_for_an_overdue_evaluation_is_now_and_not_in_the_past() -> None:
    found = forecast([10_000] * 3, 0, now_ms=99_000, begun_ms=4_000)
    assert found.usual_at == to_time(99_000)


def test_no_forecast_is_made_from_too_few_evaluations() -> None:
    assert forecast([10_000] * 2, 0, now_ms=0, begun_ms=0) is None


def test_vote_delay_on_a_bucket_boundary_counts_in_the_lower_bucket() -> None:
    counts = {column.up_to_seconds: column.votes for column in build_latency_histogram([0, 1, 1.1, 300, 301])}
    assert counts == {1: 2, 5: 1, 15: 0, 60: 0, 300: 1, None: 1}
