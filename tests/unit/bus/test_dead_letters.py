"""Tests for dead-letter records, requeued records and replaying them."""

from dataclasses import replace

import pytest

from zarathustra.bus.dead_letters import (
    MAX_ERROR_BYTES,
    MAX_KEPT_BYTES,
    RetryRecord,
    build_dead_letter,
    build_replay,
    build_retry,
    parse_retry_record,
)
from zarathustra.bus.records import Delivery, Header, Record
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason

HEADERS = {"id": b"\x01", "type": b"AttestationSigned", "signature": b"\x02" * 65}
DELIVERY = Delivery(Record("attestations.v1", b"task", b"value", HEADERS), 4, 17, 1_700_000_000_000)
ERROR = Invalid(Reason.BAD_SIGNATURE, "verify attestation", operator="0xab")
BUSY = Retry(Reason.EVALUATOR_BUSY, "ask evaluator")


def test_dead_letter_keeps_the_record_and_adds_its_reason_and_source() -> None:
    letter = build_dead_letter(DELIVERY, ERROR, topic="g.dlq.v1", attempt=3)

    assert (letter.topic, letter.key, letter.value) == ("g.dlq.v1", b"task", b"value")
    assert letter.headers == HEADERS | {
        "reason": b"bad_signature",
        "error": b"bad_signature: verify attestation (operator=0xab)",
        "attempt": b"3",
        "source-topic": b"attestations.v1",
        "source-partition": b"4",
        "source-offset": b"17",
    }


def test_explicit_reason_keeps_the_error_reason_as_the_cause() -> None:
    letter = build_dead_letter(DELIVERY, BUSY, topic="g.dlq.v1", reason=Reason.TOO_MANY_FAILURES)

    assert letter.headers[Header.REASON] == b"too_many_failures"
    assert letter.headers[Header.CAUSE] == b"evaluator_busy"


def test_forged_internal_headers_are_dropped() -> None:
    forged: dict[str, bytes] = {Header.CAUSE: b"crash", Header.SOURCE_OFFSET: b"0", Header.CUT_FROM: b"9"}
    delivery = Delivery(Record("attestations.v1", b"k", b"v", forged), 4, 17, 0)

    headers = build_dead_letter(delivery, ERROR, topic="g.dlq.v1").headers

    assert headers[Header.SOURCE_OFFSET] == b"17"
    assert headers.keys().isdisjoint({Header.CAUSE, Header.CUT_FROM})


def test_long_error_text_is_truncated_at_a_character_boundary() -> None:
    error = Invalid(Reason.UNPARSABLE, "é" * MAX_ERROR_BYTES)

    text = build_dead_letter(DELIVERY, error, topic="g.dlq.v1").headers[Header.ERROR]

    assert MAX_ERROR_BYTES - 1 <= len(text) <= MAX_ERROR_BYTES
    assert text.decode().endswith("é")


@pytest.mark.parametrize(
    "record",
    [
        Record("attestations.v1", b"k", bytes(2 * MAX_KEPT_BYTES)),
        Record("attestations.v1", bytes(2 * MAX_KEPT_BYTES), b"v"),
        Record("attestations.v1", b"k", b"v", {"h": bytes(2 * MAX_KEPT_BYTES)}),
    ],
    ids=["value", "key", "headers"],
)
def test_oversized_record_is_truncated_and_marked(record: Record) -> None:
    letter = build_dead_letter(Delivery(record, 4, 17, 0), ERROR, topic="g.dlq.v1")

    assert len(letter.key) + len(letter.value) <= MAX_KEPT_BYTES
    assert letter.headers[Header.CUT_FROM] == str(len(record.value)).encode()
    assert letter.headers[Header.SOURCE_OFFSET] == b"17"


def test_record_that_just_fits_is_kept_whole() -> None:
    record = Record("attestations.v1", b"", bytes(MAX_KEPT_BYTES))
    letter = build_dead_letter(Delivery(record, 4, 17, 0), ERROR, topic="g.dlq.v1")
    assert len(letter.value) == MAX_KEPT_BYTES
    assert Header.CUT_FROM not in letter.headers


def test_repeatedly_requeued_record_parses_back_to_the_original() -> None:
    delivery = DELIVERY
    for attempt in (2, 3):
        record = build_retry(delivery, BUSY, topic="g.retry.v1", attempt=attempt, not_before_ms=10 * attempt)
        assert record.headers[Header.REASON] == b"evaluator_busy"
        put_back = parse_retry_record(Delivery(record, 9, 99, DELIVERY.timestamp_ms))
        assert put_back == RetryRecord(DELIVERY, attempt, 10 * attempt)
        delivery = put_back.delivery


@pytest.mark.parametrize("value", [b"", b"-1", b"+1", b"1_0", b" 1", b"1.5", b"\xd9\xa1", b"9" * 19])
@pytest.mark.parametrize("header", [Header.ATTEMPT, Header.NOT_BEFORE, Header.SOURCE_PARTITION, Header.SOURCE_OFFSET])
def test_requeued_record_with_a_forged_number_is_rejected(header: Header, value: bytes) -> None:
    record = build_retry(DELIVERY, BUSY, topic="g.retry.v1", attempt=2, not_before_ms=0)
    forged = Record(record.topic, record.key, record.value, {**record.headers, header: value})

    with pytest.raises(Invalid, match=r"^unparsable:"):
        parse_retry_record(Delivery(forged, 0, 0, 0))


def test_replayed_dead_letter_is_the_original_record_at_its_first_attempt() -> None:
    letter = build_dead_letter(DELIVERY, BUSY, topic="g.dlq.v1", attempt=12, reason=Reason.TOO_MANY_FAILURES)
    again = build_replay(replace(DELIVERY, record=letter), topic="g.retry.v1", now_ms=5)
    put_back = parse_retry_record(Delivery(again, 0, 0, DELIVERY.timestamp_ms))
    assert (again.topic, put_back.delivery, put_back.attempt, put_back.not_before_ms) == ("g.retry.v1", DELIVERY, 1, 5)
    assert again.headers.keys().isdisjoint({Header.REASON, Header.CAUSE, Header.ERROR})


def test_truncated_record_cannot_be_replayed() -> None:
    """The service would mistake the truncated record for the complete one."""
    huge = replace(DELIVERY, record=replace(DELIVERY.record, value=bytes(MAX_KEPT_BYTES + 1)))
    letter = replace(DELIVERY, record=build_dead_letter(huge, ERROR, topic="g.dlq.v1"))
    with pytest.raises(Invalid, match="only a part"):
        build_replay(letter, topic="g.retry.v1", now_ms=1)


def test_record_that_is_not_a_dead_letter_cannot_be_replayed() -> None:
    with pytest.raises(Invalid, match="not a topic name"):
        build_replay(DELIVERY, topic="g.retry.v1", now_ms=1)
