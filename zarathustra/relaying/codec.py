"""JSON encoding of the relayer's requests and responses, derived from their dataclasses.

Bytes are `0x…` strings, and amounts are decimal strings, because they exceed JSON's safe integers. Unknown keys are
ignored, so that a later release can add fields.
"""

import dataclasses
import json
import re
from enum import Enum
from functools import cache
from typing import Any, Final, get_args, get_origin, get_type_hints

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, EcdsaSignature, Wei
from zarathustra.formats.strict_json import parse_object

MAX_JSON_BYTES: Final = 16 << 20  # a leaderboard of 30,000 rows
_HEX: Final = re.compile("0x(?:[0-9a-fA-F]{2})*")
_LENGTHS: Final[dict[Any, int]] = {Address: 20, bytes: 32, EcdsaSignature: 65}
_KINDS: Final[dict[Any, str]] = {int: "an integer", str: "a string", bool: "true or false"}


def encode(value: object) -> str:
    """Encode a dataclass as one line of ASCII JSON."""
    return json.dumps(value, default=_to_json, separators=(",", ":"))


def decode[T](kind: type[T], raw: bytes | str) -> T:
    """Decode untrusted JSON into a dataclass. Raises Invalid, naming the field that is missing or malformed."""
    content = raw.encode(errors="replace") if isinstance(raw, str) else raw
    decoded: T = _convert(kind, parse_object(content, max_bytes=MAX_JSON_BYTES), "the message")
    return decoded


def parse_hex(text: object, name: str, length: int) -> bytes:
    """Parse `0x` and the hex digits of `length` bytes. Raises Invalid(BAD_JSON)."""
    if not isinstance(text, str) or len(text) != 2 + 2 * length or not _HEX.fullmatch(text):
        raise Invalid(Reason.BAD_JSON, f"{name} is not 0x and {2 * length} hex digits")
    return bytes.fromhex(text[2:])


def _to_json(value: Any) -> Any:
    if isinstance(value, bytes):
        return "0x" + value.hex()
    fields = _list_fields(value.__class__)
    return {name: str(item) if fields[name][0] is Wei else item for name, item in vars(value).items()}


def _parse_amount(text: object, name: str) -> int:
    if not isinstance(text, str) or not re.fullmatch("[0-9]{1,78}", text):
        raise Invalid(Reason.BAD_JSON, f"{name} is not a string of decimal digits")
    return int(text)


def _convert(kind: Any, value: object, name: str) -> Any:
    if kind is Wei or kind in _LENGTHS:
        return _parse_amount(value, name) if kind is Wei else parse_hex(value, name, _LENGTHS[kind])
    kind = getattr(kind, "__supertype__", kind)
    if kind in _KINDS:
        return _require(value, kind, name, _KINDS[kind])
    if get_origin(kind) is tuple:
        return tuple(_convert(get_args(kind)[0], item, name) for item in _require(value, list, name, "a list"))
    if get_args(kind):  # X | None
        return None if value is None else _convert(get_args(kind)[0], value, name)
    if issubclass(kind, Enum):
        return _convert_enum(kind, value, name)
    return _convert_fields(kind, _require(value, dict, name, "an object"))


def _convert_enum(kind: type[Enum], value: object, name: str) -> Enum:
    try:
        return kind(value)
    except ValueError as error:
        raise Invalid(Reason.BAD_JSON, f"{name} has an unknown value") from error


def _convert_fields(kind: Any, document: dict[str, object]) -> Any:
    values = {}
    for name, (hint, is_required) in _list_fields(kind).items():
        if name in document:
            values[name] = _convert(hint, document[name], name)
        elif is_required:
            raise Invalid(Reason.BAD_JSON, f"{name} is missing")
    return kind(**values)


@cache
def _list_fields(kind: Any) -> dict[str, tuple[Any, bool]]:
    hints = get_type_hints(kind)
    return {field.name: (hints[field.name], field.default is dataclasses.MISSING) for field in dataclasses.fields(kind)}


def _require(value: object, kind: type, name: str, description: str) -> Any:
    if type(value) is not kind:
        raise Invalid(Reason.BAD_JSON, f"{name} is not {description}")
    return value
