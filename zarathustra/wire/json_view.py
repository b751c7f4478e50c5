"""JSON form of core values: bytes as hex, enums by name, and integers too large for JavaScript as strings."""

import dataclasses
from collections.abc import Mapping
from enum import Enum
from typing import Any

MAX_SAFE_INTEGER = 2**53 - 1  # JavaScript readers lose digits of larger integers


def to_json_value(value: Any) -> Any:
    """Convert a core value into JSON-serializable dicts, lists and scalars."""
    if dataclasses.is_dataclass(value):
        return {field.name: to_json_value(getattr(value, field.name)) for field in dataclasses.fields(value)}
    if isinstance(value, Mapping):
        return {name: to_json_value(item) for name, item in value.items()}
    if isinstance(value, list | tuple):
        return [to_json_value(item) for item in value]
    if isinstance(value, Enum):
        return value.name
    if isinstance(value, bytes):
        return "0x" + value.hex()
    if not isinstance(value, int):
        return value
    return value if abs(value) <= MAX_SAFE_INTEGER else str(value)
