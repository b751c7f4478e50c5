"""Computes the lower confidence bound of a challenger's gain over the champion, from integer scores and losses.

Every function must return the same integers on every machine. Sums are exact, and all other operations are specified to
the last digit by a standard, which rules out libm.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from decimal import ROUND_FLOOR, Decimal, localcontext
from typing import TYPE_CHECKING

from zarathustra.core.errors import Invalid
from zarathustra.core.outcomes import Code
from zarathustra.core.reasons import Reason
from zarathustra.core.statistics.student import ARITHMETIC, PI, compute_student_quantile
from zarathustra.core.statistics.worst_half import compute_certified_bound
from zarathustra.core.types import (
    MAX_SCORE_MICRO,
    Evaluation,
    Micro,
    Ppm,
    validate_range,
)

if TYPE_CHECKING:
    from numpy import float64
    from numpy.typing import NDArray

    from zarathustra.core.statistics.bets import Losses

MIN_ROUNDS = 16  # with fewer, the mean is far from normal and the standard deviation is unreliable
MAX_K = 2**32 - 1  # keeps the level α_k above 10⁻²⁶, where PRECISION still leaves 50 correct digits
MAX_ALPHA_PPM = 499_999  # a level of 50 % or more gives no lower bound
LEVEL = Decimal("0.001")  # one-sided, for every entry on a hidden test set, and by default with `evaluator/3`
MIN_LEVEL = Decimal("1e-12")
GAIN_TOLERANCE_FACTOR = 6  # the bound combines two means and a standard deviation, each within the tolerance

BORDERLINE = 1000  # an e-value within 0.1 % of the threshold may cross it on another machine
MAX_LOSS_NANO = 1000 * 10**9  # a sample's loss cannot exceed the worst score
FAILED_ROUND = Micro(-(2**63))  # placeholder score, only for jobs that skip failed rounds
MAX_LOSSES = 2**22  # per model, over all rounds: 32 MiB


@dataclass(frozen=True, eq=False)
class ModelRun:
    """The result of scoring one model: a score per round and, if the metric allows, a loss per sample.

    - `losses` holds one integer per sample in units of 10⁻⁹, in round order. It is None if the metric is defined only
      on whole rounds; `checksum` then holds 64 bits that depend on every sample's result.
    - `quantum` is the smallest change that one sample can make to a round's score, or 0 if the losses show it.
    - `largest_loss` bounds the loss of any sample.
    - `largest_difference` caps the difference between two models on one sample, or is 0 for no cap.
    - `is_jackknife` means that the scores are jackknife pseudo-values of the blocks of a hidden test set.
    - `rows` has each hidden row's target and outputs, for a competition with one of `scoring.luck_rules`.
    """

    scores: tuple[Micro, ...]
    losses: "Losses | None"
    quantum: Micro = Micro(0)
    largest_loss: int = MAX_LOSS_NANO
    largest_difference: int = 0
    is_jackknife: bool = False
    checksum: int = 0
    rows: "NDArray[float64] | None" = None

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
    """The lower confidence bound of a challenger's gain over the champion.

    - `other_bound` differs from `lower_bound` only in a borderline case, where another honest machine may get it.
    - `is_approximate` means that the bound assumes nearly normal round scores, as there are no per-sample losses.
    - `is_limited` means that the betting test clipped per-sample differences at the evaluator's limit.
    - `is_jackknife` means that the bound is for a hidden test set, which is also approximate.
    - `is_plain` means that `lower_bound` is the difference of the two scores, without a margin for luck.
    - `is_worst_half` means that the rounds and the bound follow `statistics.worst_half`.
    """

    lower_bound: Micro
    other_bound: Micro
    is_approximate: bool
    is_limited: bool = False
    is_jackknife: bool = False
    is_plain: bool = False
    is_worst_half: bool = False


@dataclass(frozen=True)
class Scores:
    """The scores and result code of an evaluation, which operators compare to decide their votes.

    The numbers are 0 unless `code` is VALID. `other_bound` is the alternative confidence bound that another honest
    machine may compute in a borderline case. It is None if the scores came from another operator.

    If the evaluator asks for the plain gain, `gain_lower_bound` is that gain, and `confidence_bound` its lower
    confidence bound. It is None otherwise, and if the scores came from another operator.
    """

    code: Code
    champion_score: Micro
    challenger_score: Micro
    gain_lower_bound: Micro
    other_bound: Micro | None = None
    confidence_bound: Micro | None = None

    @classmethod
    def of(cls, evaluation: Evaluation) -> "Scores":
        """Extract the scores that the operator reported in `evaluation`."""
        return cls(
            evaluation.code,
            evaluation.champion_score,
            evaluation.challenger_score,
            evaluation.gain_lower_bound,
        )


def scores_agree(ours: Scores, theirs: Scores, tolerance: int) -> bool:
    """Return whether another operator's scores match ours closely enough to approve them.

    The rule is in `docs/spec/protocol.md`, under "Agreement".
    """
    bounds = [ours.gain_lower_bound] if ours.other_bound is None else [ours.gain_lower_bound, ours.other_bound]
    nearest = min(abs(bound - theirs.gain_lower_bound) for bound in bounds)
    return (
        ours.code == theirs.code
        and abs(ours.champion_score - theirs.champion_score) <= tolerance
        and abs(ours.challenger_score - theirs.challenger_score) <= tolerance
        and nearest <= GAIN_TOLERANCE_FACTOR * tolerance
    )


def mean_score(rounds: Sequence[Micro]) -> Micro:
    """Return the exact mean of the round scores, rounded half to even."""
    if not rounds:
        raise Invalid(Reason.BAD_SCORE, "a mean needs at least one round")

    quotient, remainder = divmod(sum(rounds), len(rounds))
    twice = 2 * remainder
    is_up = twice > len(rounds) or (twice == len(rounds) and quotient % 2 == 1)
    return Micro(quotient + 1 if is_up else quotient)


def compute_gain(
    champion: ModelRun,
    challenger: ModelRun,
    *,
    k: int,
    alpha_ppm: Ppm,
    level: Decimal | None = None,
    is_worst_half: bool = False,
) -> Gain:
    """Return the one-sided lower confidence bound of the gain, challenger − champion.

    `level` is the evaluator's constant significance level: the maximum probability of falsely promoting this entry.
    Without it, a project's task number k is tested at α_k = α · 6 / (π² (k+1)²). These levels sum to α, so the
    probability of any false promotion in the project is at most α.

    If per-sample losses exist, a positive bound must pass two tests: Student's t-test on the rounds, and the betting
    test on the samples. On a hidden test set, the result is the jackknife bound, regardless of k and α.

    `is_worst_half` selects the rule of a project with a goal instead, which has no significance level.
    """
    if is_worst_half:
        bound = compute_certified_bound(champion.scores, challenger.scores)
        return Gain(bound, bound, is_approximate=True, is_worst_half=True)
    if champion.is_jackknife:
        return compute_holdout_gain(champion.scores, challenger.scores, is_plain=False)
    level = level or _compute_level(k, alpha_ppm)
    bound = _compute_student_bound(champion.scores, challenger.scores, level, champion.quantum)
    if champion.losses is None and challenger.losses is None:
        return Gain(bound, bound, is_approximate=True)
    if champion.losses is None or challenger.losses is None or champion.losses.size != challenger.losses.size:
        raise Invalid(Reason.BAD_SCORE, "losses are not paired")

    # Imported here because it needs numpy, which only the evaluator service loads.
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


def compute_holdout_gain(baseline: Sequence[Micro], challenger: Sequence[Micro], *, is_plain: bool) -> Gain:
    """Return the gain that operators certify on a hidden test set, from two models' jackknife pseudo-values.

    It is the difference of the scores if `is_plain`, and otherwise the lower confidence bound of that difference.
    """
    difference = Micro(mean_score(challenger) - mean_score(baseline))
    gain = difference if is_plain else jackknife_lower_bound(baseline, challenger)
    return Gain(gain, gain, is_approximate=True, is_jackknife=True, is_plain=is_plain)


def gain_lower_bound(
    *, champion: Sequence[Micro], challenger: Sequence[Micro], k: int, alpha_ppm: Ppm, quantum: Micro = Micro(0)
) -> Micro:
    """Return the Student-t lower confidence bound of the mean difference of two models' round scores.

    The differences are paired, the significance level is α_k (see `compute_gain`), and the result is rounded down.

    The standard deviation is taken to be at least `quantum`, because rounds that happen to be equal prove nothing.
    """
    return _compute_student_bound(champion, challenger, _compute_level(k, alpha_ppm), quantum)


def jackknife_lower_bound(champion: Sequence[Micro], challenger: Sequence[Micro]) -> Micro:
    """Return the Student-t lower confidence bound of a model's improvement, from jackknife pseudo-values.

    The significance level is LEVEL.
    """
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
