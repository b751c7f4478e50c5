"""Boundary tests for the strict JSON parser that reads all untrusted files."""

import pytest

from zarathustra.core.errors import Invalid
from zarathustra.formats.strict_json import parse_object


def test_longest_allowed_integers_are_exact_and_longer_ones_are_rejected() -> None:
    assert parse_object(b'{"a": 999999999999999999, "b": -999999999999999999}', max_bytes=99) == {
        "a": 10**18 - 1,
        "b": 1 - 10**18,
    }
    for text in (b'{"a": 1000000000000000000}', b'{"a": -1000000000000000000}'):
        with pytest.raises(Invalid, match=r"^bad_json:"):
            parse_object(text, max_bytes=99)


def test_negative_zero_is_parsed_as_a_float_like_in_other_parsers() -> None:
    assert str(parse_object(b'{"a": -0}', max_bytes=99)) == "{'a': -0.0}"


def test_length_limit_is_inclusive() -> None:
    assert parse_object(b'{"a":1}', max_bytes=7) == {"a": 1}
    with pytest.raises(Invalid, match=r"^oversize:"):
        parse_object(b'{"a":1} ', max_bytes=7)
