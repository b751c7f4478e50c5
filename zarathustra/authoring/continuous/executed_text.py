"""Watches whether the owner's reward function runs a model's text as code, by which a model could score itself."""

import sys
from collections.abc import Callable
from contextlib import suppress
from contextvars import ContextVar
from dataclasses import dataclass, field
from functools import cache
from typing import Any, Final

from zarathustra.core.findings import Finding, Rule

# Both are valid expressions, and unlikely to be in any task.
MARKERS: Final = ("86421357", "zqxvkjw")
RUNS_PROGRAM: Final = frozenset({"subprocess.Popen", "os.system", "os.exec", "os.posix_spawn"})
EXECUTES_TEXT: Final = Finding(
    Rule.EXECUTES_COMPLETION,
    "`reward` executes the model's text, for example with `eval`, so a model could write its own score.",
    "Parse the text instead, as `float` and `json.loads` do.",
)
SYMPY_PARSES_TEXT: Final = Finding(
    Rule.SYMPY_PARSES_COMPLETION,
    "`reward` passes the model's text to SymPy's parser, as Math-Verify does. That parser uses `eval`, so a model "
    "could write its own score if arbitrary text gets there.",
    "Make sure that only numbers and operators reach it.",
)


@dataclass
class _Watch:
    findings: list[Finding] = field(default_factory=list)
    has_compiled_marker: bool = False  # in the latest compilation


_watch: ContextVar[_Watch | None] = ContextVar("watch", default=None)


def check_execution(score: Callable[[], object]) -> list[Finding]:
    """Call a function that scores a text with one of the MARKERS, and report whether it runs that text as code."""
    _install_audit_hook()
    token = _watch.set(watch := _Watch())
    try:
        with suppress(Exception):  # the caller's other checks report it
            score()
    finally:
        _watch.reset(token)
    return list(dict.fromkeys(watch.findings))


@cache
def _install_audit_hook() -> None:
    """Install the hook once, because Python cannot remove it. It does nothing outside `check_execution`."""
    sys.addaudithook(_audit)


def _audit(event: str, arguments: tuple[Any, ...]) -> None:
    if (watch := _watch.get()) is None:
        return
    if event == "compile" and isinstance(arguments[0], str | bytes):  # a syntax tree comes from an earlier event
        watch.has_compiled_marker = _is_marked(arguments[0])
    elif event == "exec" and watch.has_compiled_marker:
        watch.has_compiled_marker = False
        caller = str(sys._getframe(1).f_globals.get("__name__"))
        watch.findings.append(SYMPY_PARSES_TEXT if caller.partition(".")[0] == "sympy" else EXECUTES_TEXT)
    elif event in RUNS_PROGRAM and _is_marked(arguments):
        watch.findings.append(EXECUTES_TEXT)


def _is_marked(value: object) -> bool:
    return any(marker in repr(value) for marker in MARKERS)
