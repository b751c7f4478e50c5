"""The metrics in which messages give the scores of continuous projects."""

import asyncio
from collections.abc import Callable
from typing import Final

from zarathustra.core.errors import Invalid, Retry
from zarathustra.formats.limits import MAX_EVALUATOR_BYTES
from zarathustra.formats.measures import Measure, describe_evaluator
from zarathustra.store.port import ArtefactReader

TIMEOUT_S: Final = 3.0
RETRY_MS: Final = 600_000  # an owner can name a file that nobody serves, which must not delay every message


class ProjectMetrics:
    """A cache of metrics, by the CID of the evaluator. Each entry cost a transaction."""

    def __init__(self, artefacts: ArtefactReader | None, now_ms: Callable[[], int]) -> None:
        self._artefacts = artefacts
        self._now_ms = now_ms
        self._known: dict[str, Measure] = {}
        self._retry_at: dict[str, int] = {}

    def get(self, cid: str) -> Measure | None:
        """Return None if the evaluator has not been read, or if other files define the metric's unit."""
        measure = self._known.get(cid)
        return measure if measure and not measure.unit_power else None

    async def learn(self, cid: str) -> None:
        """Read an evaluator, unless it is known or was tried a moment ago."""
        if self._artefacts is None or not cid or cid in self._known or self._now_ms() < self._retry_at.get(cid, 0):
            return
        try:
            async with asyncio.timeout(TIMEOUT_S):
                self._known[cid] = describe_evaluator(await self._artefacts.fetch(cid, max_bytes=MAX_EVALUATOR_BYTES))
        except Invalid, Retry, TimeoutError:
            self._retry_at[cid] = self._now_ms() + RETRY_MS
