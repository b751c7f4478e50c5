"""Property tests that amounts round-trip exactly through text, and that any other text is rejected."""

from contextlib import suppress

from hypothesis import given
from hypothesis import strategies as st

from zarathustra.core.errors import Invalid
from zarathustra.core.formatting.amounts import MAX_AMOUNT, format_ether, parse_amount
from zarathustra.core.types import Wei


@given(st.integers(0, MAX_AMOUNT))
def test_formatted_amount_parses_back_exactly(amount: int) -> None:
    assert parse_amount(format_ether(Wei(amount))) == parse_amount(str(amount)) == amount


@given(st.one_of(st.text(), st.from_regex(r"[0-9.]{1,40} ?(ETH|gwei|wei)?", fullmatch=True)))
def test_any_text_parses_as_an_amount_or_is_rejected(text: str) -> None:
    with suppress(Invalid):
        assert 0 <= parse_amount(text) <= MAX_AMOUNT
