"""Announcements and write-ups: plain UTF-8 text without control characters. Never display one as markup."""

from typing import Final

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.metadata import is_control

MAX_ANNOUNCEMENT_BYTES: Final = 4_000
MAX_WRITE_UP_BYTES: Final = 20_000  # JSON escapes can triple this, and a request has at most 64 KiB


def normalize_post(text: str) -> str:
    """Return a user's text with Unix line endings, and without surrounding whitespace."""
    return "\n".join(text.splitlines()).strip()


def encode_announcement(text: str) -> bytes:
    """Return the file of an announcement. Raises Invalid(BAD_ARGUMENT)."""
    if not text.strip():
        raise Invalid(Reason.BAD_ARGUMENT, "the announcement is empty")
    return _encode(text, "announcement", MAX_ANNOUNCEMENT_BYTES)


def parse_announcement(raw: bytes) -> str:
    """Return the text of an untrusted announcement file. Raises Invalid."""
    return encode_announcement(raw.decode(errors="surrogateescape")).decode()


def encode_write_up(text: str) -> bytes:
    """Return the bytes of a write-up. Raises Invalid(BAD_ARGUMENT)."""
    return _encode(text, "write-up", MAX_WRITE_UP_BYTES)


def _encode(text: str, kind: str, max_bytes: int) -> bytes:
    if len(raw := text.encode(errors="replace")) > max_bytes:
        raise Invalid(Reason.BAD_ARGUMENT, f"the {kind} has {len(raw):,} bytes, and the limit is {max_bytes:,}")
    for number, line in enumerate(text.split("\n"), 1):
        if found := next((one for one in line if one != "\t" and is_control(one)), None):
            why = f"line {number} of the {kind} has the control character U+{ord(found):04X}: remove it"
            raise Invalid(Reason.BAD_ARGUMENT, why)
    return raw
