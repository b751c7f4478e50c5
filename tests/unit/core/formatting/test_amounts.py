"""Tests for parsing and formatting human-readable amounts of ETH and tokens."""

import pytest

from zarathustra.core.errors import Invalid
from zarathustra.core.formatting.amounts import ETH, MAX_AMOUNT, Token, parse_amount
from zarathustra.core.types import Address

USDC = Token(Address(b"\x70" * 20), "USDC", 6)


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


@pytest.mark.parametrize(
    ("text", "amount"),
    [("5000 USDC", 5 * 10**9), ("5,000 usdc", 5 * 10**9), ("2,500.5USDC", 2_500_500_000), ("7", 7), ("7 units", 7)],
)
def test_token_amount_uses_the_tokens_decimals(text: str, amount: int) -> None:
    assert USDC.parse(text) == amount


@pytest.mark.parametrize("text", ["2 ETH", "2 gwei", "2 wei", "2 USDT", "0.0000001 USDC", "2.5", "2,500 USDC"])
def test_token_refuses_other_units_fractions_of_its_smallest_unit_and_ambiguity(text: str) -> None:
    with pytest.raises(Invalid, match="bad_terms"):
        USDC.parse(text)


def test_eth_and_a_token_without_a_symbol_refuse_a_tokens_unit() -> None:
    for token, example in ((ETH, "0.05 ETH"), (Token(USDC.address), "100 units")):
        with pytest.raises(Invalid, match=example):
            token.parse("5 USDC")


def test_token_amount_is_shown_exactly() -> None:
    shown = [USDC.format(amount) for amount in (0, 1, 5 * 10**9, 1_234_567_890_000)]
    assert shown == ["0 USDC", "0.000001 USDC", "5,000 USDC", "1,234,567.89 USDC"]
    assert Token(USDC.address, "WHOLE", 0).format(1_000) == "1,000 WHOLE"


@pytest.mark.parametrize("decimals", [0, 2, 6, 18, 36])
def test_ungrouped_amount_is_parsed_back(decimals: int) -> None:
    token = Token(USDC.address, "USDC.e", decimals)
    for amount in (0, 1, 10, 2_500, 2_500_000_000, MAX_AMOUNT):
        assert token.parse(token.format(amount, grouped=False)) == amount
