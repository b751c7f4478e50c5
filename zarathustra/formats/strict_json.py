"""Strict JSON parser for untrusted files. Rejects extensions, duplicate keys, long integers and deep nesting."""

import json
import math
from collections.abc import Collection, Mapping
from typing import Any, NoReturn, cast

from zarathustra.core.config_files import MAX_NESTING, build_object, explain_json, is_nested_too_deep, locate
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason

MAX_INTEGER_DIGITS = 18  # int() takes quadratic time; 18 digits always fit into an int64


class NumberError(ValueError):
    """A number that is not valid JSON, or that other JSON parsers cannot represent."""

    def __init__(self, text: str, why: str) -> None:
        super().__init__(why)
        self.text = text


def parse_object(raw: bytes, *, max_bytes: int) -> dict[str, object]:
    """Parse `raw`, which must be one JSON object in UTF-8.

    Raises Invalid(OVERSIZE) if it is longer than `max_bytes`. Raises Invalid(BAD_JSON) if it is malformed or has
    duplicate keys, lone surrogates, NaN, infinities, integers over MAX_INTEGER_DIGITS or more than MAX_NESTING levels.
    """
    if len(raw) > max_bytes:
        raise Invalid(Reason.OVERSIZE, "JSON file is too long", length=len(raw), limit=max_bytes)
    try:
        text = raw.decode("utf-8")
        if is_nested_too_deep(text):
            raise Invalid(Reason.BAD_JSON, "nested too deep", limit=MAX_NESTING)
        value = json.loads(
            text,
            object_pairs_hook=lambda pairs: build_object(pairs, text),
            parse_constant=_reject_constant,
            parse_float=_parse_float,
            parse_int=_parse_integer,
        )
        if "\\u" in text:  # an escape can be a lone surrogate, which UTF-8 cannot encode and other parsers reject
            json.dumps(value, ensure_ascii=False).encode("utf-8")
    except NumberError as error:
        place = locate(text, max(0, text.find(error.text)))
        raise Invalid(Reason.BAD_JSON, f"parse JSON: {place}: {error}") from error
    except json.JSONDecodeError as error:
        raise Invalid(Reason.BAD_JSON, f"parse JSON: {explain_json(error)}") from error
    except ValueError as error:  # includes UnicodeError
        raise Invalid(Reason.BAD_JSON, f"parse JSON: {error}") from error
    return expect_object(value, "the file")


def expect_object(value: object, name: str) -> dict[str, object]:
    """Return `value` if it is an object. Raises Invalid(BAD_JSON)."""
    if not isinstance(value, dict):
        raise Invalid(Reason.BAD_JSON, f"{name} is not an object")
    return cast(dict[str, object], value)


def expect_list(value: object, name: str, *, low: int, high: int) -> list[object]:
    """Return `value` if it is a list of `low` to `high` items. Raises Invalid(BAD_JSON)."""
    if not isinstance(value, list) or not low <= len(value) <= high:
        raise Invalid(Reason.BAD_JSON, f"{name} is not a list of {low} to {high} items")
    return value


def validate_keys(
    value: Mapping[str, object], name: str, *, required: Collection[str], optional: Collection[str] = ()
) -> None:
    """Raise Invalid(BAD_JSON) if a required key is missing or a key is unknown."""
    missing, unknown = set(required) - set(value), set(value) - set(required) - set(optional)
    if missing or unknown:
        raise Invalid(
            Reason.BAD_JSON,
            f"{name} has wrong keys",
            missing=sorted(missing)[:4],
            unknown=[key[:64] for key in sorted(unknown)[:4]],
        )


def _reject_constant(text: str) -> NoReturn:
    raise NumberError(text, f"{text} is no number in JSON")


def _parse_float(text: str) -> float:
    value = float(text)
    if not math.isfinite(value):  # 1e999
        raise NumberError(text, "the number is too large")
    return value


def _parse_integer(text: str) -> int | float:
    if text == "-0":  # other parsers read this as the float -0.0
        return -0.0
    if len(text.lstrip("-")) > MAX_INTEGER_DIGITS:
        raise NumberError(text, f"the integer has more than {MAX_INTEGER_DIGITS} digits")
    return int(text)


def encode_document(document: Mapping[str, Any]) -> bytes:
    """Serialize a document as JSON that is easy to read and edit by hand."""
    return (json.dumps(document, ensure_ascii=False, indent=1) + "\n").encode()
