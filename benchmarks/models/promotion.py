"""Measures how often challengers are promoted, and what it earns to submit one gain in slices.

    python -m benchmarks.models.promotion [evaluations]

A project counts as fooled if one of TRIES submissions of a model that is not better is promoted. Three rules see the
same samples: the falling level of `evaluator/1`, "a higher score than the champion's stored one", and "a loss that is
smaller by 1 % on the same samples". Submissions are drawn alike, so the share of fooled projects follows from the
evaluations of a row: from how many are promoted, and up to which number of earlier submissions. The constant level of
`evaluator/3` bounds the chance of each entry instead, so its column counts entries.
"""

import sys
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import NamedTuple

import numpy as np

from tests.kit.promotion import (
    ERROR_RATES,
    LOSS_RANGE,
    MEAN_LOSS,
    ROUNDS,
    SAMPLES,
    Losses,
    bound,
    build_run,
    draw_errors,
    earn,
)
from zarathustra.authoring.templates.folders import SCAFFOLD
from zarathustra.core.project import RewardRule
from zarathustra.core.promotion import LEVEL, ModelRun, mean_score
from zarathustra.sdk.projects.folder import load_terms
from zarathustra.sdk.publishing.folders import ANY_LIMITS

TRIES = 100_000
EVALUATIONS = 1_000
POWER_RUNS = 400
JUNK_ENTRIES = (0, 16, 89, 10_000)
SLICING_RUNS = 20
MIN_GAIN = 20  # micro: ten times the usual tolerance
EPSILON = 0.01

Draw = Callable[[np.random.Generator], tuple[Losses, Losses]]  # of the champion and the challenger


class Verdict(NamedTuple):
    """The result of each promotion rule for one evaluation."""

    promotions: int  # the last submission number at which the falling level promotes it; 0 if never
    champion_score: int
    challenger_score: int
    is_smaller_by_epsilon: bool
    wins_at_constant_level: bool


def main(evaluations: int) -> None:
    random = np.random.default_rng(1)
    print(
        f"projects fooled within {TRIES:,} submissions of a model that is not better; {evaluations:,} evaluations a row"
    )
    print(f"{'losses':34}{'falling':>12}{'higher score':>14}{'1 % smaller':>14}{'entries that win at 0.001':>28}")
    for name, draw in NOT_BETTER.items():
        verdicts = [judge(*draw(random)) for _ in range(evaluations)]
        shares = fool_ours(verdicts), fool_higher_score(verdicts), fool_epsilon(verdicts)
        wins = sum(verdict.wins_at_constant_level for verdict in verdicts)
        print(f"{name:34}{shares[0]:12.2%}{shares[1]:14.0%}{shares[2]:14.0%}{wins:28}", flush=True)
    show_junk(random)
    show_slicing(random)


def show_junk(random: np.random.Generator) -> None:
    print(f"\nbetter models that are promoted after so many junk entries; {POWER_RUNS} a row")
    print(f"{'':36}" + "".join(f"{k:8,}" for k in JUNK_ENTRIES))
    for gain in (0.01, 0.02, 0.03, 0.05):
        pairs = [[build_run(losses) for losses in draw_errors(random, gain)] for _ in range(POWER_RUNS)]
        for name, level in (("falling", None), ("constant", LEVEL)):
            shares = [np.mean([bound(old, new, k, level) >= MIN_GAIN for old, new in pairs]) for k in JUNK_ENTRIES]
            print(f"loss smaller by {gain:.0%}, {name + ' level':16}" + "".join(f"{one:8.0%}" for one in shares))


def show_slicing(random: np.random.Generator) -> None:
    linear = load_terms(SCAFFOLD, ANY_LIMITS)
    print(f"\nrewards for lowering the error rate from {ERROR_RATES[0]:.0%} to {ERROR_RATES[1]:.0%} in slices")
    print(f"{'slices':8}{'fixed, in rewards':>20}{'linear, of rate × gain':>26}")
    fixed, full = replace(linear, reward_rule=RewardRule.FIXED), linear.reward_rate * -np.diff(ERROR_RATES)[0] * 1e6
    for slices in (1, 2, 5, 10, 20):
        earned = [np.mean([earn(random, terms, slices) for _ in range(SLICING_RUNS)]) for terms in (fixed, linear)]
        print(f"{slices:<8}{earned[0] / fixed.max_reward:20.1f}{earned[1] / full:26.0%}")


def judge(champion: Losses, challenger: Losses) -> Verdict:
    """Apply each promotion rule to the losses of one evaluation."""
    old, new = build_run(champion), build_run(challenger)
    return Verdict(
        count_promotions(old, new),
        mean_score(old.scores),
        mean_score(new.scores),
        bool(challenger.mean() < (1 - EPSILON) * champion.mean()),
        bound(old, new, 0, LEVEL) >= MIN_GAIN,
    )


def count_promotions(old: ModelRun, new: ModelRun) -> int:
    """Return the last submission number at which the challenger still wins.

    Each submission makes the level stricter.
    """

    def is_promoted(k: int) -> bool:
        return bound(old, new, k, None) >= MIN_GAIN

    low, high = 0, 1  # promoted on turns up to `low`
    while high <= TRIES and is_promoted(high - 1):
        low, high = high, 2 * high
    while high - low > 1:
        middle = (low + high) // 2
        low, high = (middle, high) if is_promoted(middle - 1) else (low, middle)
    return low


def fool_ours(verdicts: Sequence[Verdict]) -> float:
    """Return the probability that the falling level promotes any of a project's submissions."""
    promotions = np.array([verdict.promotions for verdict in verdicts])
    spared = 1.0
    for turn in range(1, min(promotions.max(), TRIES) + 1):
        spared *= 1 - float(np.mean(promotions >= turn))
    return 1 - spared


def fool_higher_score(verdicts: Sequence[Verdict]) -> float:
    """Return the probability that any submission beats the champion's stored score."""
    scores = np.sort([verdict.challenger_score for verdict in verdicts])
    stored = [verdict.champion_score for verdict in verdicts]
    higher = 1 - np.searchsorted(scores, stored, side="right") / len(scores)
    return float(np.mean(1 - (1 - higher) ** TRIES))


def fool_epsilon(verdicts: Sequence[Verdict]) -> float:
    return float(1 - (1 - np.mean([verdict.is_smaller_by_epsilon for verdict in verdicts])) ** TRIES)


def draw_skewed(random: np.random.Generator) -> tuple[Losses, Losses]:
    """Sample both models' losses from one heavy-tailed distribution."""
    old, new = MEAN_LOSS * np.exp(2 * random.standard_normal((2, ROUNDS, SAMPLES)) - 2)
    return old, new


def draw_disaster(random: np.random.Generator) -> tuple[Losses, Losses]:
    """Sample a challenger that is usually 20 % better, but has the maximum loss on 1 sample in 3,000: 50 % worse."""
    old, new = draw_errors(random, gain=0.2)
    new[random.random(new.shape) < 1 / 3000] = LOSS_RANGE
    return old, new


def draw_clusters(random: np.random.Generator) -> tuple[Losses, Losses]:
    """Sample two equally good models whose losses vary from round to round, independently for each model."""
    old, new = (np.exp(0.1 * random.standard_normal((ROUNDS, 1))) for _ in range(2))
    common = draw_errors(random)
    return common[0] * old, common[1] * new


def draw_bad_rounds(random: np.random.Generator) -> tuple[Losses, Losses]:
    """Draw a challenger that is 2 % better, and in 1 round of 50 twice as bad: equal on average.

    Half of all tasks have no such round (0.98³² = 52 %). Their samples are those of a model that is 2 % better: a rule
    that promotes such a model is fooled.
    """
    old, new = draw_errors(random, gain=0.02)
    new[random.random(ROUNDS) < 1 / 50] *= 2
    return old, new


def draw_mistakes(random: np.random.Generator) -> tuple[Losses, Losses]:
    """Sample the errors of two classifiers that disagree on 1 sample in 10,000, so that most rounds are equal."""
    both, differ, chance = random.random((3, ROUNDS, SAMPLES)) < [[[MEAN_LOSS]], [[1 / 10_000]], [[0.5]]]
    old, new = np.where(differ, chance, both), np.where(differ, ~chance, both)
    return old.astype(np.float64), new.astype(np.float64)


NOT_BETTER: dict[str, Draw] = {
    "squared normal errors": draw_errors,
    "a long tail": draw_skewed,
    "rare disasters, worse": draw_disaster,
    "clustered in rounds": draw_clusters,
    "1 bad round of 50": draw_bad_rounds,
    "hardly any spread": draw_mistakes,
}

if __name__ == "__main__":
    main(int(sys.argv[1]) if len(sys.argv) > 1 else EVALUATIONS)
