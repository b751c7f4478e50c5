"""Property test that a prize's table of payouts agrees with the payout formula."""

from dataclasses import replace

from hypothesis import given
from hypothesis import strategies as st

from zarathustra.core.competition import compute_payout
from zarathustra.core.formatting.amounts import Token
from zarathustra.core.types import Address
from zarathustra.formats.measures import Measure
from zarathustra.starter_kit.prize import Prize

USDC = Token(Address(b"\x05" * 20), "USDC", 6)
RMSE = Measure("regression", "rmse", "", 0, 1, name="RMSE", factor=-80_000, is_plain_gain=True)
PRIZE = Prize(5_000 * USDC.unit, 83_334, 1, RMSE, USDC.format, guaranteed=2_500 * USDC.unit, baseline=-300_000)


@given(st.integers(1, 2**96 - 1), st.floats(0, 1), st.integers(1, 10**15), st.integers(1, 10**6))
def test_every_listed_gain_earns_its_amount_and_a_smaller_gain_does_not(
    total: int, share: float, rate: int, min_gain: int
) -> None:
    guaranteed = min(total, int(total * share))
    payouts = replace(PRIZE, total=total, rate=rate, guaranteed=guaranteed, min_gain=min_gain).list_payouts()
    assert (payouts[0].gain, payouts[-1].amount) == (min_gain, total)
    for gain, _, amount in payouts:
        assert compute_payout(gain, prize=total, rate=rate, guaranteed=guaranteed) >= amount
        assert gain == min_gain or compute_payout(gain - 1, prize=total, rate=rate, guaranteed=guaranteed) < amount
