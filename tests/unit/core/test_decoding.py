"""Tests that every Unicode encoding gives the same text, and that invalid bytes are reported with their line."""

import codecs

import pytest

from zarathustra.core.decoding import BLOCK_BYTES, NotUnicodeError, convert_to_utf8, decode_leniently, decode_unicode

TEXT = "size,class\r\n1,Größe\r2,工業\n"


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-16-be", "utf-32", "utf-32-be"])
def test_unicode_encodings_give_the_same_text(encoding: str) -> None:
    raw = TEXT.encode(encoding)

    assert (decode_unicode(raw), decode_leniently(raw), convert_to_utf8(raw)) == (TEXT, TEXT, TEXT.encode())


@pytest.mark.parametrize(
    ("raw", "message"),
    [
        (TEXT.encode() + b"\xe9", "line 4 is not valid UTF-8:"),
        (codecs.BOM_UTF8 + b"a\n\xe9\n", "line 2 is not valid UTF-8:"),
        (TEXT.encode("utf-16")[:-1], "line 3 is not valid UTF-16:"),
        (b"\n" * BLOCK_BYTES + b"\xe9", f"line {BLOCK_BYTES + 1} is"),
    ],
    ids=["mixed line endings", "after a BOM", "truncated", "second block"],
)
def test_invalid_byte_is_reported_with_its_line(raw: bytes, message: str) -> None:
    with pytest.raises(NotUnicodeError, match=message):
        convert_to_utf8(raw)


def test_character_may_span_two_blocks() -> None:
    raw = b"a" * (BLOCK_BYTES - 1) + "é".encode()

    assert convert_to_utf8(raw) == raw
