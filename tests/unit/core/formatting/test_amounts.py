"""Tests for parsing and formatting human-readable amounts of ETH and tokens."""

import pytest

from zarathustra.core.errors import Invalid
from zarathustra.core.formatting.amounts import MAX_AMOUNT, format_payment, parse_amount
from zarathustra.core.types import ZERO_ADDRESS, Address, Wei


@pytest.mark.parametrize(
    ("text", "amount"),
    [
        ("0.05 ETH", 5 * 10**16),
        ("1.5 gwei", 1_500_000_000),
        ("3 wei", 3),
        ("3", 3),
        (str(MAX_AMOUNT), MAX_AMOUNT),
        ("6\u00a0ETH", 6 * 10**18),
        (".05 Ether", 5 * 10**16),
        ("0,05 ETH", 5 * 10**16),
        ("1,234.5 ETH", 12345 * 10**17),
        ("1.234,5 ETH", 12345 * 10**17),
        ("1 000 gwei", 10**12),
        ("1e-2 ETH", 10**16),
    ],
)
def test_amount_in_any_unit_is_converted_to_the_smallest_unit(text: str, amount: int) -> None:
    assert parse_amount(text) == amount


@pytest.mark.parametrize(
    "text", ["", ".", "1.5", "0.5 wei", "1 btc", "-1", "1 23 ETH", "10² ETH", "1" * 10_000, "1e99", str(MAX_AMOUNT + 1)]
)
def test_amount_that_is_not_a_storable_integer_is_rejected(text: str) -> None:
    with pytest.raises(Invalid, match="bad_terms"):
        parse_amount(text)


def test_comma_before_three_digits_is_rejected_as_ambiguous() -> None:
    with pytest.raises(Invalid, match=r"write 1234 or 1\.234"):
        parse_amount("1,234 ETH")


def test_only_eth_payments_are_shown_with_a_unit() -> None:
    assert format_payment(ZERO_ADDRESS, Wei(5 * 10**16)) == "0.05 ETH"
    assert format_payment(Address(b"\x70" * 20), Wei(5)) == "5 units"
