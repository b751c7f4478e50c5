"""Shows the callers of the Python API what the command line shows its users: progress and warnings."""

from collections.abc import Callable, Sequence
from functools import wraps
from inspect import signature
from pathlib import Path
from typing import ParamSpec, Protocol, TypeVar

from zarathustra.core.findings import Finding
from zarathustra.sdk.projects.finding_log import show_findings
from zarathustra.telemetry.status_line import reporting_progress


class HasFindings(Protocol):
    @property
    def findings(self) -> Sequence[Finding]: ...


P = ParamSpec("P")
R = TypeVar("R", bound=HasFindings)


def reporting(step: str, *, creates_folder: bool = True) -> Callable[[Callable[P, R]], Callable[P, R]]:
    """Decorate a call on a `folder`, so that it shows its progress from `step` on, and logs its result's findings."""

    def decorate(call: Callable[P, R]) -> Callable[P, R]:
        @wraps(call)
        def report(*args: P.args, **kwargs: P.kwargs) -> R:
            with reporting_progress(step):
                result = call(*args, **kwargs)
            folder = signature(call).bind(*args, **kwargs).arguments["folder"]
            show_findings(Path(folder), result.findings, is_new=creates_folder)
            return result

        return report

    return decorate
