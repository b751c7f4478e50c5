"""Tests for keeping records of one lane (ordering key) in order across retries, and for dead-letter limits."""

from time import process_time

import pytest

from zarathustra.bus.records import Delivery, Header, Record
from zarathustra.runtime.consumer_loop.lanes import Lanes
from zarathustra.runtime.rate_limits.dead_letters import (
    MAX_BYTES,
    MAX_IN_ALL,
    MAX_PER_SENDER,
    SENDER_BYTES,
    WINDOW_MS,
    DeadLetterQuota,
)

LANE = ("in.v1", b"lane")
PATIENCE_MS = 1_000


class Time:
    now_ms = 10_000


def build(time: Time | None = None) -> Lanes:
    moment = time or Time()
    return Lanes(lambda: moment.now_ms, patience_ms=PATIENCE_MS)


def at(offset: int, partition: int = 0) -> Delivery:
    return Delivery(Record("in.v1", b"lane", b""), partition, offset, 0)


def test_requeued_record_blocks_only_later_records_of_its_partition() -> None:
    lanes = build()
    lanes.announce(LANE, at(5), 11_000)
    assert lanes.find_earlier(LANE, at(6)) == 11_000
    assert lanes.find_earlier(LANE, at(5)) is None
    assert lanes.find_earlier(LANE, at(4)) is None
    assert lanes.find_earlier(LANE, at(6, partition=1)) is None
    assert lanes.find_earlier(("in.v1", b"other"), at(6)) is None


def test_find_earlier_returns_the_latest_retry_time_of_waiting_records() -> None:
    lanes = build()
    lanes.announce(LANE, at(1), 12_000)
    lanes.announce(LANE, at(2), 11_000)
    assert lanes.find_earlier(LANE, at(3)) == 12_000
    assert lanes.find_earlier(LANE, at(2)) == 12_000


def test_find_earlier_cost_does_not_grow_with_the_number_of_waiting_records() -> None:
    """A quadratic cost would take minutes here. A webhook can be down while a project emits many events."""
    lanes, began = build(), process_time()
    for offset in range(30_000):
        lanes.find_earlier(LANE, at(offset))
        lanes.announce(LANE, at(offset), 11_000)
    assert process_time() - began < 10


def test_closing_a_finished_record_unblocks_the_lane() -> None:
    lanes = build()
    lanes.announce(LANE, at(1), 11_000)
    lanes.open(LANE, at(1), 11_000)
    assert lanes.find_earlier(LANE, at(2)) == 11_000
    lanes.close(LANE, at(1))
    assert lanes.find_earlier(LANE, at(2)) is None


def test_closing_both_copies_of_a_record_unblocks_the_lane() -> None:
    lanes = build()
    for _ in range(2):
        lanes.open(LANE, at(1), 11_000)
    for _ in range(2):
        lanes.close(LANE, at(1))
    assert lanes.find_earlier(LANE, at(2)) is None


def test_record_requeued_again_before_closing_still_blocks_the_lane() -> None:
    lanes = build()
    lanes.open(LANE, at(1), 11_000)
    lanes.announce(LANE, at(1), 12_000)
    lanes.close(LANE, at(1))
    assert lanes.find_earlier(LANE, at(2)) == 12_000


def test_announced_record_that_never_arrives_blocks_only_until_the_timeout() -> None:
    time = Time()
    lanes = build(time)
    lanes.announce(LANE, at(1), 11_000)
    time.now_ms = 11_000 + PATIENCE_MS - 1
    assert lanes.find_earlier(LANE, at(2)) == 11_000
    time.now_ms += 1
    assert lanes.find_earlier(LANE, at(2)) is None


def test_forget_announced_keeps_opened_records() -> None:
    lanes = build()
    lanes.announce(LANE, at(1), 12_000)
    lanes.open(LANE, at(2), 11_000)
    lanes.forget_announced()
    assert lanes.find_earlier(LANE, at(3)) == 11_000


def test_lanes_keep_no_state_once_nothing_is_waiting() -> None:
    """Untrusted senders choose the keys, and therefore the lanes, so empty lanes must not leak memory."""
    lanes = build()
    lanes.open(LANE, at(1), 11_000)
    lanes.close(LANE, at(1))
    lanes.announce(LANE, at(2), 11_000)
    lanes.forget_announced()
    assert not lanes._waiting


def sent_by(name: bytes, size: int = 0) -> Record:
    return Record("votes", b"", bytes(size), {Header.OPERATOR: name})


def test_dead_letter_quota_is_per_sender_and_minute() -> None:
    quota = DeadLetterQuota()
    admitted = [quota.admit(sent_by(b"a"), now_ms) for now_ms in range(MAX_PER_SENDER + 1)]
    assert admitted == [True] * MAX_PER_SENDER + [False]
    assert quota.admit(sent_by(b"b"), 0)
    assert quota.admit(sent_by(b"a"), WINDOW_MS)


@pytest.mark.parametrize(("size", "count"), [(0, MAX_IN_ALL), (MAX_BYTES // 4, 3)])
def test_dead_letter_quota_is_bounded_when_every_sender_is_new(size: int, count: int) -> None:
    quota = DeadLetterQuota()
    for window_ms in (0, WINDOW_MS):
        names = (number.to_bytes(4, "big") for number in range(3 * MAX_IN_ALL))
        assert sum(quota.admit(sent_by(name, size), window_ms) for name in names) == count


def test_dead_letter_quota_truncates_long_sender_names() -> None:
    quota = DeadLetterQuota()
    quota.admit(sent_by(bytes(100_000)), 0)
    assert [len(name) for name in quota._letters] == [SENDER_BYTES]
