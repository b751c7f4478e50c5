"""Tests for signing and verifying bus records, and for the reason code of each kind of invalid record."""

from dataclasses import replace

import pytest

from tests.kit.bus.records import deliver
from tests.kit.chain.deployment import DOMAIN
from tests.kit.signing.operators import make_keys
from zarathustra.bus.records import Header, Record
from zarathustra.core.digests import Domain
from zarathustra.core.errors import Invalid
from zarathustra.core.events import ChainEvent, ProjectClosed, Retracted
from zarathustra.core.messages import Abstained, Message, TaskStalled
from zarathustra.core.reasons import Reason
from zarathustra.core.types import (
    ZERO32,
    Address,
    Attempt,
    BlockHash,
    BlockNumber,
    ProjectId,
    TaskId,
    Topic,
)
from zarathustra.runtime.records import build_record, read_chain_event, read_message
from zarathustra.signing.envelope import build_headers, sign_record
from zarathustra.signing.signer import EcdsaSigner
from zarathustra.wire.codec import encode

KEYS = make_keys(0)
SIGNER = EcdsaSigner(KEYS.ecdsa, DOMAIN)
TASK = TaskId(b"\x11" * 32)
MESSAGE = Abstained(TASK, Attempt(1), ZERO32, SIGNER.operator_id, "unavailable")
EVENT = ChainEvent(
    31_337, BlockNumber(7), BlockHash(b"\xb1" * 32), ZERO32, 3, ProjectId(1), ProjectClosed(ProjectId(1))
)


def seal(message: Message = MESSAGE, *, topic: Topic = Topic.ATTESTATIONS, time_ms: int = 5) -> Record:
    return build_record(topic, message, signer=SIGNER, time_ms=time_ms)


def sealed_bytes(record_type: str, value: bytes, *, key: bytes = TASK) -> Record:
    """Return a record with an arbitrary payload in a validly signed envelope."""
    headers = build_headers(SIGNER.operator_id, sign_record(KEYS.ecdsa, DOMAIN, Topic.ATTESTATIONS, value))
    return Record(Topic.ATTESTATIONS, key, value, {**headers, Header.TYPE: record_type.encode()})


def event_record(value: ChainEvent | Retracted | Message) -> Record:
    headers: dict[str, bytes] = {Header.TYPE: type(value).__name__.encode()}
    return Record(Topic.CHAIN_EVENTS, b"\x01", encode(value), headers)


def refuse(record: Record, domain: Domain = DOMAIN) -> Reason:
    with pytest.raises(Invalid) as caught:
        read_message(deliver(record), domain)
    assert str(caught.value)  # it goes to the log and the dead letter
    return caught.value.reason


def without(record: Record, header: str) -> Record:
    return replace(record, headers={name: value for name, value in record.headers.items() if name != header})


def with_header(record: Record, header: str, value: bytes) -> Record:
    return replace(record, headers={**record.headers, header: value})


def test_signed_record_yields_its_sender_and_message() -> None:
    assert read_message(deliver(seal()), DOMAIN) == (SIGNER.operator_id, MESSAGE)


def test_record_headers_match_the_topic_specification() -> None:
    record = seal(time_ms=1_700_000_000_123)
    assert record.key == TASK
    assert record.headers[Header.TYPE] == b"Abstained"
    assert record.headers[Header.TIME] == b"1700000000123"
    assert record.headers[Header.OPERATOR] == SIGNER.operator_id
    assert set(record.headers) == {Header.ID, Header.TYPE, Header.TIME, Header.OPERATOR, Header.SIGNATURE}


def test_same_message_built_later_has_the_same_id_and_bytes() -> None:
    first, second = seal(time_ms=1), seal(time_ms=2)
    assert first.headers[Header.ID] == second.headers[Header.ID]
    assert (first.value, first.headers[Header.SIGNATURE]) == (second.value, second.headers[Header.SIGNATURE])


def test_different_messages_have_different_ids() -> None:
    assert seal().headers[Header.ID] != seal(replace(MESSAGE, attempt=Attempt(2))).headers[Header.ID]


# ---- envelope (see `tests/unit/signing/test_envelope.py` for all invalid cases)


@pytest.mark.parametrize(
    ("topic", "domain"),
    [
        (Topic.CERTIFICATES, DOMAIN),
        (Topic.ATTESTATIONS, Domain(1, DOMAIN.verifying_contract)),
        (Topic.ATTESTATIONS, Domain(DOMAIN.chain_id, Address(b"\x77" * 20))),
    ],
    ids=["topic", "chain", "deployment"],
)
def test_record_from_another_topic_or_network_is_rejected(topic: Topic, domain: Domain) -> None:
    assert refuse(replace(seal(), topic=topic), domain) is Reason.BAD_ENVELOPE


@pytest.mark.parametrize("record_type", ["Nonsense", "Abstained"])
def test_envelope_is_verified_before_the_value_is_decoded(record_type: str) -> None:
    """The envelope's error shows that it is checked first, so unauthenticated bytes never reach the decoder."""
    record = sealed_bytes(record_type, b"\xff\xff\xff")
    assert refuse(without(record, Header.SIGNATURE)) is Reason.BAD_ENVELOPE


# ---- type and bytes


@pytest.mark.parametrize(
    "record",
    [
        *(sealed_bytes(name, encode(MESSAGE)) for name in ("", "Nonsense", "TaskOpened", "Evaluation", "\x00" * 1_000)),
        without(seal(), Header.TYPE),
        with_header(seal(), Header.TYPE, b"\xff\xfe"),
    ],
)
def test_unknown_missing_or_non_text_record_type_is_rejected(record: Record) -> None:
    assert refuse(record) is Reason.UNKNOWN_TYPE


@pytest.mark.parametrize(
    ("record_type", "value"),
    [
        *(("Abstained", value) for value in (b"", b"\xff\xff\xff", encode(MESSAGE)[:-5])),
        ("EvaluationProposed", encode(MESSAGE)),
    ],
)
def test_value_that_does_not_decode_as_its_type_is_rejected(record_type: str, value: bytes) -> None:
    assert refuse(sealed_bytes(record_type, value)) is Reason.UNPARSABLE


@pytest.mark.parametrize("event", [EVENT, Retracted(EVENT)], ids=["event", "retraction"])
def test_chain_event_sent_by_an_operator_is_rejected(event: ChainEvent | Retracted) -> None:
    record = sealed_bytes(type(event).__name__, encode(event))
    assert refuse(record) is Reason.UNKNOWN_TYPE


@pytest.mark.parametrize("key", [b"", b"\x12" * 32])
def test_record_keyed_by_another_task_is_rejected(key: bytes) -> None:
    """The key selects the partition and the aggregator's table row, so another task's key would hide the record."""
    assert refuse(replace(seal(), key=key)) is Reason.UNPARSABLE


# ---- chain events


@pytest.mark.parametrize("event", [EVENT, Retracted(EVENT)], ids=["event", "retraction"])
def test_valid_chain_event_round_trips(event: ChainEvent | Retracted) -> None:
    assert read_chain_event(deliver(event_record(event))) == event


@pytest.mark.parametrize("message", [MESSAGE, TaskStalled(TASK, Attempt(0), "quorum_unreachable")])
def test_operator_message_is_rejected_as_a_chain_event(message: Message) -> None:
    with pytest.raises(Invalid, match=r"^unknown_type:"):
        read_chain_event(deliver(event_record(message)))


def test_malformed_chain_event_is_rejected() -> None:
    record = replace(event_record(EVENT), value=b"\xff\xff")
    with pytest.raises(Invalid, match=r"^unparsable:"):
        read_chain_event(deliver(record))
