"""The format of `GET /v1/records`: a page of records and the cursor after it.

    {"cursor": "…", "records": [{"type": "AttestationSigned", "task": …, "operator": …, "signature": …, "value": …,
                                 "time": 1798297200000}, …]}

Bytes are in base64. A proposal also has its `report`. Readers ignore the keys and types of later releases.
"""

import json
import re
from base64 import b64decode, b64encode
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from enum import StrEnum
from functools import cached_property
from hashlib import blake2b
from typing import Final

from zarathustra.bus.records import Header, Record
from zarathustra.core.errors import Invalid
from zarathustra.core.messages import Abstained, AttestationSigned, EvaluationProposed
from zarathustra.core.reasons import Reason
from zarathustra.core.types import OperatorId, TaskId, Topic
from zarathustra.formats.strict_json import expect_list, expect_object, parse_object

RECORDS_PATH: Final = "/v1/records"
MAX_WAIT_SECONDS: Final = 25  # below the idle timeout of common proxies
MAX_PAGE_RECORDS: Final = 256
MAX_PAGE_BYTES: Final = 256 * 1024
CURSOR: Final = re.compile(r"[0-9a-z.-]{1,64}")
PROPOSAL: Final = EvaluationProposed.__name__
# Certificates are not forwarded, because every site's aggregator builds its own.
TOPICS: Final[Mapping[str, Topic]] = {
    PROPOSAL: Topic.EVALUATIONS,
    AttestationSigned.__name__: Topic.ATTESTATIONS,
    Abstained.__name__: Topic.ATTESTATIONS,
}


class Scope(StrEnum):
    """The records that a poll asks for."""

    LOCAL = "local"  # those that operators wrote to the gateway's own broker
    ALL = "all"  # also those that it imported from its peers


@dataclass(frozen=True)
class SignedRecord:
    """An operator's record as it travels between gateways. It is unverified until `intake.verify_record` passes."""

    type: str
    task_id: TaskId
    operator: OperatorId
    signature: bytes
    value: bytes
    time_ms: int = 0  # when it was written to the first broker; unsigned, and used only for a metric
    report: bytes = b""

    @classmethod
    def from_bus(cls, record: Record, time_ms: int) -> SignedRecord:
        headers = record.headers
        kind = headers.get(Header.TYPE, b"").decode("ascii", errors="replace")
        operator, signature = OperatorId(headers.get(Header.OPERATOR, b"")), headers.get(Header.SIGNATURE, b"")
        return cls(kind, TaskId(record.key), operator, signature, record.value, max(0, time_ms))

    @cached_property
    def digest(self) -> bytes:
        """Identifies the record among those of its task and operator. A copy with another type has another digest."""
        return blake2b(f"{self.type}\0".encode() + self.value, digest_size=16).digest()

    def encode(self) -> bytes:
        binary = {"task": self.task_id, "operator": self.operator, "signature": self.signature, "value": self.value}
        binary |= {"report": self.report} if self.report else {}
        fields = {name: b64encode(value).decode() for name, value in binary.items()}
        return json.dumps({"type": self.type, **fields, "time": self.time_ms}, separators=(",", ":")).encode()


def encode_page(cursor: str, records: Iterable[bytes]) -> bytes:
    """Build a page from records that are already encoded."""
    return b'{"cursor":"%s","records":[%s]}' % (cursor.encode(), b",".join(records))


def parse_page(body: bytes) -> tuple[str, list[SignedRecord]]:
    """Return a page's cursor and its records of known types. Raises Invalid if it is malformed."""
    page = parse_object(body, max_bytes=MAX_PAGE_BYTES)
    cursor = page.get("cursor")
    if not isinstance(cursor, str) or not CURSOR.fullmatch(cursor):
        raise Invalid(Reason.BAD_JSON, "the page has no valid cursor")
    listed = expect_list(page.get("records"), "records", low=0, high=MAX_PAGE_RECORDS)
    records = (expect_object(one, "a record") for one in listed)
    return cursor, [_parse_record(one) for one in records if str(one.get("type")) in TOPICS]


def _parse_record(fields: Mapping[str, object]) -> SignedRecord:
    names = ("task", "operator", "signature", "value", "report")
    task, operator, signature, value, report = (_parse_bytes(fields.get(name, "")) for name in names)
    time_ms = fields.get("time")
    if type(time_ms) is not int or not 0 <= time_ms < 2**63:
        raise Invalid(Reason.BAD_JSON, "a record's time is not a number of milliseconds")
    return SignedRecord(str(fields["type"]), TaskId(task), OperatorId(operator), signature, value, time_ms, report)


def _parse_bytes(text: object) -> bytes:
    if not isinstance(text, str):
        raise Invalid(Reason.BAD_JSON, "a record's field is not a string")
    try:
        return b64decode(text, validate=True)
    except ValueError as error:
        raise Invalid(Reason.BAD_JSON, "a record's field is not base64") from error
