"""Builds and parses retry and dead-letter records: the original record, plus its origin and error in headers.

source topic ──Retry──▶ <group>.retry.v1 ──(again, until attempts run out)──▶ <group>.dlq.v1
           ╰──Invalid──────────────────────────────────────────────────────▶ <group>.dlq.v1
"""

import re
from dataclasses import dataclass, replace
from typing import Final

from zarathustra.bus.records import Delivery, Header, Record
from zarathustra.core.errors import Invalid, ZarathustraError
from zarathustra.core.reasons import Reason

MAX_ERROR_BYTES: Final = 1_000  # the error message may quote an untrusted record
# An attacker's compressed batch can expand to a record larger than any topic accepts. Without truncation, its dead
# letter could not be written and the consumer would be stuck on it. This is half of the topics' size limit.
MAX_KEPT_BYTES: Final = 524_288
_CUT_KEY_BYTES: Final = 256

_LOOP_HEADERS: Final = frozenset(
    {
        Header.ATTEMPT,
        Header.NOT_BEFORE,
        Header.REASON,
        Header.CAUSE,
        Header.ERROR,
        Header.SOURCE_TOPIC,
        Header.SOURCE_PARTITION,
        Header.SOURCE_OFFSET,
        Header.CUT_FROM,
    }
)
_NUMBER: Final = re.compile(rb"[0-9]{1,18}")  # int() would also take signs, spaces and underscores
_TOPIC: Final = re.compile(rb"[A-Za-z0-9._-]{1,249}")


@dataclass(frozen=True)
class RetryRecord:
    """A parsed retry record: the original delivery, and when to try it again."""

    delivery: Delivery
    attempt: int  # number of the delivery attempt that comes next: 2, 3, …
    not_before_ms: int


def build_retry(delivery: Delivery, error: ZarathustraError, *, topic: str, attempt: int, not_before_ms: int) -> Record:
    """Build the record that requeues a failed `delivery` on the retry topic. `attempt` numbers the next try."""
    return _copy_with_origin(
        delivery,
        topic,
        {
            Header.REASON: error.reason.code.encode(),
            Header.ERROR: _truncate_text(str(error)),
            Header.ATTEMPT: str(attempt).encode(),
            Header.NOT_BEFORE: str(not_before_ms).encode(),
        },
    )


def build_dead_letter(
    delivery: Delivery,
    error: ZarathustraError,
    *,
    topic: str,
    attempt: int = 1,
    reason: Reason | None = None,
) -> Record:
    """Build a record for the dead-letter topic: the failed record's key and value, with error details in headers.

    If `reason` is given, for example after too many retries, it is reported as the reason and the error's own reason
    goes in the `cause` header. A record larger than MAX_KEPT_BYTES is truncated, and the `cut-from` header holds the
    original length of its value.
    """
    added: dict[str, bytes] = {
        Header.REASON: (reason or error.reason).code.encode(),
        Header.ERROR: _truncate_text(str(error)),
        Header.ATTEMPT: str(attempt).encode(),
    }
    if reason is not None:
        added[Header.CAUSE] = error.reason.code.encode()
    return _copy_with_origin(delivery, topic, added)


def build_replay(letter: Delivery, *, topic: str, now_ms: int) -> Record:
    """Build a retry record that replays a dead letter immediately, with its attempt count reset.

    Raises Invalid(OVERSIZE) if the record was truncated, and Invalid(UNPARSABLE) if it is not a dead letter.
    """
    headers = letter.record.headers
    if Header.CUT_FROM in headers:
        raise Invalid(Reason.OVERSIZE, "only a part of the record was kept", length=headers[Header.CUT_FROM].decode())
    past = (Header.REASON, Header.CAUSE, Header.ERROR)
    kept = {name: value for name, value in headers.items() if name not in past}
    again: dict[str, bytes] = {Header.ATTEMPT: b"1", Header.NOT_BEFORE: str(now_ms).encode()}
    record = replace(letter.record, topic=topic, headers=kept | again)
    parse_retry_record(replace(letter, record=record))
    return record


def parse_retry_record(delivery: Delivery) -> RetryRecord:
    """Parse a record from a retry topic. Raises Invalid(UNPARSABLE) if its retry headers are missing or malformed."""
    headers = delivery.record.headers
    topic = headers.get(Header.SOURCE_TOPIC, b"")
    if not _TOPIC.fullmatch(topic):
        raise Invalid(Reason.UNPARSABLE, "header is not a topic name", header=Header.SOURCE_TOPIC.value)

    return RetryRecord(
        delivery=Delivery(
            record=replace(delivery.record, topic=topic.decode(), headers=_drop_retry_headers(delivery.record)),
            partition=_parse_number(delivery, Header.SOURCE_PARTITION),
            offset=_parse_number(delivery, Header.SOURCE_OFFSET),
            timestamp_ms=delivery.timestamp_ms,
        ),
        attempt=_parse_number(delivery, Header.ATTEMPT),
        not_before_ms=_parse_number(delivery, Header.NOT_BEFORE),
    )


def _copy_with_origin(delivery: Delivery, topic: str, added: dict[str, bytes]) -> Record:
    record = delivery.record
    source: dict[str, bytes] = {
        Header.SOURCE_TOPIC: record.topic.encode(),
        Header.SOURCE_PARTITION: str(delivery.partition).encode(),
        Header.SOURCE_OFFSET: str(delivery.offset).encode(),
    }
    if record.count_bytes() <= MAX_KEPT_BYTES:
        # Drop any retry headers that the sender set, so that they cannot be mistaken for ours.
        return Record(topic, record.key, record.value, {**_drop_retry_headers(record), **added, **source})

    cut: dict[str, bytes] = {Header.CUT_FROM: str(len(record.value)).encode()}
    value = record.value[: MAX_KEPT_BYTES - _CUT_KEY_BYTES]
    return Record(topic, record.key[:_CUT_KEY_BYTES], value, {**added, **source, **cut})


def _drop_retry_headers(record: Record) -> dict[str, bytes]:
    return {name: value for name, value in record.headers.items() if name not in _LOOP_HEADERS}


def _truncate_text(text: str) -> bytes:
    """Encode text as UTF-8, truncated to MAX_ERROR_BYTES at a character boundary."""
    return text.encode(errors="replace")[:MAX_ERROR_BYTES].decode(errors="ignore").encode()


def _parse_number(delivery: Delivery, header: Header) -> int:
    value = delivery.record.headers.get(header, b"")
    if not _NUMBER.fullmatch(value):
        raise Invalid(Reason.UNPARSABLE, "header is not a number", header=header.value)
    return int(value)
