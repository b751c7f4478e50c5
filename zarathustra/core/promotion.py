"""The statistics of promotion: from two models' integer scores and losses to a lower confidence bound of the gain.

Every function must give the same integers on every machine: sums are exact, and the rest uses only operations that a
standard specifies to the last digit. libm is not specified.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from decimal import ROUND_FLOOR, Decimal, localcontext
from typing import TYPE_CHECKING

from zarathustra.core.errors import Invalid
from zarathustra.core.outcomes import Code
from zarathustra.core.reasons import Reason
from zarathustra.core.statistics.student import ARITHMETIC, PI, compute_student_quantile
from zarathustra.core.types import (
    MAX_SCORE_MICRO,
    Evaluation,
    Micro,
    Ppm,
    validate_range,
)

if TYPE_CHECKING:
    from zarathustra.core.statistics.bets import Losses

MIN_ROUNDS = 16  # the mean of fewer is far from normal, and their spread says little
MAX_K = 2**32 - 1  # keeps the level α_k above 10⁻²⁶, where PRECISION still leaves 50 correct digits
MAX_ALPHA_PPM = 499_999  # a level of 50 % or more gives no lower bound
LEVEL = Decimal("0.001")  # one-sided, for every entry on a hidden test set, and by default with `evaluator/3`
MIN_LEVEL = Decimal("1e-12")
GAIN_TOLERANCE_FACTOR = 6  # the bound combines two means and a spread: each moves by at most the tolerance

BORDERLINE = 1000  # a capital within a thousandth of 1/level may fall on the other side on another machine
MAX_LOSS_NANO = 1000 * 10**9  # a sample's loss cannot cost more than the worst score
FAILED_ROUND = Micro(-(2**63))  # in place of a score; only for a job that skips failed rounds
MAX_LOSSES = 2**22  # of one model, in all rounds: 32 MiB


@dataclass(frozen=True, eq=False)
class ModelRun:
    """What scoring one model gives.

    `losses` has one integer a sample, 10⁻⁹, round after round; None if the metric is a property of whole rounds.
    `quantum` is the least difference that one sample makes to a round's score, or 0 if the losses say it. No sample can
    lose more than `largest_loss`. `largest_difference` is what two models may differ by on a sample, or 0 for no limit.
    With `is_jackknife`, the scores are the pseudo-values of a hidden test set's blocks. Without `losses`, `checksum`
    has 64 bits that depend on the result of every sample.
    """

    scores: tuple[Micro, ...]
    losses: "Losses | None"
    quantum: Micro = Micro(0)
    largest_loss: int = MAX_LOSS_NANO
    largest_difference: int = 0
    is_jackknife: bool = False
    checksum: int = 0

    def __post_init__(self) -> None:
        validate_range("quantum", self.quantum, 0, MAX_SCORE_MICRO)
        validate_range("largest loss", self.largest_loss, 0, MAX_LOSS_NANO)
        validate_range("largest difference", self.largest_difference, 0, MAX_LOSS_NANO)
        for score in set(self.scores) - {FAILED_ROUND}:
            validate_range("score", score, -MAX_SCORE_MICRO, MAX_SCORE_MICRO)
        if self.losses is not None:
            validate_range("number of losses", self.losses.size, 1, MAX_LOSSES)
            validate_range("least loss", int(self.losses.min()), 0, MAX_LOSS_NANO)
            validate_range("greatest loss", int(self.losses.max()), 0, MAX_LOSS_NANO)


@dataclass(frozen=True)
class Gain:
    """The lower bound of a challenger's gain.

    `other_bound` differs from it only in a borderline case: then another honest machine may find this one instead.
    `is_approximate` says that the bound assumes nearly normal rounds, because the metric has no loss a sample.
    `is_limited` says that the bets saw differences of samples up to the evaluator's limit only.
    `is_jackknife` says that it is the bound on a hidden test set, which is approximate too.
    """

    lower_bound: Micro
    other_bound: Micro
    is_approximate: bool
    is_limited: bool = False
    is_jackknife: bool = False


@dataclass(frozen=True)
class Scores:
    """The code and numbers of an evaluation that operators compare; the numbers are 0 unless `code` is VALID.

    `other_bound` is `Gain.other_bound` of an own evaluation, and None for one that another operator claims.
    """

    code: Code
    champion_score: Micro
    challenger_score: Micro
    gain_lower_bound: Micro
    other_bound: Micro | None = None

    @classmethod
    def of(cls, evaluation: Evaluation) -> "Scores":
        """Return the scores that `evaluation` claims."""
        return cls(
            evaluation.code,
            evaluation.champion_score,
            evaluation.challenger_score,
            evaluation.gain_lower_bound,
        )


def scores_agree(ours: Scores, theirs: Scores, tolerance: int) -> bool:
    """Return whether an attester that computed `ours` may approve `theirs` (`docs/protocol.md`, "Agreement")."""
    bounds = [ours.gain_lower_bound] if ours.other_bound is None else [ours.gain_lower_bound, ours.other_bound]
    nearest = min(abs(bound - theirs.gain_lower_bound) for bound in bounds)
    return (
        ours.code == theirs.code
        and abs(ours.champion_score - theirs.champion_score) <= tolerance
        and abs(ours.challenger_score - theirs.challenger_score) <= tolerance
        and nearest <= GAIN_TOLERANCE_FACTOR * tolerance
    )


def mean_score(rounds: Sequence[Micro]) -> Micro:
    """Return the exact mean of the rounds, rounded once, half to even."""
    if not rounds:
        raise Invalid(Reason.BAD_SCORE, "a mean needs at least one round")

    quotient, remainder = divmod(sum(rounds), len(rounds))
    twice = 2 * remainder
    is_up = twice > len(rounds) or (twice == len(rounds) and quotient % 2 == 1)
    return Micro(quotient + is_up)


def compute_gain(
    champion: ModelRun, challenger: ModelRun, *, k: int, alpha_ppm: Ppm, level: Decimal | None = None
) -> Gain:
    """Return the one-sided lower confidence bound of the gain, challenger − champion.

    `level` is an evaluator's constant significance level: the largest chance that this entry is falsely promoted.
    Without one, a project's task number k has the level α_k = α · 6 / (π² (k+1)²). Those sum to α, so over all tries
    the chance of one false promotion is at most α.

    With losses, a positive bound must pass two tests: Student's t on the rounds, and the bets on single samples.

    On a hidden test set the bound is `jackknife_lower_bound` alone, whatever k and α are.
    """
    if champion.is_jackknife:
        bound = jackknife_lower_bound(champion.scores, challenger.scores)
        return Gain(bound, bound, is_approximate=True, is_jackknife=True)
    level = level or _compute_level(k, alpha_ppm)
    bound = _compute_student_bound(champion.scores, challenger.scores, level, champion.quantum)
    if champion.losses is None and challenger.losses is None:
        return Gain(bound, bound, is_approximate=True)
    if champion.losses is None or challenger.losses is None or champion.losses.size != challenger.losses.size:
        raise Invalid(Reason.BAD_SCORE, "losses are not paired")

    # numpy, which only the evaluator loads
    from zarathustra.core.statistics.bets import compute_best_capital, compute_best_limited_capital

    limit = champion.largest_difference
    if limit:
        capital = compute_best_limited_capital(champion.losses, challenger.losses, limit)
    else:
        largest_loss = min(champion.largest_loss, challenger.largest_loss)
        capital = compute_best_capital(champion.losses, challenger.losses, largest_loss)
    with localcontext(ARITHMETIC):
        needed = float(1 / level)
    open_bound, closed_bound = bound, min(bound, Micro(0))
    ours, other = (open_bound, closed_bound) if capital >= needed else (closed_bound, open_bound)
    is_borderline = abs(capital - needed) * BORDERLINE <= needed
    return Gain(ours, other if is_borderline else ours, is_approximate=False, is_limited=limit > 0)


def gain_lower_bound(
    *, champion: Sequence[Micro], challenger: Sequence[Micro], k: int, alpha_ppm: Ppm, quantum: Micro = Micro(0)
) -> Micro:
    """Return the Student-t bound of the mean paired difference of the rounds at the level α_k, rounded down once.

    The standard deviation counts as at least one `quantum`: rounds that happen to be equal prove nothing.
    """
    return _compute_student_bound(champion, challenger, _compute_level(k, alpha_ppm), quantum)


def jackknife_lower_bound(champion: Sequence[Micro], challenger: Sequence[Micro]) -> Micro:
    """Return the Student-t bound of the gain from two models' pseudo-values, at LEVEL."""
    return _compute_student_bound(champion, challenger, LEVEL, Micro(0))


def _compute_student_bound(
    champion: Sequence[Micro], challenger: Sequence[Micro], level: Decimal, quantum: Micro
) -> Micro:
    if len(champion) != len(challenger) or len(champion) < MIN_ROUNDS:
        raise Invalid(Reason.BAD_SCORE, "rounds are not paired", champion=len(champion), challenger=len(challenger))

    differences = [theirs - ours for ours, theirs in zip(champion, challenger, strict=True)]
    count, total = len(differences), sum(differences)
    scaled_variance = count * sum(difference * difference for difference in differences) - total * total
    scaled_variance = max(scaled_variance, count * (count - 1) * quantum * quantum)

    # mean − t·s/√n  with  s² = scaled_variance / (n(n−1)),  written with one division in order to round once.
    with localcontext(ARITHMETIC):
        quantile = compute_student_quantile(count - 1, level)
        spread = (Decimal(scaled_variance) / (count - 1)).sqrt()
        bound = ((total - quantile * spread) / count).to_integral_value(rounding=ROUND_FLOOR)
    return Micro(int(bound))


def _compute_level(k: int, alpha_ppm: int) -> Decimal:
    validate_range("k", k, 0, MAX_K)
    validate_range("alpha_ppm", alpha_ppm, 1, MAX_ALPHA_PPM)
    with localcontext(ARITHMETIC):
        return Decimal(6 * alpha_ppm) / (Decimal(1_000_000) * PI * PI * (k + 1) * (k + 1))
