"""Tries the owner's reward function on the reference answers, and on texts that show whether it executes them."""

import inspect
import re
import sys
from collections.abc import Mapping, Sequence
from contextlib import suppress
from contextvars import ContextVar
from functools import cache
from typing import Any, Final

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.sdk.text.runtime import _Task, _TextTest

TRIED_TASKS: Final = 32
# Both are valid expressions, and unlikely to be in any task.
MARKERS: Final = ("86421357", "zqxvkjw")
RUNS_PROGRAM: Final = frozenset({"subprocess.Popen", "os.system", "os.exec", "os.posix_spawn"})
EXECUTES_TEXT: Final = (
    "`reward` executes the model's text, for example with `eval` or SymPy's `parse_expr`, so a model could write "
    "its own score. Parse the text instead, as `float` and `json.loads` do"
)
ARGUMENTS: Final = "`reward` gets keywords with lists, and each completion is a string, not a chat's messages"
_events: ContextVar[list[str] | None] = ContextVar("events", default=None)


def find_reward(names: Mapping[str, Any]) -> Any:
    """Return the file's function `reward`, or None. Raises Invalid if a function of another name looks like it."""
    if "reward" in names:
        return names["reward"]
    for name, value in names.items():
        if inspect.isfunction(value) and "completions" in inspect.signature(value).parameters:
            why = f"{name} takes `completions`, but operators call only a function named reward"
            raise Invalid(Reason.BAD_EVALUATOR, f"{why}: rename it, or remove it to test exact answers")
    return None


def validate_reward(test: _TextTest, tasks: Sequence[_Task]) -> None:
    """Raise Invalid unless the references earn a reward of up to 1, and no text is executed. That is no proof."""
    tasks = tasks[:TRIED_TASKS]
    try:
        rewards = [float(test.call_reward(task.row, task.row["answer"], task.answer) or 0) for task in tasks]
    except TypeError as error:
        raise TypeError(f"{error}. {ARGUMENTS}").with_traceback(error.__traceback__) from error
    if not any(reward > 0 for reward in rewards):
        raise Invalid(Reason.BAD_EVALUATOR, "`reward` gives nothing for your own answers, so no model could earn more")
    for task in tasks:
        for text in _list_probes(task.row["answer"]):
            reward, is_executed = _watch(test, task, text)
            if is_executed:
                raise Invalid(Reason.BAD_EVALUATOR, EXECUTES_TEXT)
            rewards.append(reward)
    if outside := [reward for reward in rewards if reward < 0 or reward > 1]:
        raise Invalid(Reason.BAD_SCORE, f"`reward` returned {outside[0]:g}: scale its values to lie between 0 and 1")


def _list_probes(answer: str) -> list[str]:
    """Return marked texts. Most keep the answer's layout, because a verifier may first extract a part of it."""
    number, name = MARKERS
    return [number, name, re.sub(r"\d+", number, answer), re.sub(r"(?<![<\\/\w])[^\W\d]\w*", name, answer)]


def _watch(test: _TextTest, task: _Task, text: str) -> tuple[float, bool]:
    """Return a text's reward, and whether the function ran code that it had compiled from the text."""
    _install_audit_hook()
    events, reward = list[str](), 0.0
    token = _events.set(events)
    try:
        with suppress(Exception):  # operators score such a text 0
            reward = float(test.call_reward(task.row, text, task.answer) or 0)
    finally:
        _events.reset(token)
    return reward, "executed" in events


@cache
def _install_audit_hook() -> None:
    """Install the hook once, because Python cannot remove it. It does nothing outside `_watch`."""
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
