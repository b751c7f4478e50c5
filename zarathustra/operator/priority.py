"""Evaluation priorities: the priority of the current asyncio task, and the list of deprioritized projects.

The priority is a context variable, so it passes through any code that wraps an assessment.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Final

from zarathustra.core.bounded_dict import BoundedDict
from zarathustra.core.types import ProjectId
from zarathustra.telemetry.metrics import Metrics
from zarathustra.wire.evaluator import Priority

MAX_DEPRIORITIZED: Final = 10_000  # an attacker pays gas for each project; past this, the oldest are forgotten

_PRIORITY = ContextVar("priority", default=Priority.VOTE)


def get_priority() -> Priority:
    return _PRIORITY.get()


@contextmanager
def use_priority(priority: Priority) -> Iterator[None]:
    """Give this priority to the evaluations within the block, and to asyncio tasks that are created in it."""
    token = _PRIORITY.set(priority)
    try:
        yield
    finally:
        _PRIORITY.reset(token)


class Deprioritized:
    """The set of projects that are evaluated last, because operators could not agree on their results.

    Operators earn no fee for an evaluation without agreement. These projects are not blocked entirely, because a single
    lying or silent operator can get an honest project into this set.
    """

    def __init__(self, metrics: Metrics) -> None:
        self._projects = BoundedDict[ProjectId, None](MAX_DEPRIORITIZED)
        gauge = metrics.gauge("deprioritized_projects", "Projects that are evaluated after all others")
        gauge.set_function(lambda: len(self._projects))

    def __contains__(self, project_id: ProjectId) -> bool:
        return project_id in self._projects

    def add(self, project_id: ProjectId) -> None:
        self._projects[project_id] = None

    def discard(self, project_id: ProjectId) -> None:
        self._projects.pop(project_id, None)

    def choose_priority(self, project_id: ProjectId, usual: Priority) -> Priority:
        return Priority.LOW if project_id in self else usual
