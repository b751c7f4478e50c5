"""The arithmetic of a text test: the shape of its calls, how many prompts fit a round, and what those can prove."""

from collections.abc import Sequence
from math import ceil
from typing import Final

import numpy as np

from zarathustra.authoring.continuous.limits import fits_budget
from zarathustra.authoring.continuous.sizing import ROUNDS
from zarathustra.authoring.text.runtime import _Task, _TextTest
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.statistics.worst_half import MICRO, compute_proven_gain
from zarathustra.core.types import Micro
from zarathustra.formats.architecture import Architecture
from zarathustra.formats.evaluators.evaluator import MIN_DEALT_SAMPLES
from zarathustra.formats.work import Effort
from zarathustra.scoring.owner_code.messages import MAX_MESSAGE_BYTES

MAX_PROMPTS: Final = 256  # more would mostly raise the fee
MAX_CALL_LOGITS: Final = MAX_MESSAGE_BYTES // 2 // 8
MAX_ROUND_LOGITS: Final = 2**27  # the evaluator reads them within its own CPU time
MAX_REDRAWN_SHARE: Final = 0.02
SIMULATED_TESTS: Final = 100
USUAL_WINS: Final = 90
PROMPTS_ADVICE: Final = "A higher PROMPTS in your file proves smaller gains, and a lower one saves time and fees."
GAINS_IN_POINTS: Final = (1, 2, 3, 5, 7, 10, 15, 20, 25, 30, 40, 50)


def choose_shape(tasks: Sequence[_Task], max_new_tokens: int, *, has_reward: bool) -> tuple[int, int]:
    """Return the width and the places of a call that fits these tasks. Raises Invalid if many answers are too long."""
    if has_reward:
        return max(len(task.prompt) for task in tasks) + max_new_tokens - 1, 1
    fitting = [task for task in tasks if len(task.answer) <= max_new_tokens]
    if (share := 1 - len(fitting) / len(tasks)) > MAX_REDRAWN_SHARE:
        needed = max(len(task.answer) for task in tasks)
        why = f"{share:.0%} of the answers have more than {max_new_tokens} tokens"
        raise Invalid(Reason.BAD_ARGUMENT, f"{why}: pass max_new_tokens={needed}, or shorten them")
    decided = [min(len(task.answer) + 1, max_new_tokens) for task in fitting]  # an answer's tokens, and the stop
    width = max(len(task.prompt) + count - 1 for task, count in zip(fitting, decided, strict=True))
    return width, max(decided)


def with_prompts(test: _TextTest, prompts: int, vocabulary: int) -> _TextTest:
    """Return the test with this many prompts in a round, which its calls share evenly."""
    if not (most_texts := MAX_CALL_LOGITS // (test.places * vocabulary)):
        why = f"the logits of {test.places} tokens are too many for one call: shorten the answers"
        raise Invalid(Reason.TOO_EXPENSIVE, why)
    return test._replace(prompts=prompts, texts_in_call=ceil(prompts / ceil(prompts / most_texts)))


def count_calls(test: _TextTest) -> int:
    passes = test.max_new_tokens
    if test.reward is None:
        passes = 1 if test.is_causal else test.places
    return passes * ceil(test.prompts / test.texts_in_call)


def fit_prompts(test: _TextTest, architecture: Architecture, vocabulary: int, wanted: int | None) -> _TextTest:
    """Return the test with the `wanted` prompts, or else the most that operators allow. Raises Invalid if none fit."""
    sized = (with_prompts(test, prompts, vocabulary) for prompts in range(wanted or MAX_PROMPTS, 0, -1))
    largest = next((candidate for candidate in sized if _fits(candidate, architecture, vocabulary)), None)
    if largest is None:
        remedy = "shorten the prompts and answers"
        if test.reward is not None:
            remedy += ", or remove `reward` to test exact answers"
        why = f"operators cannot afford this model on even one text of {test.width} tokens in a round"
        raise Invalid(Reason.TOO_EXPENSIVE, f"{why}: {remedy}")
    if wanted and largest.prompts < wanted:
        why = f"PROMPTS is {wanted:,}, but operators can afford only {largest.prompts:,} of these prompts in a round"
        raise Invalid(Reason.TOO_EXPENSIVE, f"{why}: lower or remove it")
    return largest


def _fits(test: _TextTest, architecture: Architecture, vocabulary: int) -> bool:
    calls, samples = count_calls(test), max(test.texts_in_call, MIN_DEALT_SAMPLES)
    logits = calls * test.texts_in_call * test.places * vocabulary
    return logits <= MAX_ROUND_LOGITS and fits_budget(architecture, Effort(samples, ROUNDS, times=calls))


def describe_provable_gain(prompts: int, rounds: int) -> str:
    """Simulate the promotion rule for a champion at 50 %, where accuracy is noisiest, and with independent errors."""
    rng = np.random.default_rng(0)

    def draw_scores(accuracy: float) -> list[Micro]:
        error_rates = rng.binomial(prompts, 1 - accuracy, rounds) / prompts
        return [Micro(round(score)) for score in -MICRO * np.arcsinh(error_rates)]

    for points in GAINS_IN_POINTS:
        gains = [compute_proven_gain(draw_scores(0.5), draw_scores(0.5 + points / 100)) for _ in range(SIMULATED_TESTS)]
        if sum(gain > 0 for gain in gains) >= USUAL_WINS:
            return f"a model that rises from 50 % to {50 + points} % proves a gain in about nine of ten tests"
    return "even a model that rises from 50 % to 100 % often proves no gain, so shorten the tasks"
