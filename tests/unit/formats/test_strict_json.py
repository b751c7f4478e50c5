"""Boundary tests for the strict JSON parser that reads all untrusted files."""

import pytest

from zarathustra.core.errors import Invalid
from zarathustra.formats.strict_json import parse_object


def test_parse__longest_integers__are_exact_and_longer_ones_refused() -> None:
    assert parse_object(b'{"a": 999999999999999999, "b": -999999999999999999}', max_bytes=99) == {
        "a": 10**18 - 1,
        "b": 1 - 10**18,
    }
    for text in (b'{"a": 1000000000000000000}', b'{"a": -1000000000000000000}'):
        with pytest.raises(Invalid, match=r"^bad_json:"):
            parse_object(text, max_bytes=99)


def test_parse__minus_zero__is_the_float_that_other_readers_find() -> None:
    assert str(parse_object(b'{"a": -0}', max_bytes=99)) == "{'a': -0.0}"


def test_parse__length_at_and_over_the_limit__is_read_and_refused() -> None:
    assert parse_object(b'{"a":1}', max_bytes=7) == {"a": 1}
    with pytest.raises(Invalid, match=r"^oversize:"):
        parse_object(b'{"a":1} ', max_bytes=7)
