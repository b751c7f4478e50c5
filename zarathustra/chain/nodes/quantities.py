"""Format and strictly parse the hex quantities and hex data of Ethereum's JSON-RPC.

The indexer parses millions of these values when it catches up, so we avoid regular expressions. Python's parsers also
accept spaces, signs and underscores, which we detect by checking the length or the characters.
"""

from contextlib import suppress
from typing import Any, Final

from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason

PREFIX: Final = "0x"
MAX_QUANTITY_LENGTH: Final = len(PREFIX) + 64


def format_quantity(number: int) -> str:
    """Format a number: `255` → `"0xff"`."""
    return hex(number)


def format_data(data: bytes) -> str:
    """Format bytes: `b"\\xff"` → `"0xff"`."""
    return PREFIX + data.hex()


def parse_quantity(text: Any, *, bits: int = 256) -> int:
    """Parse a hex quantity of at most `bits` bits. Raises Retry(RPC_ERROR), so that another node is tried.

    The specification forbids leading zeros, but some nodes send them, so they are accepted.
    """
    if isinstance(text, str) and text[:2] == PREFIX and len(text) <= MAX_QUANTITY_LENGTH:
        with suppress(ValueError):
            if text.isalnum() and text.isascii() and not (number := int(text, 16)) >> bits:
                return number
    raise Retry(Reason.RPC_ERROR, "the node returned an invalid hex quantity", answer=repr(text)[:80])


def parse_data(text: Any, *, length: int | None = None) -> bytes:
    """Parse hex data, which must have exactly `length` bytes if that is given. Raises Retry(RPC_ERROR)."""
    data = None
    if isinstance(text, str) and text[:2] == PREFIX:
        with suppress(ValueError):
            data = bytes.fromhex(text[2:])
    if data is None or len(text) != len(PREFIX) + 2 * len(data):
        raise Retry(Reason.RPC_ERROR, "the node returned invalid hex data", answer=repr(text)[:80])
    if length is not None and len(data) != length:
        raise Retry(Reason.RPC_ERROR, "the node returned data of the wrong length", length=len(data), expected=length)
    return data


def parse_field(answer: Any, name: str) -> Any:
    """Return a field of a JSON-RPC result. Raises Retry(RPC_ERROR) if the result is not an object with that field."""
    if not isinstance(answer, dict) or name not in answer:
        raise Retry(Reason.RPC_ERROR, "the node's response is missing a field", field=name, answer=repr(answer)[:80])
    return answer[name]


def parse_items(answer: Any, name: str) -> list[Any]:
    """Return a list-valued field of a JSON-RPC result. Raises Retry(RPC_ERROR) if it is missing or not a list."""
    items = parse_field(answer, name)
    if not isinstance(items, list):
        raise Retry(
            Reason.RPC_ERROR, "a field of the node's response is not a list", field=name, answer=repr(items)[:80]
        )
    return items
