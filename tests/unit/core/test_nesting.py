"""Tests for the check on bracket nesting depth that runs before parsing."""

import pytest

from zarathustra.core.config_files import MAX_NESTING, is_nested_too_deep


@pytest.mark.parametrize("pair", ["[]", "{}"])
def test_one_level_over_the_limit_is_too_deep(pair: str) -> None:
    opening, closing = pair
    assert not is_nested_too_deep(opening * MAX_NESTING + closing * MAX_NESTING)
    assert is_nested_too_deep(opening * (MAX_NESTING + 1))


@pytest.mark.parametrize(
    "text", ["[]" * 1_000, '"' + "[" * 1_000 + '"', '"\\"' + "[" * 1_000 + '"', "]" * 1_000 + "[" * 1_000]
)
def test_sibling_or_quoted_brackets_do_not_count_as_nesting(text: str) -> None:
    assert not is_nested_too_deep(text)


def test_unterminated_string_is_scanned_once() -> None:
    assert not is_nested_too_deep('"' + '\\"' * 1_000_000)  # rescanning from each quote would take days
