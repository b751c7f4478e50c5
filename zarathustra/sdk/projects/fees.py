"""The default evaluation fee of a competition, and warnings about fees that are high or do not cover gas."""

from decimal import ROUND_UP, Context
from fractions import Fraction
from math import ceil
from typing import Final

from zarathustra.core.findings import Finding, Rule
from zarathustra.core.formatting.amounts import Token
from zarathustra.core.gas_costs import GasQuote, format_gas_price
from zarathustra.core.types import Wei

PAID_EVALUATIONS: Final = 3  # the baseline, the check of the test set, and the winner
FEES_SHARE: Final = Fraction(1, 10)  # of the prize; the paid evaluations should cost less
# Fees are multiples of the network's minimum fee, which is the only price that the chain knows in every token. At its
# default of 0.0001 ETH, one multiple pays for two models of this much work on 128 operators, about two core-hours.
WORK_PER_MIN_FEE: Final = 1_000_000_000_000
GAS_MIN_FEES: Final = 20  # for gas while it is cheap or unknown, since the fee must last for weeks
MAX_FEES_SHARE: Final = Fraction(1, 2)  # of the prize; a bond is at least two fees, and must stay well below the prize


def compute_fee(prize: Wei, *, work: int, min_fee: Wei, gas: GasQuote | None = None) -> Wei:
    """Return the default fee: the operators' CPU time for `work`, and their gas at twice the current base fee.

    If the fees would reach FEES_SHARE of the prize, the margin for rising gas prices is reduced. The fee falls below
    today's gas cost only if the fees would otherwise reach MAX_FEES_SHARE.
    """
    compute = max(1, ceil(work / WORK_PER_MIN_FEE))
    current, high = (ceil(gas.cost / min_fee), ceil(gas.high_cost / min_fee)) if gas else (0, 0)
    wanted = compute + max(GAS_MIN_FEES, high)
    if not prize:  # in a class, the operators' gas has no prize to be measured against
        return Wei(min_fee * wanted)
    cheap, bearable = (ceil(prize * share / (PAID_EVALUATIONS * min_fee)) - 1 for share in (FEES_SHARE, MAX_FEES_SHARE))
    return Wei(min_fee * max(compute, min(wanted, cheap), min(compute + current, bearable)))


def describe_coverage(fee: Wei, gas: GasQuote) -> str:
    """Return the phrase that tells up to which gas price operators lose nothing on a fee."""
    highest, current = map(format_gas_price, (gas.compute_break_even(fee), gas.price))
    return f"covers the operators' gas up to {highest} (now {current})"


def check_gas(fee: Wei, token: Token, gas: GasQuote | None) -> list[Finding]:
    """Return a warning with a better fee if this one does not cover the operators' gas at the current price."""
    if gas is None or fee >= gas.cost:
        return []
    better = token.format(int(Context(prec=2, rounding=ROUND_UP).create_decimal(gas.high_cost)), grouped=False)
    message = f"Operators would lose money: the fee of {token.format(fee)} only {describe_coverage(fee, gas)}."
    return [Finding(Rule.LOW_FEE, message, f'Set fee = "{better}" in terms.toml, or wait for cheaper gas.')]


def check_fees(prize: Wei, fee: Wei, token: Token) -> list[Finding]:
    """Return a warning if the evaluations that the owner pays for cost a tenth of the prize or more."""
    cost = PAID_EVALUATIONS * fee
    if not prize or cost < prize * FEES_SHARE:
        return []
    message = (
        f"The three evaluations that you pay for cost {token.format(cost)}, which is {cost / prize:.0%} of the prize. "
        f"They cost less than a tenth of a prize above {token.format(int(cost / FEES_SHARE))}."
    )
    return [Finding(Rule.HIGH_FEES, message)]
