"""The cumulative reward: a win is also paid for earlier progress that no test could prove until now.

A proven gain is the measured one less the test's noise, so many small wins would each lose that noise. Once a
challenger has beaten the champion, operators therefore score the baseline on the same seed, and subtract the noise only
once, from the whole way. The champion still decides who wins, and the cap in `rewards` still limits the payment.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Final

from zarathustra.core.promotion import GAIN_TOLERANCE_FACTOR, Scores
from zarathustra.core.statistics.worst_half import compute_median_gain, compute_proven_gain, get_batching
from zarathustra.core.types import Micro

MAX_GAIN_PERCENT: Final = 130  # of a winner's median gain; with 100, a win could not make up for an unlucky one


@dataclass(frozen=True)
class PaidProgress:
    """The gain that a project's rewards so far have bought, and the gain over the champion that a win needs."""

    paid_gain: int
    min_gain: int

    @classmethod
    def of(cls, *, rewards_paid: int, reward_rate: int, min_gain: int) -> "PaidProgress":
        """Convert rewards to a gain. It is rounded up, so that no fraction is paid twice."""
        return cls(-(-rewards_paid // reward_rate), min_gain)

    def is_win(self, over_champion: int) -> bool:
        return over_champion >= self.min_gain

    def may_be_win(self, over_champion: int, tolerance: int) -> bool:
        """Return whether any honest machine may see a win, given the project's tolerance for scores."""
        return self.is_win(over_champion + GAIN_TOLERANCE_FACTOR * tolerance)


@dataclass(frozen=True)
class BaselineRun:
    """The baseline's round scores on a task's seed, and the task's terms. `rounds` is empty if the baseline failed."""

    rounds: tuple[Micro, ...]
    progress: PaidProgress
    tolerance: int = 0


def compute_cumulative_scores(
    scores: Scores, champion: Sequence[Micro], challenger: Sequence[Micro], baseline: BaselineRun
) -> Scores:
    """Replace the bound over the champion in `scores` by the one to certify, given all three models' round scores.

    The certified bound jumps at the minimum gain, so near it `other_bound` is the result on the other side.
    """
    progress, bound = baseline.progress, scores.gain_lower_bound
    over_baseline = compute_gain_over_baseline(baseline.rounds, challenger) if baseline.rounds else None
    median = compute_median_gain(champion, challenger)
    certify = partial(compute_cumulative_gain, progress, over_baseline=over_baseline, median=median)
    across = progress.min_gain - 1 if progress.is_win(bound) else progress.min_gain
    is_borderline = abs(across - bound) <= GAIN_TOLERANCE_FACTOR * baseline.tolerance
    other = certify(over_champion=across if is_borderline else bound)
    return replace(scores, gain_lower_bound=certify(over_champion=bound), other_bound=other)


def compute_cumulative_gain(
    progress: PaidProgress, *, over_champion: int, over_baseline: int | None, median: int
) -> Micro:
    """Return the `gainLowerBound` to certify, given the challenger's proven gains over both models on one seed.

    A miss keeps its bound over the champion, which the contract mirrors to recognize a worse model.

    `median` is the challenger's median gain over the champion, and a win counts for little more than that. Otherwise a
    tiny step would collect all that an unlucky test, the maximum reward or an empty pool had left unpaid.

    `over_baseline` is None if the baseline failed, which is not the contributor's fault. The median then counts,
    because the proven gain alone could fall below the model's price, and cost a fee.
    """
    if not progress.is_win(over_champion):
        return Micro(over_champion)
    if over_baseline is None:
        return Micro(max(over_champion, median))
    unpaid = over_baseline - progress.paid_gain
    limit = median * MAX_GAIN_PERCENT // 100
    return Micro(max(over_champion, min(unpaid, limit)))


def compute_gain_over_baseline(baseline: Sequence[Micro], challenger: Sequence[Micro]) -> Micro:
    """Return the challenger's lowest gain over the baseline on any `count_deciding_batches` batches, or 0."""
    return compute_proven_gain(baseline, challenger, deciding=count_deciding_batches(len(challenger)))


def count_deciding_batches(rounds: int) -> int:
    """Return how many of a winner's worst batches prove its gain over the baseline: 20 of 32, or 5 of 16.

    That is a quarter more than against the champion, because this gain decides no win, and a contributor cannot hide a
    failure in the baseline. With 16 of 32, heavy-tailed losses would leave a sixth of all progress unpaid.
    """
    return get_batching(rounds).deciding * 5 // 4
