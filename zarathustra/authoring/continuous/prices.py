"""The default prices and thresholds of a project with a goal. `benchmarks.market` measures their incentives."""

from collections.abc import Sequence
from dataclasses import dataclass
from decimal import ROUND_UP, Context, Decimal
from functools import partial
from math import asinh, ceil
from typing import Final

from zarathustra.core.project import RewardRule
from zarathustra.core.rewards import RewardSchedule, compute_reward
from zarathustra.core.types import Micro, Wei
from zarathustra.formats.measures import ONE
from zarathustra.sdk.evaluation.lucky_wins import estimate_luck
from zarathustra.sdk.projects.prize_and_bond import derive_prize
from zarathustra.sdk.projects.terms import MIN_GAIN_TOLERANCES

BOND_FEES: Final = 5
MIN_BOND_FEES: Final = 2  # the contract accepts no smaller bond
MIN_BONDS_IN_REWARD: Final = 20  # a larger bond would deter honest contributors
BUDGET_FEES: Final = 20
MAX_FEES_IN_REWARD: Final = 500  # with a cheaper fee, swapping two models back and forth could pay
MIN_FEES_IN_REWARD: Final = 100  # luck raises the fee no further, because honest misses cost it too
LUCK_MARGIN: Final = 2  # the estimate of luck rests on few rounds
MIN_GAIN: Final = 1e-3  # as a share of the way to the goal
TEN_HALVINGS: Final = ONE * (asinh(1000) - asinh(1))
WORSE_TOLERANCE: Final = Micro(round(0.02 * TEN_HALVINGS))  # about 14 % further from `best`, if that is known
# NumPy's float32 functions differ between CPUs in the seventh digit, which matters more as the errors shrink.
MIN_TOLERANCE: Final = 10
MAX_TOLERANCE: Final = round(2e-5 * TEN_HALVINGS)


@dataclass(frozen=True)
class Prices:
    """The terms of a continuous project that follow from its reward. `rate` is paid for each millionth of a gain."""

    rate: Wei
    fee: Wei
    bond: Wei
    budget: Wei
    min_gain: Micro
    worse_tolerance: Micro
    tolerance: Micro


def derive_prices(reward: Wei, cost: Wei, full_gain: int, baseline: Sequence[Micro], rounds: int) -> Prices:
    """Return prices that pay the whole reward for `full_gain`, the way from the baseline to the goal.

    `cost` is the fee that covers the operators' work, and `baseline` has the scores of some of the baseline's rounds.
    """
    rate = compute_rate(reward, full_gain)
    luck = estimate_luck(baseline, rounds, partial(compute_reward, RewardSchedule(RewardRule.LINEAR, rate, reward)))
    fee = _compute_fee(reward, cost, lucky_income=max(luck))
    min_gain = _compute_min_gain(full_gain, fee, rate)
    allowed_tolerance = min_gain // MIN_GAIN_TOLERANCES  # the contract allows no more
    return Prices(
        rate=rate,
        fee=fee,
        bond=_compute_bond(reward, fee),
        budget=Wei(max(BUDGET_FEES * fee, reward // 4)),
        min_gain=min_gain,
        worse_tolerance=WORSE_TOLERANCE,
        tolerance=Micro(min(MAX_TOLERANCE, allowed_tolerance)),
    )


def compute_rate(reward: Wei, full_gain: int) -> Wei:
    """Return the reward for each millionth of a gain. Raises Invalid(BAD_TERMS) if the token is too coarse for it."""
    return derive_prize(reward, guaranteed=Decimal(0), full_gain=Decimal(1), baseline_loss=full_gain).rate


def _compute_fee(reward: Wei, cost: Wei, lucky_income: int) -> Wei:
    """Return a fee that covers the operators' cost, and deters contributors from submitting models that are no better.

    `lucky_income` is what such a model earns on average.
    """
    two_digits = Context(prec=2, rounding=ROUND_UP)
    fee_above_luck = int(two_digits.create_decimal(LUCK_MARGIN * lucky_income))
    affordable_fee = reward // MIN_FEES_IN_REWARD
    fee_against_luck = min(fee_above_luck, affordable_fee)
    fee_against_swapping = reward // MAX_FEES_IN_REWARD
    return Wei(max(cost, fee_against_luck, fee_against_swapping))


def _compute_min_gain(full_gain: int, fee: Wei, rate: Wei) -> Micro:
    """Return the smallest gain that wins."""
    noticeable_gain = ceil(MIN_GAIN * full_gain)
    gain_worth_one_fee = ceil(fee / rate)  # below this, the owner would pay operators more than the winner
    gain_above_rounding = MIN_GAIN_TOLERANCES * MIN_TOLERANCE
    return Micro(max(noticeable_gain, gain_worth_one_fee, gain_above_rounding))


def _compute_bond(reward: Wei, fee: Wei) -> Wei:
    """Return a bond of five fees, or of fewer if that would be large beside the reward."""
    affordable_bond = reward // MIN_BONDS_IN_REWARD
    wanted_bond = min(BOND_FEES * fee, affordable_bond)
    return Wei(max(wanted_bond, MIN_BOND_FEES * fee))
