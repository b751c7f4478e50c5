"""Explains a competition's prize in the metric's own unit: which score wins, and what each gain earns."""

from collections.abc import Callable
from dataclasses import dataclass
from math import floor, log10
from typing import Final, NamedTuple

from zarathustra.core.competition import compute_payout
from zarathustra.core.types import Micro
from zarathustra.formats.measures import ONE, Measure, format_number

STEPS: Final = 4  # between the smallest prize and the whole prize
SHOWN_DIGITS: Final = 4  # of a computed amount, which would otherwise have up to 18 decimals
ANY_GAIN: Final = Micro(1)  # the smallest minimum gain that the contracts allow
OWN_ENTRY: Final = (
    "The host knows the test set, and could win with an entry of its own. It would get nobody's work that way."
)

GUARANTEED: Final = 0.5  # the default share of the prize that any winner gets
FULL_GAIN: Final = 0.1  # the default share of the baseline's loss that a model must remove to win everything


class Payout(NamedTuple):
    """A gain, the test score that it takes (None if unknown), and the amount that it earns at least."""

    gain: int
    score: int | None
    amount: int


@dataclass(frozen=True)
class Prize:
    """A competition's prize. Scores and gains are in millionths.

    Attributes:
        total: The whole prize, which is 0 in a class.
        rate: The amount per millionth of gain, or None if every winner gets the whole prize.
        min_gain: The smallest gain that wins. With a plain gain, this is the competition's margin.
        measure: The metric, which also says whether a margin for luck is subtracted from a gain.
        format_amount: Formats an amount of the project's token.
        guaranteed: The part of the prize that does not depend on the gain.
        baseline: The baseline's score on the test set, or the owner's estimate of it; None if there is neither.
        is_measured: Whether operators measured `baseline`.
        margin: The owner's estimate of what is subtracted from a gain to prove it. It does not apply to a plain gain.
    """

    total: int
    rate: int | None
    min_gain: int
    measure: Measure
    format_amount: Callable[[int], str]
    guaranteed: int = 0
    baseline: int | None = None
    is_measured: bool = False
    margin: int | None = None

    @property
    def is_estimate(self) -> bool:
        """Whether the scores in `list_payouts` are estimates. A margin for luck depends on the model."""
        return not (self.is_measured and self.measure.is_plain_gain)

    @property
    def winning_score(self) -> int | None:
        """The worst test score that wins, margin included. It is None if no known score is sure to win."""
        is_known = self.total and self.measure.kind and not self.measure.has_step_test
        return self._compute_score(self.min_gain) if is_known else None

    def wins(self, gain: int) -> bool:
        """Return whether the best entry is paid if operators certify this gain."""
        return self.total > 0 and gain >= self.min_gain

    def describe_winning_score(self) -> str:
        """Return the score that wins as a phrase, such as "RMSE better than 512.3"; empty if there is none."""
        if self.winning_score is None:
            return ""
        name, score = self.measure.name, self.format_score(self.winning_score)
        if self.min_gain == ANY_GAIN and self.measure.is_plain_gain:
            return f"{name} better than {score}"
        return f"{name} {score} or better, margin included"

    def list_payouts(self) -> list[Payout]:
        """Return evenly spaced amounts from the smallest prize to the whole one, with the gain that each takes."""
        least = self._compute_least()
        between = (_round_down(least + (self.total - least) * step // STEPS) for step in range(1, STEPS))
        amounts = sorted({least, *(amount for amount in between if amount > least), self.total})
        by_gain = {self._compute_gain(amount): amount for amount in amounts}
        return [Payout(gain, self._compute_score(gain), amount) for gain, amount in by_gain.items()]

    def describe(self) -> str:
        """Return the prize rule in one sentence."""
        if not self.total:
            return f"Entries are ranked by their {self.measure.name} on the hidden test set."
        payouts, total = self.list_payouts(), self.format_amount(self.total)
        if not self.measure.kind:  # only the evaluator says whether a margin for luck applies
            return f"The winner gets up to {total}. The exact rule is in the project's files, which are unavailable."
        winner = self._describe_winner()
        if len(payouts) == 1:
            return f"{winner} wins {total}."
        least = f"at least {self.format_amount(payouts[0].amount)}" if payouts[0].amount else "a share of the prize"
        return f"{winner} wins {least}, and all {total} {self._describe_goal(payouts[-1])}."

    def format_gain(self, gain: int) -> str:
        """Format a gain in the metric's unit, without trailing zeros."""
        text = self.measure.format_gain(gain)
        return text.rstrip("0").rstrip(".") if "." in text else text

    def format_rounded(self, amount: int) -> str:
        """Format an estimated amount with few digits."""
        return self.format_amount(_round_down(amount))

    def format_score(self, score: int) -> str:
        """Format a score in the metric's unit, and say if it is an estimate."""
        value, margin = self.measure.to_value(score), abs(self.measure.factor) * self.min_gain / ONE
        text = format_number(value)
        if self.min_gain > ANY_GAIN and score == self.winning_score:  # four digits could round the margin away
            text = max(text, f"{value:,.{max(0, -floor(log10(margin)))}f}", key=len)
        return f"about {text}" if self.is_estimate else text

    def _describe_winner(self) -> str:
        winner = "The best entry that beats the baseline"
        if self.min_gain > ANY_GAIN:
            winner += f"'s {self.measure.name} by {self.format_gain(self.min_gain)}"
        if not self.measure.is_plain_gain:
            winner += " plus a margin for luck" if self.min_gain > ANY_GAIN else " by more than a margin for luck"
        elif self.measure.has_step_test:
            winner += " and passes a test against luck"
        elif self.measure.is_rescaled:
            winner += ", after both are rescaled on the hidden rows,"
        elif self.min_gain > ANY_GAIN and self.winning_score is not None:
            winner += f" (a score of {self.format_score(self.winning_score)})"
        return winner

    def _describe_goal(self, whole: Payout) -> str:
        measure = self.measure
        if whole.score is None or self.baseline is None:
            kind = "gain" if measure.is_plain_gain else "proven gain"
            is_impossible = measure.is_plain_gain and self.baseline is not None and not measure.is_rescaled
            remark = ", which even a perfect entry does not reach" if is_impossible else ""
            return f"for a {kind} of {self.format_gain(whole.gain)} in {measure.name}{remark}"
        goal = f"if its {measure.name} reaches {self.format_score(whole.score)}"
        if measure.best is None:
            return goal
        share = (whole.score - self.baseline) / (measure.best - self.baseline)
        return f"{goal} ({float(f'{100 * share:.2g}'):g}% {'closer to a perfect score' if measure.best else 'better'})"

    def _compute_least(self) -> int:
        """Return the prize for the smallest gain that wins. The rate of a single millionth is not worth naming."""
        if self.rate is None:
            return self.total
        least = compute_payout(self.min_gain, prize=self.total, rate=self.rate, guaranteed=self.guaranteed)
        if least == self.total:
            return least
        return self.guaranteed if self.min_gain == ANY_GAIN else max(self.guaranteed, _round_down(least))

    def _compute_gain(self, amount: int) -> int:
        """Return the smallest gain that earns `amount`."""
        return max(self.min_gain, -((self.guaranteed - amount) // self.rate) if self.rate else 0)

    def _compute_score(self, gain: int) -> int | None:
        """Return the test score that a gain takes; None if that is unknown, or better than a perfect score."""
        # An estimate of 0 says only that the baseline scores the same on any rows. An entry's score does vary.
        margin = 0 if self.measure.is_plain_gain else self.margin or None
        if self.baseline is None or margin is None or self.measure.is_rescaled:
            return None
        score, best = self.baseline + max(margin, 0) + gain, self.measure.best
        return score if best is None or score <= best else None


def describe_guarantee(guaranteed: str | None, cancel_until: str) -> str:
    """Say whether the owner can call a competition off. `guaranteed` is None if no part of the prize is."""
    if guaranteed is None:
        return "Nothing is guaranteed: the host can call this competition off until it releases the test set."
    return (
        f"This competition cannot be called off after {cancel_until}. If the host withholds the test set, it forfeits "
        f"{guaranteed} to the network's treasury."
    )


def _round_down(amount: int) -> int:
    step = int(10 ** max(len(str(amount)) - SHOWN_DIGITS, 0))
    return amount // step * step
