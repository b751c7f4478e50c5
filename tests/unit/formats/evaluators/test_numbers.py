"""Boundary tests for parsing the numbers in an evaluator file."""

from zarathustra.core.errors import Invalid
from zarathustra.formats.evaluators.numbers import parse_integer, parse_number, parse_positive


def refuses(parse: object, value: object, **limits: float) -> bool:
    try:
        parse(value, "x", **limits)  # type: ignore[operator]
    except Invalid:
        return True
    return False


def test_number_within_a_million_is_parsed_as_a_float() -> None:
    assert [parse_number(value, "x") for value in (-1_000_000, 0, 1e6)] == [-1e6, 0.0, 1e6]
    assert all(refuses(parse_number, value) for value in (-1_000_001, 1e6 + 1, True, "1", None, [1]))


def test_positive_number_up_to_its_limit_is_parsed_as_a_float() -> None:
    assert [parse_positive(value, "x", high=4) for value in (1e-9, 4)] == [1e-9, 4.0]
    assert all(refuses(parse_positive, value, high=4) for value in (-1, 0, 4.001, True))


def test_integer_in_range_is_accepted() -> None:
    assert [parse_integer(value, "x", low=1, high=3) for value in (1, 3)] == [1, 3]
    assert all(refuses(parse_integer, value, low=1, high=3) for value in (0, 4, 2.0, True, "2"))
