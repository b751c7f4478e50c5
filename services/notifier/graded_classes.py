"""Finds the classes that their hosts grade. Those need no release of the test set, which only their metadata says."""

import asyncio
from collections.abc import Callable
from typing import Final

from services.notifier.competitions import Competitions
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.events import ProjectCreated
from zarathustra.core.types import ProjectId
from zarathustra.formats.metadata import MAX_BYTES, parse_metadata
from zarathustra.store.port import ArtefactReader

TIMEOUT_S: Final = 3.0
RETRY_MS: Final = 600_000  # a host can name a file that nobody serves, which must not delay every message


class GradedClasses:
    """A cache of the rule `hostGrades`, by the CID of a class's first metadata. Each entry cost a transaction.

    A class whose metadata cannot be read counts as needing a release, because a missed reminder could lose its grades.
    """

    def __init__(self, competitions: Competitions, artefacts: ArtefactReader | None, now_ms: Callable[[], int]) -> None:
        self._competitions = competitions
        self._artefacts = artefacts
        self._now_ms = now_ms
        self._rules: dict[str, bool] = {}
        self._retry_at: dict[str, int] = {}

    def has(self, project_id: ProjectId | None) -> bool:
        return self._rules.get(self._find_cid(project_id), False)

    async def learn(self, project_id: ProjectId) -> None:
        """Read a class's rule, unless it is known or was tried a moment ago."""
        cid = self._find_cid(project_id)
        if self._artefacts is None or not cid or cid in self._rules or self._now_ms() < self._retry_at.get(cid, 0):
            return
        try:
            async with asyncio.timeout(TIMEOUT_S):
                self._rules[cid] = parse_metadata(await self._artefacts.fetch(cid, max_bytes=MAX_BYTES)).host_grades
        except Invalid, Retry, TimeoutError:
            self._retry_at[cid] = self._now_ms() + RETRY_MS

    def _find_cid(self, project_id: ProjectId | None) -> str:
        """Return an empty string for a project with a prize, whose creation is not stored."""
        created = self._competitions.list_facts(project_id, ProjectCreated)
        return created[0].params.metadata_cid if created else ""
