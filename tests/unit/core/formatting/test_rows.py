"""Tests for the rows that drafts, reports and trials print."""

from zarathustra.core.formatting.rows import WIDTH, format_rows


def test_rows_can_be_printed_in_any_code_page():
    text = format_rows({"reward": "R² 0.5 ± 0.1 → 0.9 on 3 × 4 values, call(…); " * 3})
    assert text.isascii()
    assert text.startswith("reward  R^2 0.5 +- 0.1 -> 0.9 on 3 x 4 values, call(...);")
    assert max(map(len, text.splitlines())) <= WIDTH
