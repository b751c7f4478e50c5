"""The size of a language model's test: a round's budget of tokens, how many prompts fit, and what those can prove."""

from collections.abc import Callable
from dataclasses import replace
from math import ceil, sqrt
from numbers import Integral
from typing import Final

import numpy as np

from zarathustra.authoring.language.trial_run import TrialRun
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.statistics.worst_half import MICRO, compute_proven_gain
from zarathustra.core.types import Micro
from zarathustra.formats.token_budget import Budget
from zarathustra.scoring.language.rounds import FILLER, LanguageTest, StandIn

MAX_PROMPTS: Final = 256  # more would mostly raise the fee
MAX_BATCH: Final = 256  # texts in one call to a decoder
MAX_REDRAWN_SHARE: Final = 0.02
DEVIATIONS: Final = 6  # of a round's tokens above their mean, beyond which its last answers would be cut
MEASURED_ROUNDS: Final = 16  # of the owner's `evaluate`, for each kind of answer
ROUND_MARGIN: Final = 1.25  # for rounds and texts that are longer than those
TEXT_MARGIN: Final = 1.5
UNLIMITED: Final = 2**31
SIMULATED_TESTS: Final = 100
USUAL_WINS: Final = 90
GAINS_IN_POINTS: Final = (1, 2, 3, 5, 7, 10, 15, 20, 25, 30, 40, 50)


def count_answer_tokens(run: TrialRun) -> int:
    """Return the tokens of an exact test's longest answer, with its stop. Raises Invalid if many are too long."""
    test, tasks = run.test, run.tasks
    fitting = [task for task in tasks if len(task.answer) <= test.max_new_tokens]
    if (share := 1 - len(fitting) / len(tasks)) > MAX_REDRAWN_SHARE:
        needed = max(len(task.answer) for task in tasks)
        why = f"{share:.0%} of the answers have more than {test.max_new_tokens} tokens"
        raise Invalid(Reason.BAD_ARGUMENT, f"{why}: pass max_new_tokens={needed}, or shorten them")
    return max(map(test.count_decided, fitting))


def size_tasks(run: TrialRun, test: LanguageTest, prompts: int, max_batch: int) -> LanguageTest:
    """Return the test with this many prompts in a round, which its batches share evenly."""
    lengths = np.array([test.count_tokens(task) for task in run.tasks])
    batches, longest = ceil(prompts / max_batch), int(lengths.max())
    passes, tokens = test.max_new_tokens, prompts * longest
    if test.graph is None:  # a decoder pays only for the tokens that a text has
        tokens = min(tokens, ceil(prompts * lengths.mean() + DEVIATIONS * sqrt(prompts) * lengths.std()))
    elif test.is_exact:
        passes = test.graph.count_passes(test.graph.places)
    budget = Budget(batch=ceil(prompts / batches), passes=batches * passes, tokens=tokens, length=longest)
    return replace(test, prompts=prompts, budget=budget)


def fit_prompts(
    run: TrialRun, test: LanguageTest, max_batch: int, fits: Callable[[LanguageTest], bool]
) -> LanguageTest:
    """Return the test with the file's PROMPTS, or else the most that operators allow. Raises Invalid if none fit."""
    wanted = read_count(run, "PROMPTS")
    sized = (size_tasks(run, test, prompts, max_batch) for prompts in range(wanted or MAX_PROMPTS, 0, -1))
    largest = next(filter(fits, sized), None)
    if largest is None:
        length = max(map(test.count_tokens, run.tasks))
        why = f"operators cannot afford this model on even one text of {length} tokens in a round"
        raise Invalid(Reason.TOO_EXPENSIVE, f"{why}: shorten the prompts, or lower max_new_tokens")
    if wanted and largest.prompts < wanted:
        why = f"PROMPTS is {wanted:,}, but operators can afford only {largest.prompts:,} of these prompts in a round"
        raise Invalid(Reason.TOO_EXPENSIVE, f"{why}: lower or remove it")
    return largest


def size_own_test(run: TrialRun, test: LanguageTest, max_batch: int, max_length: int) -> LanguageTest:
    """Return the test with a budget for the owner's `evaluate`, measured on empty and on endless answers.

    The file's ROUND_TOKENS and TEXT_TOKENS replace the measurements, for a test that gives better answers more turns.
    """
    unlimited, usages = replace(test, budget=Budget(max_batch, UNLIMITED, UNLIMITED, UNLIMITED)), []
    for number in range(MEASURED_ROUNDS):
        for filler in ((), run.codec.encode(FILLER)):
            model = unlimited.open_model(run.codec, StandIn(filler))
            with run.file.explaining_errors():
                unlimited.run(model, np.random.default_rng(number), run.codec)
            usages.append(model.used)
    used = Budget(*map(max, zip(*usages, strict=True)))
    if not used.tokens:
        raise Invalid(Reason.BAD_EVALUATOR, "evaluate never calls model.generate or model.loss")
    tokens = read_count(run, "ROUND_TOKENS") or ceil(ROUND_MARGIN * used.tokens)
    length = read_count(run, "TEXT_TOKENS") or max(used.length, min(ceil(TEXT_MARGIN * used.length), max_length))
    if tokens < used.tokens or length < used.length:
        why = f"a round can use {used.tokens:,} tokens, in texts of up to {used.length:,}"
        raise Invalid(Reason.BAD_EVALUATOR, f"{why}: raise or remove ROUND_TOKENS and TEXT_TOKENS")
    return replace(test, budget=Budget(used.batch, ceil(used.passes * tokens / used.tokens), tokens, length))


def read_count(run: TrialRun, name: str) -> int:
    """Return a positive integer among the file's globals, or 0."""
    value = run.test.names.get(name)
    return max(0, int(value)) if isinstance(value, Integral) else 0


def describe_provable_gain(prompts: int, rounds: int) -> str:
    """Simulate the promotion rule for a champion at 50 %, where accuracy is noisiest, and with independent errors."""
    rng = np.random.default_rng(0)

    def draw_scores(accuracy: float) -> list[Micro]:
        error_rates = rng.binomial(prompts, 1 - accuracy, rounds) / prompts
        return [Micro(round(score)) for score in -MICRO * np.arcsinh(error_rates)]

    for points in GAINS_IN_POINTS:
        gains = [compute_proven_gain(draw_scores(0.5), draw_scores(0.5 + points / 100)) for _ in range(SIMULATED_TESTS)]
        if sum(gain > 0 for gain in gains) >= USUAL_WINS:
            return f"going from 50 % to {50 + points} % right answers proves a gain in about nine of ten tests"
    return "even going from 50 % to 100 % right answers often proves no gain, so shorten the tasks"
