"""Estimates an entry's pay from its public score, and explains afterwards why it was or was not paid.

The command line, the website and the relayer share these sentences. Scores and gains are in millionths.
"""

from collections.abc import Iterable
from dataclasses import dataclass
from operator import itemgetter
from typing import Final, NamedTuple

from zarathustra.core.competition import compute_payout
from zarathustra.core.promotion import Scores
from zarathustra.core.statistics.step_test import estimate_passing_share
from zarathustra.core.types import Micro
from zarathustra.formats.measures import Measure
from zarathustra.relaying.responses import Baseline
from zarathustra.starter_kit.prize import ANY_GAIN, Prize

ONLY_AN_ESTIMATE: Final = "This is an estimate, because other rows decide the prize."
RESCALING: Final = "Only the gain that remains after both models are rescaled on the hidden rows counts."


@dataclass(frozen=True)
class PayEstimate:
    """An entry's gain over the baseline on the public rows, and the gain that a win needs. `str` explains both.

    `rescaled_gain` is the part of `gain` that remains once a rule against luck has rescaled both models.
    """

    prize: Prize
    gain: int
    rescaled_gain: int
    needed: int

    @property
    def is_enough(self) -> bool:
        return self.rescaled_gain >= self.needed

    @property
    def amount(self) -> int:
        """The prize if the entry is the best one and this gain holds on the hidden rows, or 0 if it is too small."""
        paid_gain = self.rescaled_gain if self.prize.measure.is_rescaled else self.gain  # the step test pays all of it
        return _compute_amount(self.prize, paid_gain - _estimate_deduction(self.prize)) if self.is_enough else 0

    def __str__(self) -> str:
        prize = self.prize
        if not prize.total:
            return ""
        found = f"On the public rows, it {_compare_with_baseline(prize, self.gain)}"
        if self.gain > max(self.rescaled_gain, 0):
            remains = f"only {prize.format_gain(self.rescaled_gain)}" if self.rescaled_gain > 0 else "nothing of that"
            found += f", but {remains} remains after both models are rescaled"
        found += f". {_state_need(prize, self.needed)}"
        if not self.is_enough:
            chance = "would probably not" if prize.measure.has_step_test and self.gain > 0 else "would not"
            return f"{found} With this score it {chance} be paid. {ONLY_AN_ESTIMATE}"
        amount = prize.format_rounded(self.amount)
        return f"{found} If this gain holds and no entry does better, it wins about {amount}. {ONLY_AN_ESTIMATE}"


class ScoredEntry(NamedTuple):
    """A row of a final ranking: its test score, whether others vouch for that, and its certified gain if known."""

    score: int | None
    is_checked: bool
    certified: int | None


def estimate_pay(
    prize: Prize, score: int, baseline: Baseline, entries: int | None, *, rescaling_gain: int = 0
) -> PayEstimate:
    """Estimate an entry's pay from its public score, and from the `rescaling_gain` that the leaderboard gives for it.

    `entries` is the market's count, or None if it has none.
    """
    gain = score - baseline.score
    rescaled_gain = min(gain, gain + rescaling_gain - baseline.rescaling_gain)
    return PayEstimate(prize, gain, rescaled_gain, estimate_needed_gain(prize, baseline.score, entries))


def estimate_needed_gain(prize: Prize, baseline_score: int, entries: int | None) -> int:
    """Return the smallest gain that wins. With the step test, it is the gain that passes about half of the time."""
    measure = prize.measure
    if not measure.has_step_test or not measure.test_rows:
        return prize.min_gain + _estimate_deduction(prize)
    registered = 0 if entries is None else max(entries, 1)
    return max(prize.min_gain, round(-baseline_score * estimate_passing_share(measure.test_rows, registered)))


def describe_needed_gain(prize: Prize, baseline: Baseline, entries: int | None) -> str:
    """Say which gain over the leaderboard's baseline a win needs. Returns "" if there is no prize."""
    return _state_need(prize, estimate_needed_gain(prize, baseline.score, entries)) if prize.total else ""


def describe_rounding(measure: Measure, baseline: Baseline) -> str:
    """Say how public scores are rounded, and why."""
    return (
        f"Public scores near the baseline's are rounded to steps of {measure.format_gain(baseline.step)}, and worse "
        "ones more coarsely, so that uploads cannot leak the labels."
    )


def explain_pay(
    prize: Prize, *, gain: int, certified: int | None, winning_gain: int | None, is_over: bool, is_winner: bool = False
) -> str:
    """Say why an entry was or was not paid. Returns "" if there is no prize.

    `gain` is its test score less the baseline's. `certified` is the gain that operators certify for it, or None if
    only its score is known. `winning_gain` is the winner's certified gain, or None if nobody has won.
    """
    if not prize.total:
        return ""
    certified = _infer_certified(prize, gain, certified)
    if is_winner:
        amount = prize.format_amount(_compute_amount(prize, winning_gain or certified or gain))
        return f"It {_compare_with_baseline(prize, gain)}, and won {amount}."
    if obstacle := _explain_obstacle(prize, gain=gain, certified=certified):
        return f"It {obstacle}."
    found, at_most = f"It {_compare_with_baseline(prize, gain)}", gain if certified is None else certified
    if winning_gain is not None and winning_gain >= at_most:
        reason = "was registered earlier" if winning_gain == at_most else f"gained {prize.format_gain(winning_gain)}"
        return f"{found}, but the winner {reason}."
    if certified is None:
        doubt = "was not paid: luck can explain that gain, or nobody claimed with it"
        return f"{found}, but it {doubt}." if is_over else f"{found}. Its claim must still hold against luck."
    amount = prize.format_amount(_compute_amount(prize, certified))
    if is_over:
        return f"{found}, and could have won {amount}, but no claim for it was verified in time."
    return f"{found}. Once it is claimed and verified, it wins {amount}, unless a better entry does."


def explain_no_winner(prize: Prize, baseline_score: int, entries: Iterable[ScoredEntry]) -> str:
    """Say why a finished competition paid nobody. Returns "" if only entrants vouch for its scores.

    An entry that could have won explains more than one with a better score that failed a rule against luck.
    """
    checked = [(score, certified) for score, is_checked, certified in entries if is_checked and score is not None]
    if not checked:
        return ""
    could_have_won = [(score, certified) for score, certified in checked if (certified or 0) >= prize.min_gain]
    score, certified = max(could_have_won or checked, key=itemgetter(0))
    reason = explain_pay(prize, gain=score - baseline_score, certified=certified, winning_gain=None, is_over=True)
    return f"Nobody won. The best entry{reason.removeprefix('It')}" if reason else ""


def describe_luck_obstacle(prize: Prize, scores: Scores) -> str:
    """Say why an entry cannot win although its score is good enough. Returns "" for any other entry."""
    gain, certified = scores.challenger_score - scores.champion_score, scores.gain_lower_bound
    is_stopped = prize.total > 0 and prize.measure.is_plain_gain and certified < prize.min_gain <= gain
    return f"It {_explain_obstacle(prize, gain=gain, certified=certified)}." if is_stopped else ""


def _explain_obstacle(prize: Prize, *, gain: int, certified: int | None) -> str:
    """Return why an entry cannot win whatever its rivals do, as a predicate such as "scored worse …", or else ""."""
    measure, needed = prize.measure, prize.format_gain(prize.min_gain)
    found = _compare_with_baseline(prize, gain)
    if gain <= 0:
        return found
    if gain < prize.min_gain:
        return f"{found}, but a win needs {needed}, because a smaller gain can be luck"
    if certified is None or certified >= prize.min_gain:
        return ""
    if measure.has_step_test:
        return f"{found}, but did not pass the test against luck: a lucky variation of the baseline could gain as much"
    cause = "both models are rescaled" if measure.is_rescaled else "the margin for luck"
    if certified <= 0:
        return f"{found}, but nothing of that remains after {cause}"
    return f"{found}, but only {prize.format_gain(certified)} remains after {cause}, and a win needs {needed}"


def _infer_certified(prize: Prize, gain: int, certified: int | None) -> int | None:
    """Return the certified gain if it is given, or if it follows from the scores alone."""
    measure = prize.measure
    is_certain = measure.is_plain_gain and not measure.has_step_test and not measure.is_rescaled
    return gain if certified is None and is_certain else certified


def _estimate_deduction(prize: Prize) -> int:
    """Return the owner's estimate of what is subtracted from a gain to prove it."""
    return 0 if prize.measure.is_plain_gain else max(prize.margin or 0, 0)


def _state_need(prize: Prize, needed: int) -> str:
    measure = prize.measure
    if measure.has_step_test:
        rounded = prize.format_gain(int(float(f"{needed:.2g}")))
        return f"A win must pass a test against luck, which usually takes a gain of about {rounded}."
    if not measure.is_plain_gain:
        return f"A win needs a gain of about {prize.format_gain(needed)}, including a margin for luck."
    rule = "Any gain can win." if needed == ANY_GAIN else f"A win needs a gain of {prize.format_gain(needed)}."
    return f"{rule} {RESCALING}" if measure.is_rescaled else rule


def _compare_with_baseline(prize: Prize, gain: int) -> str:
    if gain == 0:
        return "scored the same as the baseline"
    direction = "better" if gain > 0 else "worse"
    return f"scored {direction} than the baseline by {prize.format_gain(abs(gain))} in {prize.measure.name}"


def _compute_amount(prize: Prize, gain: int) -> int:
    if prize.rate is None:
        return prize.total
    return compute_payout(Micro(gain), prize=prize.total, rate=prize.rate, guaranteed=prize.guaranteed)
