"""Tests that a valid receipt matches the chain, and that a change to any byte is detected and reported."""

import json
from dataclasses import replace
from typing import Any

import pytest

from tests.kit.verdicts import build_evidence
from zarathustra.core.errors import Invalid
from zarathustra.sdk.audits.receipts import build_receipt, find_changes, find_report, parse_receipt
from zarathustra.store.unixfs import compute_cid

EVIDENCE = build_evidence()
RECEIPT = build_receipt(EVIDENCE)
PATHS = sorted(parse_receipt(RECEIPT).keys() - {"format"})


def rewrite(path: str, change: Any) -> bytes:
    """Return the receipt in canonical form, with `change` applied to the value at the dotted `path`."""
    document = json.loads(RECEIPT)
    *parents, name = path.split(".")
    place = document
    for parent in parents:
        place = place[parent]
    place[name] = change(place.get(name))
    return json.dumps(document, indent=1, sort_keys=True).encode() + b"\n"


def alter(value: Any) -> Any:
    """Return a minimally different value of the same type."""
    if isinstance(value, bool):
        return not value
    return value + 1 if isinstance(value, int) else value[:-1] + chr(ord(value[-1]) ^ 1)


def test_honest_receipt_matches_the_chain() -> None:
    assert find_changes(parse_receipt(RECEIPT), EVIDENCE) == []
    assert find_report(parse_receipt(RECEIPT)) == {compute_cid(EVIDENCE.report): EVIDENCE.report}


@pytest.mark.parametrize("path", PATHS)
def test_changed_receipt_value_is_reported(path: str) -> None:
    assert find_changes(parse_receipt(rewrite(path, alter)), EVIDENCE) == [path]


def test_non_text_report_is_preserved() -> None:
    """A dishonest performer can publish arbitrary bytes, and a tampered receipt can hold arbitrary characters."""
    evidence = replace(EVIDENCE, report=bytes(range(256)))
    claimed = parse_receipt(build_receipt(evidence))
    assert find_report(claimed) == {compute_cid(evidence.report): evidence.report}
    assert find_report({**claimed, "report": "\ud800"}).keys() != find_report(claimed).keys()


def test_number_instead_of_true_is_reported() -> None:
    assert find_changes(parse_receipt(rewrite("votes.approved", int)), EVIDENCE) == ["votes.approved"]


def test_unknown_field_from_a_later_release_is_ignored() -> None:
    assert find_changes(parse_receipt(rewrite("votes.weight", lambda _none: "0x7")), EVIDENCE) == []


def test_bit_flip_in_any_byte_is_rejected_or_reported() -> None:
    for position in range(len(RECEIPT)):
        flipped = bytearray(RECEIPT)
        flipped[position] ^= 1 << position % 8
        assert find_problem(bytes(flipped)), position


def find_problem(raw: bytes) -> str:
    try:
        return " ".join(find_changes(parse_receipt(raw), EVIDENCE))
    except Invalid as error:
        return error.reason.code


@pytest.mark.parametrize(
    "wrong", [b"", b"[]", b"{}", RECEIPT[:-1], RECEIPT + b" ", RECEIPT.replace(b"receipt/1", b"receipt/2")]
)
def test_invalid_receipt_is_rejected(wrong: bytes) -> None:
    with pytest.raises(Invalid, match=r"^bad_receipt:"):
        parse_receipt(wrong)
