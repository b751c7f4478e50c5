"""Tests for tracking which records the aggregator may acknowledge. Offsets stand in for acknowledgements."""

from typing import Any

from services.aggregator.progress import Progress
from zarathustra.bus.records import Partition

PARTITION = Partition("attestations.v1", 0)


def fold(progress: Progress, *offsets: Any) -> list[Any]:
    for offset in offsets:
        progress.mark_processed(PARTITION, offset, offset)
    return progress.take_acknowledgements()


def test_lost_fetched_record_counts_as_lag_and_holds_back_later_ones() -> None:
    progress = Progress()
    progress.note_fetched(PARTITION, [0, 1])
    progress.note_fetched(PARTITION, [4])
    assert (fold(progress, 0, 4), progress.count_unprocessed(PARTITION)) == ([0], 1)
    assert fold(progress, 1) == [1, 4]


def test_record_finished_after_a_rebalance_is_not_acknowledged() -> None:
    progress = Progress()
    progress.note_fetched(PARTITION, [0, 1])
    progress.clear()
    assert fold(progress, 1) == []


def test_old_end_offset_is_dropped_when_the_log_is_truncated() -> None:
    progress = Progress()
    progress.note_fetched(PARTITION, [7, 8])
    progress.mark_processed(PARTITION, 7, 7)
    progress.note_fetched(PARTITION, [0])
    assert (fold(progress, 0), progress.count_unprocessed(PARTITION)) == ([0], 0)


def test_fetched_records_covered_by_a_late_commit_are_no_longer_pending() -> None:
    progress = Progress()
    progress.note_fetched(PARTITION, [0, 1, 2])
    progress.note_committed(PARTITION, 2)
    assert (progress.count_unprocessed(PARTITION), fold(progress, 2)) == (1, [2])
