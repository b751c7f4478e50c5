"""Reads competitions on a hidden test set."""

import asyncio
from typing import Final

from zarathustra.core.errors import Invalid, ZarathustraError
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ProjectId
from zarathustra.formats.evaluators.holdout import find_test_set_cid, find_test_set_limit
from zarathustra.formats.measures import Measure
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.projects.download import fetch_spec
from zarathustra.sdk.projects.listing import METADATA_SECONDS

UNKNOWN_MEASURE: Final = Measure(kind="", metric="", words="", best=None, samples=0)


async def is_in_competition(reader: Reader, project_id: ProjectId) -> bool:
    """Return whether a project is a competition on a hidden test set, rather than a continuous project."""
    return (await reader.holdout.fetch_competition(project_id)).deadline != 0


async def fetch_measure(reader: Reader, project_id: ProjectId) -> Measure:
    """Return a project's metric for displaying scores, or UNKNOWN_MEASURE if its files cannot be fetched quickly."""
    try:
        async with asyncio.timeout(METADATA_SECONDS):
            return (await fetch_spec(reader, project_id)).measure
    except (ZarathustraError, TimeoutError):
        return UNKNOWN_MEASURE


async def fetch_test_set(reader: Reader, project_id: ProjectId) -> bytes:
    """Download a competition's test set.

    Raises Invalid(WRONG_PHASE) if the owner has not published it yet, and Retry(UNAVAILABLE) if no IPFS node serves it.
    """
    competition = await reader.holdout.fetch_competition(project_id)
    if not competition.is_released:
        raise Invalid(Reason.WRONG_PHASE, "the project has no released test set", project_id=project_id)
    evaluator = (await fetch_spec(reader, project_id, "evaluator")).get_file("evaluator")
    cid = find_test_set_cid(evaluator, competition.data)
    return await reader.artefacts.fetch(cid, max_bytes=find_test_set_limit(evaluator))
