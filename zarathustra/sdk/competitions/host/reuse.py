"""Refuses a test set that another competition uses, because that one's release would publish its labels."""

import asyncio
from typing import Final

from zarathustra.core.competition import Competition
from zarathustra.core.findings import Refusal, Rule
from zarathustra.formats.tensor_file import have_same_tensors
from zarathustra.sdk.competitions.host.hosting import find_test_set_copy
from zarathustra.sdk.competitions.test_set_copies import compute_seal
from zarathustra.sdk.network.client import Reader

PAGE: Final = 8  # competitions that are read at once


async def validate_unused(reader: Reader, test_set: bytes) -> None:
    """Raise Invalid(BAD_ARGUMENT) if a competition on this network has released a test set, or still may.

    A repeated `project init` hides the same rows under a new seal. Only the machine that published them can see that.
    """
    if not test_set:
        return
    seal, projects = compute_seal(test_set), await reader.market.fetch_project_ids()
    for start in range(0, len(projects), PAGE):
        page = projects[start : start + PAGE]
        competitions = await asyncio.gather(*map(reader.holdout.fetch_competition, page))
        for project_id, one in zip(page, competitions, strict=True):
            if _has_spent(one) and (one.seal == seal or _has_same_rows(one, test_set)):
                raise Refusal.of(Rule.SPENT_TEST_SET, _explain(project_id, one), project_id=project_id)


def _is_public(competition: Competition) -> bool:
    return competition.has_data or competition.details.checks > 0


def _has_spent(competition: Competition) -> bool:
    return _is_public(competition) or (competition.deadline > 0 and not competition.phase.is_over)


def _has_same_rows(competition: Competition, test_set: bytes) -> bool:
    copy = find_test_set_copy(competition.seal)
    return copy is not None and have_same_tensors(copy, test_set)


def _explain(project_id: int, competition: Competition) -> str:
    if _is_public(competition):
        return f"project {project_id} has released this test set, so its labels are public: hide new rows"
    return (
        f"project {project_id} already uses this test set, and its release would publish the labels: hide new rows, "
        f"or first call it off with `zarathustra project close {project_id}` (`project.close()` in Python)"
    )
