"""Estimates what a model that is no better than the champion earns by luck, in a project with a goal."""

from collections.abc import Callable, Sequence
from functools import partial, reduce
from typing import Final, NamedTuple

import numpy as np

from zarathustra.core.findings import Finding, Rule
from zarathustra.core.rewards import compute_reward
from zarathustra.core.statistics.worst_half import (
    compute_proven_gain,
    compute_standard_error,
    get_batching,
    pool_scores,
)
from zarathustra.core.types import Micro
from zarathustra.formats.cap_texts import check_test_noise
from zarathustra.formats.measures import MAX_EXPONENT, ONE
from zarathustra.scoring.owner_code.arrays import Array
from zarathustra.sdk.projects.definition import Terms

TRIES: Final = 20_000
PRICED_WINS: Final = 50  # the exact rule is slow, so it prices only a sample of the wins
REMEDIES: Final = "Use more samples in each round, cap the loss in your evaluator, or choose a harder goal"

Pay = Callable[[int], int]  # the reward for a proven gain


class Luck(NamedTuple):
    """The mean reward of one submission whose true mean equals the champion's.

    With `similar`, both models vary from round to round as the baseline does. With `steady`, one of them does not vary
    at all. If the rounds are skewed, the other then often looks better or worse than it is.
    """

    similar: int
    steady: int


def check_noise(baseline: Sequence[Micro], terms: Terms) -> list[Finding]:
    """Run `check_luck` on the scores of the baseline's rounds, and warn if they make rewards erratic."""
    erratic = check_test_noise(terms, compute_standard_error(baseline, terms.rounds))
    return [*check_luck(baseline, terms), *erratic]


def check_luck(baseline: Sequence[Micro], terms: Terms) -> list[Finding]:
    """Report an error if resubmitting models like the baseline pays, and a warning if it takes a steady model."""
    luck = estimate_luck(baseline, terms.rounds, partial(compute_reward, terms))
    if luck.similar > terms.fee:
        message = (
            f"Luck would pay: a model that is no better than the baseline earns {luck.similar / terms.fee:.1f} fees "
            "per try on average."
        )
        return [Finding(Rule.LUCK_PAYS, message, f"{REMEDIES}. Or raise the fee and the bond in terms.toml.")]
    if luck.steady > terms.fee:
        message = (
            "A few extreme rounds dominate the baseline's mean, and a test often misses them. A model with the "
            f"champion's mean could then earn {luck.steady / terms.fee:.1f} fees per try by luck."
        )
        return [Finding(Rule.NOISY_TEST, message, f"{REMEDIES}.")]
    return []


def estimate_luck(baseline: Sequence[Micro], rounds: int, pay: Pay) -> Luck:
    """Bootstrap tests of `rounds` rounds from the scores of the baseline's rounds."""
    scores = np.array([*baseline, pool_scores(baseline)])
    first, second = np.random.default_rng(0).integers(len(baseline), size=(2, TRIES, rounds))
    steady = np.full((1, rounds), len(baseline))
    estimate_pay = partial(_estimate_pay, scores, pay)
    return Luck(estimate_pay(first, second), max(estimate_pay(first, steady), estimate_pay(steady, first)))


def to_losses(scores: Array) -> Array:
    """Return the scaled mean losses of the rounds with these scores."""
    losses: Array = -np.sinh((scores / ONE).clip(-MAX_EXPONENT, MAX_EXPONENT))
    return losses


def find_leads(champion: Array, challenger: Array) -> Array:
    """Return the indices of the tests, given as rows of round losses, in which the challenger leads on every half."""
    batches, size, deciding = get_batching(champion.shape[1])
    differences = (champion - challenger).reshape(-1, batches, size)
    leads = reduce(np.add, np.moveaxis(differences, 2, 0))  # `sum` is several times slower on so short an axis
    leads.sort(axis=1)
    return np.flatnonzero(leads[:, :deciding].sum(axis=1) > 0)


def _estimate_pay(scores: Array, pay: Pay, champion: Array, challenger: Array) -> int:
    """Return the mean reward of some tests. Each row of `champion` and `challenger` picks a test's `scores`.

    A single row stands for all tests.
    """
    losses = to_losses(scores)
    wins = find_leads(losses[champion], losses[challenger])
    champion, challenger = np.broadcast_arrays(champion, challenger)
    priced = ((scores[champion[win]].tolist(), scores[challenger[win]].tolist()) for win in wins[:PRICED_WINS])
    rewards = [pay(compute_proven_gain(*test)) for test in priced]
    return sum(rewards) * len(wins) // (len(rewards) * len(champion)) if rewards else 0
