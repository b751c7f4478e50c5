"""Tests for parsing project metadata: the limits of each field, and every reason to reject a file."""

import json
from typing import Any

import pytest

from tests.kit.paths import ROOT
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.metadata import (
    MAX_ADDRESS,
    MAX_BYTES,
    MAX_ITEMS,
    MAX_TEXT,
    MAX_TITLE,
    Metadata,
    merge_metadata,
    parse_metadata,
    restore_terms,
)

WHOLE: dict[str, Any] = {
    "format": "metadata/1",
    "title": "f(x) = x²",
    "description": "A line.\n\tAnother line.",
    "licence": "Apache-2.0",
    "tags": ["regression", "example"],
    "links": {"paper": "https://example.org/paper.pdf?page=2#results", "data": "ipfs://bafkdata/train.csv"},
    "dropBox": "https://drop.example.org:8443/put",
}
UNPRINTABLE = ["\x1b[2J", "\x00", "\x7f", "\x85", "\ud800", "\u202e0.1"]


def write(**changes: Any) -> bytes:
    return json.dumps({**WHOLE, **changes}).encode()


def read_refusal(raw: bytes) -> Reason:
    with pytest.raises(Invalid) as caught:
        parse_metadata(raw)
    return caught.value.reason


# ---- accepted files


def test_every_metadata_field_is_parsed() -> None:
    assert parse_metadata(write()) == Metadata(
        title="f(x) = x²",
        description="A line.\n\tAnother line.",
        licence="Apache-2.0",
        tags=("regression", "example"),
        links=WHOLE["links"],
        drop_box="https://drop.example.org:8443/put",
    )


def test_fields_other_than_the_title_default_to_empty() -> None:
    assert parse_metadata(b'{"format": "metadata/1", "title": "t"}') == Metadata(title="t", links={})


def test_example_metadata_file_is_accepted() -> None:
    assert parse_metadata((ROOT / "examples" / "square" / "metadata.json").read_bytes()).title


@pytest.mark.parametrize(
    "changes",
    [
        {"title": "t" * MAX_TITLE},
        {"title": "سلام‌ها"},  # contains a zero-width non-joiner, which is not a control character
        {"description": "d" * MAX_TEXT},
        {"licence": "l" * MAX_TITLE},
        {"tags": ["t" * MAX_TITLE] * MAX_ITEMS},
        {"links": {f"{number}": "https://a" for number in range(MAX_ITEMS)}},
        {"links": {"l" * MAX_TITLE: "http://a/" + "b" * (MAX_ADDRESS - 9)}},
        {"links": {"node": "http://[::1]:8080/"}},
        {"dropBox": ""},
        {"tags": [], "links": {}, "description": "", "licence": "", "ofLaterReleases": 1},
    ],
)
def test_metadata_exactly_at_a_limit_is_accepted(changes: dict[str, Any]) -> None:
    parse_metadata(write(**changes))


def test_file_size_limit_is_inclusive() -> None:
    raw = write()
    assert parse_metadata(raw + b" " * (MAX_BYTES - len(raw))) == parse_metadata(raw)
    assert read_refusal(raw + b" " * (MAX_BYTES - len(raw) + 1)) is Reason.OVERSIZE


# ---- rejected files


@pytest.mark.parametrize(
    ("raw", "reason"),
    [
        *(
            (write(format=found), Reason.BAD_FORMAT)
            for found in (None, 1, "", "metadata/2", "metadata/1 ", ["metadata/1"])
        ),
        (b'{"title": "t"}', Reason.BAD_FORMAT),
        (b'{"format": "metadata/1"}', Reason.BAD_JSON),  # no title
        *((raw, Reason.BAD_JSON) for raw in (b"", b"[]", b'"text"', b"{", b"\xff")),
        (b'{"format": "metadata/1", "title": "a", "title": "b"}', Reason.BAD_JSON),
    ],
)
def test_file_that_is_not_a_metadata_json_object_is_rejected(raw: bytes, reason: Reason) -> None:
    assert read_refusal(raw) is reason


@pytest.mark.parametrize("name", ["title", "description", "licence", "tags", "links", "dropBox"])
@pytest.mark.parametrize("value", [None, 5, True, {"a": {}}, [["a"]]])
def test_field_of_the_wrong_type_is_rejected(name: str, value: Any) -> None:
    assert read_refusal(write(**{name: value})) is Reason.BAD_JSON


@pytest.mark.parametrize(
    "changes",
    [
        {"title": "t" * (MAX_TITLE + 1)},
        {"description": "d" * (MAX_TEXT + 1)},
        {"licence": "l" * (MAX_TITLE + 1)},
        {"tags": ["t"] * (MAX_ITEMS + 1)},
        {"tags": ["t" * (MAX_TITLE + 1)]},
        {"links": {f"{number}": "https://a" for number in range(MAX_ITEMS + 1)}},
        {"links": {"l" * (MAX_TITLE + 1): "https://a"}},
        {"links": {"l": "http://a/" + "b" * (MAX_ADDRESS - 8)}},
        {"dropBox": "http://a/" + "b" * (MAX_ADDRESS - 8)},
        # blank values
        {"title": ""},
        {"title": " \t "},
        {"tags": [""]},
        {"tags": ["  "]},
        {"links": {"": "https://a"}},
        # line breaks in single-line fields
        {"title": "a\nb"},
        {"licence": "a\nb"},
        *({name: "x"} for name in ("license", "Title", "drop_box", "formats")),  # misspelt
    ],
)
def test_oversized_empty_or_misspelt_field_is_rejected(changes: dict[str, Any]) -> None:
    assert read_refusal(write(**changes)) is Reason.BAD_JSON


@pytest.mark.parametrize("text", UNPRINTABLE)
def test_control_characters_are_rejected_in_every_text_field(text: str) -> None:
    texts = [{name: f"a{text}b"} for name in ("title", "description", "licence")]
    for changes in (*texts, {"tags": [f"a{text}"]}, {"links": {f"a{text}": "https://a"}}):
        assert read_refusal(write(**changes)) is Reason.BAD_JSON


BAD_ADDRESSES = [
    "",
    "example.org",
    "//example.org",
    "https:",
    "https://",
    "https:///path",
    "HTTPS://example.org",
    " https://example.org",
    "https://example.org\n",
    "https://example.org/a b",
    'https://example.org/"onclick="x',
    "https://example.org/<script>",
    "https://example.org/`id`",
    "https://exämple.org",
    "https://example.org/\u202eexe.gpj",
    "javascript:alert(1)",
    "javascript://example.org/%0aalert(1)",
    "data:text/html,x",
    "file:///etc/passwd",
    "ftp://example.org/",
]


@pytest.mark.parametrize("address", [*BAD_ADDRESSES, 5, None, ["https://a"]])
def test_invalid_link_is_rejected(address: Any) -> None:
    assert read_refusal(write(links={"paper": address})) is Reason.BAD_JSON


@pytest.mark.parametrize("address", [*BAD_ADDRESSES[1:], "ipfs://bafkdrop"])
def test_invalid_upload_service_is_rejected(address: str) -> None:
    assert read_refusal(write(dropBox=address)) is Reason.BAD_JSON


def test_replacement_changes_the_texts_but_not_the_terms() -> None:
    def parse(title: str, number: int) -> Metadata:
        terms = {"licence": f"L{number}", "baselineScore": number, "margin": number, "releaseKey": f"0x{number:064x}"}
        links = {"preprocessing": f"ipfs://b{number}", title: "https://example.org"}
        return parse_metadata(json.dumps({**WHOLE, **terms, "title": title, "links": links}).encode())

    merged = merge_metadata(parse("First", 1), parse("Second", 2))

    assert merged == parse("Second", 1)
    assert parse_metadata(restore_terms(merged, raw := json.dumps(WHOLE).encode())) == merge_metadata(
        merged, parse_metadata(raw)
    )
    assert merged.release_key == bytes(31) + b"\1"
