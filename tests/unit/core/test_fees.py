"""Tests for parsing an operator's minimum fees, and for checking task fees against them."""

import pytest

from zarathustra.core.errors import Invalid
from zarathustra.core.fees import MAX_FEE, FeeFloors, parse_floors
from zarathustra.core.types import ZERO_ADDRESS, Address, Wei

TOKEN, OTHER = Address(b"\x70" * 20), Address(b"\x71" * 20)


def test_eth_and_each_token_have_their_own_fee_floor() -> None:
    floors = parse_floors(5, [f"0x{TOKEN.hex()}=70", f" {OTHER.hex()} = 0"])
    assert floors == FeeFloors({ZERO_ADDRESS: Wei(5), TOKEN: Wei(70), OTHER: Wei(0)})


@pytest.mark.parametrize(("coin", "tokens", "is_set"), [(0, [], False), (1, [], True), (0, [TOKEN.hex() + "=1"], True)])
def test_is_set_is_true_if_any_floor_is_above_zero(coin: int, tokens: list[str], is_set: bool) -> None:
    assert parse_floors(coin, tokens).is_set is is_set


@pytest.mark.parametrize(
    ("token", "fee", "is_accepted"),
    [(ZERO_ADDRESS, 5, True), (ZERO_ADDRESS, 4, False), (TOKEN, 70, True), (TOKEN, 69, False), (OTHER, 0, True)],
)
def test_token_fee_is_compared_with_that_tokens_floor(token: Address, fee: int, is_accepted: bool) -> None:
    floors = FeeFloors({ZERO_ADDRESS: Wei(5), TOKEN: Wei(70)})
    assert floors.accept(token, Wei(fee)) is is_accepted


@pytest.mark.parametrize(
    ("token", "fee", "weight"), [(ZERO_ADDRESS, 5, 5), (TOKEN, 35, 0.5), (TOKEN, 140, 2), (OTHER, 10**30, 0)]
)
def test_token_fee_is_weighted_relative_to_its_floor(token: Address, fee: int, weight: float) -> None:
    """Anyone can mint any amount of a new token, so a token amount means nothing without a configured minimum."""
    assert FeeFloors({ZERO_ADDRESS: Wei(0), TOKEN: Wei(70)}).weigh(token, Wei(fee)) == weight


@pytest.mark.parametrize(
    ("coin", "text"),
    [
        (-1, ""),
        (MAX_FEE + 1, ""),
        (0, "0x70=1"),
        (0, "token=1"),
        (0, TOKEN.hex()),
        (0, TOKEN.hex() + "="),
        (0, TOKEN.hex() + "=1.5"),
        (0, TOKEN.hex() + "=-1"),
        (0, "00" * 20 + "=1"),
        (0, f"{TOKEN.hex()}=1,{TOKEN.hex()}=2"),
    ],
)
def test_malformed_fee_floors_are_a_settings_error(coin: int, text: str) -> None:
    with pytest.raises(Invalid, match=r"^bad_setting:"):
        parse_floors(coin, [part for part in text.split(",") if part])
