"""Tries the owner's reward on the right answers and on wrong ones, here and in the operators' sandbox."""

import inspect
import json
import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import closing, suppress
from dataclasses import dataclass, replace
from functools import partial
from math import isclose, isfinite, isnan
from numbers import Real
from typing import Any, Final

import numpy as np

from zarathustra.authoring.continuous.executed_text import MARKERS, check_execution
from zarathustra.authoring.continuous.own_code import OwnFile
from zarathustra.authoring.continuous.trial import explain_failure
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.findings import Finding, Rule
from zarathustra.core.reasons import Reason
from zarathustra.formats.evaluators.data_set import read_arrays
from zarathustra.formats.text_tasks import LANGUAGE_TEST
from zarathustra.scoring.language.rewards import Reward, find_reward
from zarathustra.scoring.language.rounds import LanguageTest
from zarathustra.scoring.language.text import Row, TextCodec
from zarathustra.scoring.owner_code.local import LocalEvaluator
from zarathustra.sdk.projects.definition import Artefacts

TRIED_TASKS: Final = 256  # with the owner's completion
PROBED_TASKS: Final = 32  # with other texts
REWARD_RANGE: Final = "REWARD_RANGE"
# How reward functions usually want an answer written.
ANSWER_FORMATS: Final = (
    "{}",
    "<answer>{}</answer>",
    "<think></think><answer>{}</answer>",
    "<think>\n\n</think>\n<answer>\n{}\n</answer>",
    "\\boxed{{{}}}",
    "#### {}",
)
ARGUMENTS: Final = "`reward` gets keywords with lists. A completion is a string, or messages if its prompt is"
EARNS_NOTHING: Final = (
    "`reward` gives nothing for your own answers. If it expects a format, such as tags around the answer, give each "
    "task a whole completion that earns the reward, as in {'prompt': ..., 'answer': '7', 'completion': '<a>7</a>'}"
)
REHEARSAL_KEY: Final = bytes(range(16))
SEND_REHEARSAL: Final = f"""
def _write_message(model, rng, data):
    return __import__("json").dumps({LANGUAGE_TEST}.rehearse(rng, data))
"""


class RewardError(Exception):
    """An exception of the owner's `reward`, with advice. It keeps the traceback, which shows the owner's line."""


@dataclass(frozen=True)
class _Verifier:
    reward: Reward
    codec: TextCodec

    def score(self, row: Row, text: str) -> float:
        return self.score_group(row, [text])[0]

    def score_group(self, row: Row, texts: list[str]) -> list[float]:
        """Return the rewards of finished completions. Raises where TRL would fail, or would leave one out."""
        tokens = [[*self.codec.encode(text), self.codec.settings.stop_tokens[0]] for text in texts]
        try:
            rewards = self.reward.call(row, texts, tokens)
        except Exception as error:  # the owner's code may raise anything
            why = f"{type(error).__name__}: {error}. {_advise(error, texts[0])}"
            raise RewardError(why).with_traceback(error.__traceback__) from error
        for text, reward in zip(texts, rewards, strict=True):
            if isnan(reward):
                raise Invalid(
                    Reason.BAD_SCORE,
                    f"`reward` returned None or NaN for {text[:40]!r}. TRL leaves such a completion out, but a test "
                    "must count each one: return 0 for a wrong completion, and let `tasks` skip what you cannot score",
                )
        return rewards


def read_reward_range(names: Mapping[str, Any], best: float | None) -> tuple[float, float]:
    """Return the file's REWARD_RANGE, or else 0 to 1, or to a higher `best`. Raises Invalid for a malformed reward."""
    _validate_functions(names)
    match names.get(REWARD_RANGE, (0, max(1, best or 1))):
        case (Real() as first, Real() as second) if isfinite(first) and float(first) < float(second) < float("inf"):
            return float(first), float(second)
    raise Invalid(Reason.BAD_EVALUATOR, f"{REWARD_RANGE} must be the lowest and the highest reward, such as (-1, 2.5)")


def _validate_functions(names: Mapping[str, Any]) -> None:
    if (reward := find_reward(names, (0, 1))) is None:
        for name, value in names.items():
            if inspect.isfunction(value) and "completions" in inspect.signature(value).parameters:
                why = f"{name} takes `completions`, but operators call only `reward`, or a list named `reward_funcs`"
                raise Invalid(Reason.BAD_EVALUATOR, f"{why}: rename it, or remove it to test exact answers")
        return
    if not reward.functions or any(inspect.iscoroutinefunction(one) or not callable(one) for one in reward.functions):
        raise Invalid(Reason.BAD_EVALUATOR, "a reward must be a plain function, and neither `async` nor a model")
    if len(reward.weights) != len(reward.functions):
        raise Invalid(Reason.BAD_EVALUATOR, "`reward_weights` must have one number for each of the `reward_funcs`")


def fit_answer_format(test: LanguageTest, reward: Reward, rows: Sequence[Row], codec: TextCodec) -> LanguageTest:
    """Return the test with the format in which its reward wants an answer."""
    verifier = _Verifier(reward, codec)

    def rate(candidate: LanguageTest) -> tuple[bool, bool]:
        """Return whether the format earns the whole reward, and whether it earns any."""
        with suppress(Exception):  # `check_reward` explains it
            rewards = [verifier.score(row, candidate.write_completion(row) or "") for row in rows[:PROBED_TASKS]]
            return min(rewards) >= reward.high, max(rewards) > reward.low
        return False, False

    fitted = max((replace(test, answer_format=answer_format) for answer_format in ANSWER_FORMATS), key=rate)
    lengths = [len(codec.encode(fitted.write_completion(row) or "")) for row in rows]
    if fitted.answer_format != test.answer_format and min(lengths) > test.max_new_tokens:
        why = f"`reward` wants {fitted.answer_format.format('…')!r}, and no answer in that format is short enough"
        raise Invalid(Reason.BAD_ARGUMENT, f"{why}: pass max_new_tokens={max(lengths)}")
    return fitted


def check_reward(test: LanguageTest, reward: Reward, rows: Sequence[Row], codec: TextCodec) -> list[Finding]:
    """Report a reward that executes a text, which is no proof. Raises Invalid unless it scores as in TRL."""
    verifier = _Verifier(reward, codec)
    completions = [(row, test.write_completion(row)) for row in rows[:TRIED_TASKS]]
    rewards = [verifier.score(row, completion) for row, completion in completions if completion is not None]
    if rewards and max(rewards) <= reward.low:
        raise Invalid(Reason.BAD_EVALUATOR, EARNS_NOTHING)
    groups = [(row, _list_probes(completion or "The answer is 7.")) for row, completion in completions[:PROBED_TASKS]]
    calls = [partial(verifier.score, row, text) for row, texts in groups for text in texts]
    findings = list(dict.fromkeys(finding for call in calls for finding in check_execution(call)))
    if any(finding.rule is Rule.EXECUTES_COMPLETION for finding in findings):
        return findings
    rewards += [value for row, texts in groups for value in _score_as_in_trl(verifier, row, texts)]
    outside = [value for value in rewards if not reward.low <= value <= reward.high]
    if outside and REWARD_RANGE not in test.names:
        why = f"`reward` returned {outside[0]:g}, which is not from {reward.low:g} to {reward.high:g}"
        raise Invalid(Reason.BAD_SCORE, f"{why}: declare its range in your file, as in {REWARD_RANGE} = (-1, 2.5)")
    return findings


def check_in_sandbox(file: OwnFile, artefacts: Artefacts) -> Iterator[Finding]:
    """Check that the published test gives right, empty and endless answers the same values as the owner's file does.

    The baseline alone cannot show that, because it may never write an answer that earns anything.
    """
    data = read_arrays(file.data)
    expected = file.run_seeded(REHEARSAL_KEY, lambda names, rng: names[LANGUAGE_TEST].rehearse(rng, data))
    try:
        found = _rehearse(artefacts, is_trusted=False)
    except Retry as error:
        if error.reason is not Reason.SANDBOX_UNAVAILABLE:
            raise explain_failure(error, has_packages=True) from error
        found = _rehearse(artefacts, is_trusted=True)  # this still hides the modules that operators lack
    if len(found) != len(expected) or not np.allclose(found, expected, equal_nan=True):
        yield Finding(
            Rule.OPERATORS_DISAGREE,
            f"Your test gives your own answers and some wrong ones a mean of {np.mean(expected):.4g} here, but "
            f"{np.mean(found):.4g} in the operators' sandbox, which has no files, signals, threads or network.",
            "Look for an exception that your reward catches, and for a loop over a set.",
        )


def _rehearse(artefacts: Artefacts, *, is_trusted: bool) -> list[float]:
    architecture = artefacts.spec.fixed_architecture
    with closing(LocalEvaluator(architecture, artefacts.evaluator, artefacts.data, is_trusted=is_trusted)) as evaluator:
        try:
            return list(json.loads(evaluator.fetch_message(SEND_REHEARSAL, lambda *_: [], REHEARSAL_KEY)))
        except Invalid as error:
            raise explain_failure(error, has_packages=True) from error


def _advise(error: Exception, text: str) -> str:
    if isinstance(error, AttributeError) and error.obj is None:
        return f"`reward` failed on {text[:40]!r}. Return 0 if a search finds nothing, and do not read `trainer_state`"
    advice = f"`reward` failed on {text[:40]!r}, which would stop TRL too. Return 0 for a text that it cannot parse"
    return f"{advice}. {ARGUMENTS}" if isinstance(error, TypeError) else advice


def _score_as_in_trl(verifier: _Verifier, row: Row, texts: list[str]) -> list[float]:
    """Return a group's rewards. Raises Invalid if TRL's one call gives others than the operators' call for each."""

    def agree(first: list[float], second: list[float]) -> bool:
        return all(isclose(a, b, abs_tol=1e-6) for a, b in zip(first, second, strict=True))

    alone = [verifier.score(row, text) for text in texts]
    together = verifier.score_group(row, texts)
    if not agree(alone, together) and agree(together, verifier.score_group(row, texts)):  # else it is random
        why = "`reward` gives a completion another value in a batch than alone, as operators score it"
        raise Invalid(Reason.BAD_EVALUATOR, f"{why}: do not rank or normalize the completions")
    return alone


def _list_probes(completion: str) -> list[str]:
    """Return a completion, and wrong texts. Some keep its layout, because a verifier may first extract a part of it."""
    number, name = MARKERS
    other_numbers = re.sub(r"\d+", number, completion)
    other_words = re.sub(r"(?<![<\\/\w])[^\W\d]\w*", name, completion)
    return [completion, "", number, name, other_numbers, other_words]
