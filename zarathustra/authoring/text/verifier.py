"""Tries the owner's reward function on the reference answers, and on texts that show whether it executes them."""

import inspect
import re
import sys
from collections.abc import Mapping, Sequence
from contextlib import suppress
from contextvars import ContextVar
from functools import cache
from math import isclose, isnan
from typing import Any, Final, NamedTuple

from zarathustra.authoring.text.runtime import _TRAINER_KEYWORDS, _TextTest, _Tokenizer
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason

Row = dict[str, Any]

TRIED_TASKS: Final = 256  # with the owner's completion
PROBED_TASKS: Final = 32  # with other texts
# How reward functions usually want an answer written.
ANSWER_FORMATS: Final = (
    "{}",
    "<answer>{}</answer>",
    "<think></think><answer>{}</answer>",
    "<think>\n\n</think>\n<answer>\n{}\n</answer>",
    "\\boxed{{{}}}",
    "#### {}",
)
# Both are valid expressions, and unlikely to be in any task.
MARKERS: Final = ("86421357", "zqxvkjw")
RUNS_PROGRAM: Final = frozenset({"subprocess.Popen", "os.system", "os.exec", "os.posix_spawn"})
EXECUTES_TEXT: Final = (
    "`reward` executes the model's text, for example with `eval` or SymPy's `parse_expr`, so a model could write "
    "its own score. Parse the text instead, as `float` and `json.loads` do"
)
ARGUMENTS: Final = "`reward` gets keywords with lists, and each completion is a string, not a chat's messages"
EARNS_NOTHING: Final = (
    "`reward` gives nothing for your own answers. If it expects a format, such as tags around the answer, give each "
    "task a whole completion that earns the reward, as in {'prompt': ..., 'answer': '7', 'completion': '<a>7</a>'}"
)
_events: ContextVar[list[str] | None] = ContextVar("events", default=None)


def find_reward(names: Mapping[str, Any]) -> Any:
    """Return the file's function `reward`, or None. Raises Invalid if a function of another name looks like it."""
    if "reward" in names:
        if inspect.iscoroutinefunction(names["reward"]) or not callable(names["reward"]):
            raise Invalid(Reason.BAD_EVALUATOR, "`reward` must be one plain function, without `async`")
        return names["reward"]
    for name, value in names.items():
        if inspect.isfunction(value) and "completions" in inspect.signature(value).parameters:
            why = f"{name} takes `completions`, but operators call only a function named reward"
            raise Invalid(Reason.BAD_EVALUATOR, f"{why}: rename it, or remove it to test exact answers")
    return None


def fit_reward(test: _TextTest, rows: Sequence[Row], tokenizer: _Tokenizer) -> _TextTest:
    """Return the test with the keywords that `reward` takes, and the format in which it wants an answer."""
    reward: Any = test.reward
    parameters = inspect.signature(reward).parameters
    takes_all = any(parameter.kind is parameter.VAR_KEYWORD for parameter in parameters.values())
    test = test._replace(trainer_keywords=tuple(name for name in _TRAINER_KEYWORDS if takes_all or name in parameters))

    def rate(candidate: _TextTest) -> tuple[bool, bool]:
        """Return whether the format earns the whole reward, and whether it earns any."""
        with suppress(Exception):  # `validate_reward` explains it
            verifier = _Verifier(candidate, tokenizer)
            rewards = [verifier.score(row, candidate.write_completion(row)) for row in rows[:PROBED_TASKS]]
            return min(rewards) >= 1, max(rewards) > 0
        return False, False

    fitted = max((test._replace(answer_format=answer_format) for answer_format in ANSWER_FORMATS), key=rate)
    lengths = [len(tokenizer.encode(fitted.write_completion(row))) for row in rows]
    if fitted != test and min(lengths) > test.max_new_tokens:
        why = f"`reward` wants {fitted.answer_format.format('…')!r}, and no answer in that format is short enough"
        raise Invalid(Reason.BAD_ARGUMENT, f"{why}: pass max_new_tokens={max(lengths)}")
    return fitted


def validate_reward(test: _TextTest, rows: Sequence[Row], tokenizer: _Tokenizer) -> None:
    """Raise Invalid unless `reward` scores as in TRL, from 0 to 1, and executes no text. That is no proof."""
    verifier, rows = _Verifier(test, tokenizer), list(rows[:TRIED_TASKS])
    rewards = [verifier.score(row, test.write_completion(row)) for row in rows]
    if not any(reward > 0 for reward in rewards):
        raise Invalid(Reason.BAD_EVALUATOR, EARNS_NOTHING)
    groups = [(row, _list_probes(test.write_completion(row))) for row in rows[:PROBED_TASKS]]
    if any(_is_executed(verifier, row, text) for row, texts in groups for text in texts):
        raise Invalid(Reason.BAD_EVALUATOR, EXECUTES_TEXT)
    rewards += [reward for row, texts in groups for reward in _score_as_in_trl(verifier, row, texts)]
    if outside := [reward for reward in rewards if reward < 0 or reward > 1]:
        raise Invalid(Reason.BAD_SCORE, f"`reward` returned {outside[0]:g}: scale its values to lie between 0 and 1")


class _Verifier(NamedTuple):
    test: _TextTest
    tokenizer: _Tokenizer

    def score(self, row: Row, text: str) -> float:
        return self.score_group(row, [text])[0]

    def score_group(self, row: Row, texts: list[str]) -> list[float]:
        """Return the rewards of finished completions. Raises where TRL would fail, or would leave one out."""
        tokens = [[*self.tokenizer.encode(text), self.test.stop_tokens[0]] for text in texts]
        try:
            rewards = list(self.test.call_reward(row, texts, tokens))
        except Exception as error:  # the owner's code may raise anything
            why = f"{type(error).__name__}: {error}. {_advise(error, texts[0])}"
            raise RewardError(why).with_traceback(error.__traceback__) from error
        if len(rewards) != len(texts):
            why = f"`reward` returned {len(rewards)} values for {len(texts)} completions: return one for each"
            raise Invalid(Reason.BAD_SCORE, why)
        for text, reward in zip(texts, rewards, strict=True):
            if reward is None or isnan(reward):
                raise Invalid(
                    Reason.BAD_SCORE,
                    f"`reward` returned {reward} for {text[:40]!r}. TRL leaves such a completion out, but a test must "
                    "count each one: return 0 for a wrong completion, and let `tasks` skip what you cannot score",
                )
        return list(map(float, rewards))


class RewardError(Exception):
    """An exception of the owner's `reward`, with advice. It keeps the traceback, which shows the owner's line."""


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
    other_numbers, other_words = (
        re.sub(r"\d+", number, completion),
        re.sub(r"(?<![<\\/\w])[^\W\d]\w*", name, completion),
    )
    return [completion, "", number, name, other_numbers, other_words]


def _is_executed(verifier: _Verifier, row: Row, text: str) -> bool:
    """Return whether `reward` runs code that it has compiled from a text."""
    _install_audit_hook()
    events = list[str]()
    token = _events.set(events)
    try:
        with suppress(Exception):  # a later call reports it
            verifier.score(row, text)
    finally:
        _events.reset(token)
    return "executed" in events


@cache
def _install_audit_hook() -> None:
    """Install the hook once, because Python cannot remove it. It does nothing outside `_is_executed`."""
    sys.addaudithook(_audit)


def _audit(event: str, arguments: tuple[Any, ...]) -> None:
    if (events := _events.get()) is None:
        return
    if event == "compile" and isinstance(arguments[0], str | bytes):  # a syntax tree comes from an earlier event
        events.append("compiled" if _is_marked(arguments[0]) else "compiled other code")
    elif (event == "exec" and events[-1:] == ["compiled"]) or (event in RUNS_PROGRAM and _is_marked(arguments)):
        events.append("executed")


def _is_marked(value: object) -> bool:
    return any(marker in repr(value) for marker in MARKERS)
