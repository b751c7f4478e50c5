"""Shows the callers of the Python API what the command line shows its users: progress, warnings and advice."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial, wraps
from typing import ParamSpec, Protocol, TypeVar

from zarathustra.core.errors import ZarathustraError
from zarathustra.core.formatting.python_advice import to_python
from zarathustra.telemetry.status_line import reporting_progress
from zarathustra.telemetry.user_warnings import reword_warnings, warn_user


class HasWarnings(Protocol):
    @property
    def warnings(self) -> Sequence[str]: ...


P = ParamSpec("P")
R = TypeVar("R", bound=HasWarnings)


def reporting(step: str) -> Callable[[Callable[P, R]], Callable[P, R]]:
    """Decorate a call so that it shows its progress, starting with `step`, and logs the warnings of its result."""

    def decorate(call: Callable[P, R]) -> Callable[P, R]:
        @wraps(call)
        def report(*args: P.args, **kwargs: P.kwargs) -> R:
            with reporting_progress(step):
                result = call(*args, **kwargs)
            for warning in result.warnings:
                warn_user(f"Warning: {warning}")
            return result

        return report

    return decorate


@contextmanager
def advising_python(*, in_competition: bool = False) -> Iterator[None]:
    """Reword the warnings and the error of a block or a function with `to_python`."""
    reword = partial(to_python, in_competition=in_competition)
    try:
        with reword_warnings(reword):
            yield
    except ZarathustraError as error:
        error.message = reword(error.message)
        error.args = (error.message,)
        if notes := getattr(error, "__notes__", None):
            error.__notes__ = [reword(note) for note in notes]
        raise
