"""Shows the callers of the Python API what the command line shows its users: progress and warnings."""

from collections.abc import Callable, Sequence
from functools import wraps
from typing import ParamSpec, Protocol, TypeVar

from zarathustra.telemetry.status_line import reporting_progress
from zarathustra.telemetry.user_warnings import warn_user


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
