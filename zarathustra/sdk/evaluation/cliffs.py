"""Searches for a cliff: a rare failure, such as a crash, that costs too much for the size of a project's test.

A bold model can save a little in most samples, and fail in one of N. A test of N samples misses that failure with a
probability of 1/e, and then pays for the saving. The baseline's scores show nothing of this, and random weights prove
nothing, because they also make a smooth loss large. So the search does what a contributor would: it moves the weights
in a direction that helps most samples. It reports a sample whose loss jumps on the way, while the others have improved.
"""

from collections.abc import Callable, Sequence
from contextlib import closing, suppress
from dataclasses import dataclass
from decimal import ROUND_UP, Context
from functools import partial
from math import ceil, cosh, e
from typing import Final

import numpy as np

from zarathustra.core.findings import Finding, Rule
from zarathustra.core.statistics.worst_half import get_batching
from zarathustra.core.types import Micro
from zarathustra.formats.evaluators.evaluator import MAX_SAMPLES
from zarathustra.formats.measures import MAX_EXPONENT, ONE
from zarathustra.formats.python_evaluator import find_token_budget
from zarathustra.formats.score_scale import find_score_scale
from zarathustra.scoring.owner_code.arrays import Array
from zarathustra.sdk.evaluation.perturbed_baseline import PerturbedBaseline, is_small_enough
from zarathustra.sdk.projects.definition import Artefacts, Terms

HARMLESS_FEES: Final = 3  # that luck may earn per try. The advice aims at one fee, so following it ends the warning.
USUAL_ROUNDS: Final = 32  # a test with larger rounds may get no more than these
# Steps are relative to each tensor's typical value. A discrete action changes only with a large one.
FIRST_STEPS: Final = (0.02, 0.1, 0.02, 0.1)  # one for each attempt, which has its own test data
MAX_STEP: Final = 4.0
DIRECTIONS: Final = 4
HALVINGS: Final = 5
HALVINGS_FOR_MEAN: Final = 10  # if the evaluator returns only a mean, to separate failures that lie close together

Losses = Sequence[Array]  # of each sample in some rounds
Evaluate = Callable[[Array], Losses]  # scores the baseline with a shift of its weights


def check_cliffs(artefacts: Artefacts, terms: Terms, baseline: Micro) -> list[Finding]:
    """Search a small module's project for a cliff, and return a warning if there is one.

    The search has fixed seeds, and its limit counts work instead of time, so a busy machine gets the same result. It
    runs the evaluator in this process, so only creation, which has the owner's own code, may call it.
    """
    if not (is_small_enough(artefacts) and terms.reward_rate and terms.fee):
        return []
    if find_token_budget(artefacts.evaluator, artefacts.spec.python_evaluator):  # its rewards and losses are bounded
        return []
    with closing(PerturbedBaseline(artefacts, terms.rounds)) as model:
        if (round_samples := model.count_samples()) is None:
            return []
        scale = find_score_scale(artefacts.evaluator)
        runs = terms.rounds * (scale.repeats if scale else 1)  # of the owner's `evaluate`, which the search runs singly
        # The evaluator's losses are linear in the owner's metric, and a score is -asinh of their mean.
        price = terms.reward_rate * ONE / cosh(min(abs(baseline) / ONE, MAX_EXPONENT))
        fee = terms.fee / price
        # A failure adds 1 / runs of its jump to a test's mean. A model can save as much, and win 1 of e tests.
        break_even = e * runs * fee
        search = Search(max_jump=HARMLESS_FEES * break_even, min_saving=fee)
        jump = search.run(partial(model.open_attempt, rounds=get_batching(terms.rounds).size), model.size)
    if not jump:
        return []
    loss, test_samples = jump * round_samples * abs(artefacts.spec.measure.factor), round_samples * runs
    warning = (
        f"The test can miss a rare failure. Bolder weights did better in most samples, but lost {loss:.3g} in one, and "
        f"a test has only {test_samples:,} samples. A model that is no better on average can then win by luck."
    )
    advice = _advise(jump / break_even * test_samples, terms.rounds)
    return [Finding(Rule.RARE_FAILURE, warning, advice)]


def _advise(needed: float, rounds: int) -> str:
    in_round = needed / min(rounds, USUAL_ROUNDS)
    if in_round > MAX_SAMPLES:
        return f"A test would need {needed:.2g} samples, which is too many, so limit what one failure costs."
    return (
        f"A test needs about {_round_up(needed):,} samples, so use {_round_up(in_round):,} in each round, or limit "
        "what one failure costs."
    )


def _round_up(count: float) -> int:
    return int(Context(prec=2, rounding=ROUND_UP).create_decimal(ceil(count)))


@dataclass(frozen=True)
class Search:
    """The search for a cliff. Its two thresholds, and its result, are changes in a round's mean loss.

    A sample fails if it adds more than `max_jump`. That matters only if the others save at least `min_saving`.
    """

    max_jump: float
    min_saving: float

    def run(self, open_attempt: Callable[[int], Evaluate], size: int) -> float:
        """Return the jump of the first failure that is found among shifts of `size` weights, or else 0."""
        for attempt, step in enumerate(FIRST_STEPS):
            # Shifted weights may diverge, the owner's code may raise anything, and the work may be used up.
            with suppress(Exception):
                evaluate = open_attempt(attempt)
                start = evaluate(np.zeros(size))
                noise = np.random.default_rng(attempt).standard_normal((DIRECTIONS, size))
                savings = np.array([self._compute_saving(start, evaluate(step * shift)) for shift in noise])
                if not savings.any():
                    continue
                if jump := self._walk(evaluate, start, savings @ noise / np.linalg.norm(savings), step):
                    return jump
        return 0.0

    def _walk(self, evaluate: Evaluate, start: Losses, direction: Array, step: float) -> float:
        """Double the step until a sample fails, and then bisect, because a smooth loss has no jump on a short way."""
        safe_step, safe = 0.0, start
        while not self._has_failure(safe, farthest := evaluate(step * direction)):
            if self._compute_saving(start, farthest) < 0 or 2 * step > MAX_STEP:
                return 0.0
            safe_step, safe, step = step, farthest, 2 * step
        failed, has_sample_losses = farthest, len(start[0]) > 1
        for _ in range(HALVINGS if has_sample_losses else HALVINGS_FOR_MEAN):
            middle = (safe_step + step) / 2
            if self._has_failure(safe, losses := evaluate(middle * direction)):
                step, failed = middle, losses
            else:
                safe_step, safe = middle, losses
            if not self._has_failure(safe, failed):
                return 0.0
        if self._compute_saving(start, safe) < self.min_saving:
            return 0.0
        # A steep penalty shows only a part of its cost at the edge. Farther out, a mean would add up several failures.
        candidates = (failed, farthest) if has_sample_losses else (failed,)
        return max(float(_compute_growth(safe, losses).max()) for losses in candidates)

    def _has_failure(self, before: Losses, after: Losses) -> bool:
        return bool(_compute_growth(before, after).max() > self.max_jump)

    def _compute_saving(self, before: Losses, after: Losses) -> float:
        """Return the gain that a test shows if it has none of the samples that fail."""
        growth = _compute_growth(before, after)
        return -float(growth[growth <= self.max_jump].sum()) / len(before)


def _compute_growth(before: Losses, after: Losses) -> Array:
    """Return what each sample adds to its round's mean loss. Rounds whose numbers of losses differ count as one."""
    rounds = [
        (new - old) / len(old) if len(new) == len(old) else new.mean() - old.mean()
        for old, new in zip(before, after, strict=True)
    ]
    return np.hstack(rounds)
