"""Normalizes an owner's handwritten JSON files, so that the operators' strict parsers accept them.

Operators reject "linear" for the op "Linear", and "64" or 64.0 for an integer. Such unambiguous values are corrected
before publishing. A file that needs no correction keeps its exact bytes.
"""

import json
import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from types import MappingProxyType
from typing import Any, Final

from zarathustra.core.config_files import tidy_json
from zarathustra.core.errors import Invalid
from zarathustra.files.user_files import read_text
from zarathustra.formats.architecture import ENGINES
from zarathustra.formats.language_model import ARCHITECTURE_6
from zarathustra.formats.metrics import METRICS
from zarathustra.formats.ops.operations import OPERATIONS
from zarathustra.formats.strict_json import parse_object

# Keys whose values are keywords, and the keywords that each allows.
WORDS: Final[Mapping[str, tuple[str, ...]]] = MappingProxyType(
    {
        "op": tuple(OPERATIONS),
        "engine": ENGINES,
        "metric": tuple(METRICS),
        "dtype": ("float32", "int64"),
        "generator": ("uniform", "normal", "integers", "grid", "data"),
        "change": ("shift", "crop", "flip", "noise", "mix"),
    }
)
TEXTS: Final = frozenset({"target", "title", "description", "licence", "tags", "links"})  # free text, even if numeric
_NUMBER: Final = re.compile(r"-?[0-9]{1,15}(?:\.[0-9]{1,15})?")
_ADDRESS: Final = re.compile(r"(https?|ipfs)(?=://)", re.IGNORECASE)


def read_document(path: Path, *, max_bytes: int) -> bytes:
    """Read and normalize a JSON file.

    Raises Invalid if the file is unreadable or too large, and Invalid(BAD_JSON) with the position of a syntax error.
    """
    raw = tidy_json(read_text(path, max_bytes=max_bytes)).encode()
    try:
        document = parse_object(raw, max_bytes=max_bytes)
    except Invalid as error:
        raise Invalid(error.reason, error.message, path=path, **error.details) from error
    tidy = normalize_document(raw, document)
    if len(tidy) <= max_bytes:
        return tidy
    # Indentation would push a large converted module over the limit.
    return min(json.dumps(json.loads(tidy), ensure_ascii=False, separators=(",", ":")).encode(), raw, key=len)


def normalize_document(raw: bytes, document: Mapping[str, Any]) -> bytes:
    """Normalize the keywords, numbers and URLs of a JSON document. Return `raw` itself if nothing changes."""
    if document.get("format") == ARCHITECTURE_6:  # its config must keep the pinned hash, and so its last line break
        return raw
    tidy = _normalize_value(document, "")
    if list(_iter_values(tidy)) == list(_iter_values(document)):
        return raw
    return (json.dumps(tidy, ensure_ascii=False, indent=1) + "\n").encode()


def _normalize_value(value: Any, name: str) -> Any:
    """Normalize one JSON value recursively. `name` is its key."""
    match value:
        case dict():
            return {key: _normalize_value(one, name if name in TEXTS else key) for key, one in value.items()}
        case list():
            return [_normalize_value(one, name) for one in value]
        case float() if value.is_integer() and abs(value) < 1e15:
            return int(value)
        case str():
            text = value.strip()
            if name in WORDS:
                return next((word for word in WORDS[name] if word.lower() == text.lower()), text)
            if name not in TEXTS and _NUMBER.fullmatch(text):
                return _normalize_value(json.loads(text), name)
            return _ADDRESS.sub(lambda found: found[0].lower(), text, count=1) if _ADDRESS.match(text) else text
    return value


def _iter_values(value: Any) -> Iterator[tuple[type, Any]]:
    """Yield each leaf value of a JSON document with its type, so that 1.0 differs from 1."""
    if isinstance(value, dict | list):
        for one in value.values() if isinstance(value, dict) else value:
            yield from _iter_values(one)
    else:
        yield type(value), value
