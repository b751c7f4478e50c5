"""Checks a record before the gateway remembers or forwards it. The operator's services check everything again."""

from dataclasses import dataclass
from typing import Final

from services.gateway.records.pages import TOPICS, SignedRecord
from zarathustra.bus.records import Delivery, Header, Record
from zarathustra.core.digests import Domain
from zarathustra.core.errors import Invalid
from zarathustra.core.messages import Abstained, AttestationSigned, EvaluationProposed, message_record_id
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Attempt, Cid
from zarathustra.formats.report import is_report
from zarathustra.runtime.records import read_message
from zarathustra.store.unixfs import compute_cid

MAX_VALUE_BYTES: Final = 1_024  # honest records have about 300, and a later release may add fields


@dataclass(frozen=True)
class Verified:
    """A record that its operator has signed, with the Kafka record that carries it."""

    signed: SignedRecord
    record: Record
    attempt: Attempt
    report_cid: Cid | None  # only for a proposal


def verify_record(signed: SignedRecord, domain: Domain) -> Verified:
    """Verify a record's size, signature and labels. Raises Invalid."""
    topic = TOPICS.get(signed.type)
    if topic is None:
        raise Invalid(Reason.UNKNOWN_TYPE, "gateways do not forward this type")
    if len(signed.value) > MAX_VALUE_BYTES:
        raise Invalid(Reason.OVERSIZE, "record", limit=MAX_VALUE_BYTES)
    headers: dict[str, bytes] = {
        Header.TYPE: signed.type.encode(),
        Header.OPERATOR: signed.operator,
        Header.SIGNATURE: signed.signature,
    }
    record = Record(topic, signed.task_id, signed.value, headers)
    sender, message = read_message(Delivery(record, partition=0, offset=0, timestamp_ms=0), domain)
    headers[Header.ID] = str(message_record_id(message, signed.value)).encode()
    match message:
        case EvaluationProposed(evaluation=evaluation) if evaluation.performer == sender:
            return Verified(signed, record, evaluation.attempt, message.proof_of_task)
        case AttestationSigned() | Abstained() if message.operator == sender:
            return Verified(signed, record, message.attempt, None)
    raise Invalid(Reason.BAD_ENVELOPE, "message and envelope name different operators")


def verify_report(report: bytes, cid: Cid | None) -> None:
    """Raise Invalid unless `report` is the report with this CID, or empty for a record that names none.

    The file must look like a report. Otherwise a performer could name an unrevealed model, and gateways would send it.
    """
    if not (is_report(report) and compute_cid(report) == cid if cid else not report):
        raise Invalid(Reason.REPORT_MISMATCH, "the record does not come with its report")
