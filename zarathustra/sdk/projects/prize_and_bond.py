"""A prize with a guaranteed part, and the bond that follows from it.

The best model that beats the baseline by the margin wins min(prize, guaranteed + rate × gain).
"""

from dataclasses import dataclass
from decimal import ROUND_UP, Context, Decimal
from fractions import Fraction
from math import ceil
from typing import Final

from zarathustra.chain.stored import StoredProject
from zarathustra.core.competition import BOND_DIVISOR, compute_payout
from zarathustra.core.errors import Invalid
from zarathustra.core.formatting.amounts import Token
from zarathustra.core.project import ProjectParams, RewardRule
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Micro, Wei
from zarathustra.formats.measures import Measure
from zarathustra.sdk.projects.definition import Terms
from zarathustra.starter_kit.prize import ANY_GAIN, Prize

MAX_LOSS_RATIO: Final = 1.5  # between a baseline's loss on the test set and its estimate
MIN_FULL_GAIN: Final = 1_000  # millionths; a nearly perfect baseline must not make rounding errors worth the prize
MAX_RATE_ERROR: Final = Fraction(1, 10)  # how much earlier the rounded rate may reach the whole prize


@dataclass(frozen=True)
class GuaranteedPrize:
    """A prize of `amount`, which pays `guaranteed` plus `rate` for each millionth of a gain of at least `min_gain`."""

    amount: Wei
    guaranteed: Wei
    rate: Wei
    min_gain: Micro = ANY_GAIN

    @property
    def full_gain(self) -> Micro:
        """The smallest gain that earns the whole prize."""
        return Micro(max(self.min_gain, -((self.guaranteed - self.amount) // self.rate)))

    def compute_reward(self, gain: int) -> Wei:
        """Return the reward of a winner whose score is `gain` above the baseline's."""
        if gain < self.min_gain:
            return Wei(0)
        return compute_payout(Micro(gain), prize=self.amount, rate=self.rate, guaranteed=self.guaranteed)

    def describe(self, token: Token, measure: Measure, baseline: int | None) -> str:
        """Return the rule in one sentence. With the `baseline`'s estimated score, it names the score that wins all."""
        prize = Prize(self.amount, self.rate, self.min_gain, measure, token.format, self.guaranteed, baseline)
        return prize.describe()


def derive_prize(
    amount: Wei, *, guaranteed: Decimal, full_gain: Decimal, baseline_loss: int, margin: Micro = ANY_GAIN
) -> GuaranteedPrize:
    """Return the prize whose share `guaranteed` is sure, and that is paid in full at `full_gain` × `baseline_loss`.

    Raises Invalid(BAD_TERMS) if the token's smallest unit is too coarse for the rate, because rounding the rate up
    would pay everything for a much smaller gain.
    """
    sure = Wei(int(amount * Fraction(guaranteed)))
    gain = max(MIN_FULL_GAIN, int(full_gain * baseline_loss), 2 * margin)  # leaves the prize room to grow
    rate = max(1, ceil(Context(prec=4, rounding=ROUND_UP).divide(amount - sure, gain)))
    prize = GuaranteedPrize(amount, sure, Wei(rate), max(ANY_GAIN, margin))
    if sure < amount and prize.full_gain < (1 - MAX_RATE_ERROR) * gain:
        raise Invalid(
            Reason.BAD_TERMS,
            "prize: it is too small to grow with the gain in steps of the token's smallest unit: raise it, or "
            "guarantee all of it",
        )
    return prize


def find_prize(terms: Terms | ProjectParams | StoredProject, guaranteed: Wei) -> GuaranteedPrize:
    """Return the prize that a project's terms offer. A fixed reward is guaranteed in full."""
    if terms.reward_rule is RewardRule.FIXED:
        return GuaranteedPrize(terms.max_reward, terms.max_reward, Wei(1))
    return GuaranteedPrize(terms.max_reward, guaranteed, terms.reward_rate, max(ANY_GAIN, terms.min_gain))


def build_prize(terms: Terms | ProjectParams | StoredProject, guaranteed: Wei, token: Token, measure: Measure) -> Prize:
    """Return a competition's prize for showing it to users. The baseline's score is left unknown."""
    rate = None if terms.reward_rule is RewardRule.FIXED else terms.reward_rate
    return Prize(terms.max_reward, rate, max(1, terms.min_gain), measure, token.format, guaranteed)


def compute_loss(measure: Measure, score: int) -> Micro:
    """Return a score's distance from a perfect score."""
    return Micro((measure.best or 0) - score)


def differs_from_estimate(measure: Measure, score: Micro, estimate: int, *, rounding: int | None = None) -> bool:
    """Return whether a baseline's score on the hidden rows is so far from its estimate that the prize would not fit.

    `rounding` is the most by which an estimate that comes from the hidden rows themselves can be off.
    """
    lower, higher = sorted(compute_loss(measure, one) for one in (score, estimate))
    return higher > (MAX_LOSS_RATIO * lower if rounding is None else lower + rounding) + MIN_FULL_GAIN


def round_hidden_score(measure: Measure, score: Micro, *, digits: int) -> Micro:
    """Round a score's loss to some digits. The exact score of a public model would be a checksum of the labels."""
    return Micro((measure.best or 0) - int(float(f"{compute_loss(measure, score):.{digits}g}")))


def compute_min_bond(prize: Wei, fee: Wei) -> Wei:
    """Return the smallest bond that the contracts accept in a competition."""
    return Wei(max(prize // BOND_DIVISOR, 2 * fee))
