"""Decodes users' text files: UTF-8 with or without a byte order mark (BOM), UTF-16 and UTF-32.

No other encoding is guessed, because a wrong guess silently changes names and can merge classes. `json.detect_encoding`
is the standard library's reader of BOMs, and works on any text.
"""

import codecs
import json
from collections import deque
from contextlib import suppress
from typing import Final

BLOCK_BYTES: Final = 1 << 20
EXCEL_ADVICE: Final = 'In Excel, choose the file type "CSV UTF-8"'


class NotUnicodeError(ValueError):
    """A file is not Unicode text. The message never quotes its content, which may be a secret."""

    def __init__(self, line: int, encoding: str) -> None:
        super().__init__(f"line {line} is not valid {encoding}: save the file as UTF-8")
        self.line = line
        self.encoding = encoding


def decode_unicode(raw: bytes) -> str:
    """Return a file's text, without its BOM. Raises NotUnicodeError."""
    encoding = json.detect_encoding(raw)
    try:
        return raw.decode(encoding)
    except UnicodeDecodeError as error:
        before = error.object[: error.start].decode(encoding, errors="replace")
        name = "-".join(encoding.upper().split("-")[:2])  # without the byte order
        raise NotUnicodeError(count_line_breaks(before.encode()) + 1, name) from None


def decode_leniently(raw: bytes) -> str:
    """Return a file's text with U+FFFD for invalid bytes. Use this to display or search a text, and never for data."""
    return raw.decode(json.detect_encoding(raw), errors="replace")


def convert_to_utf8(raw: bytes) -> bytes:
    """Return `decode_unicode(raw).encode()`. A large UTF-8 file is validated in blocks, to save memory."""
    blocks = (raw[start : start + BLOCK_BYTES] for start in range(0, len(raw), BLOCK_BYTES))
    if json.detect_encoding(raw).startswith("utf-8"):
        with suppress(UnicodeDecodeError):  # `decode_unicode` finds the line
            deque(codecs.iterdecode(blocks, "utf-8"), maxlen=0)
            return raw.removeprefix(codecs.BOM_UTF8)
    return decode_unicode(raw).encode()


def count_line_breaks(content: bytes) -> int:
    """Count the LF, CRLF and CR line endings in UTF-8."""
    return content.count(b"\n") + content.count(b"\r") - content.count(b"\r\n")
