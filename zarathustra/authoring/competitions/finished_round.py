"""Downloads a finished competition, from which the next round is built."""

import json
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any

from zarathustra.core.competition import Phase
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ProjectId
from zarathustra.sdk.competitions.leaderboard_rows import append_leaderboard_rows
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.projects.definition import Artefacts
from zarathustra.sdk.projects.download import fetch_artefacts
from zarathustra.sdk.projects.scoring import fetch_test_set


@dataclass(frozen=True)
class FinishedRound:
    """The files and test set of a finished competition, from which a follow-up competition is built.

    `artefacts.parameters` holds the winning model, or the baseline model if nobody won. `test_set` is empty if it was
    never released, as when nobody entered.
    """

    artefacts: Artefacts
    test_set: bytes
    has_winner: bool

    @property
    def evaluator(self) -> Mapping[str, Any]:
        return dict(json.loads(self.artefacts.evaluator))


async def fetch_finished_round(reader: Reader, project_id: ProjectId) -> FinishedRound:
    """Download a competition. Raises Invalid(WRONG_PHASE) unless it is over."""
    competition = await reader.holdout.fetch_competition(project_id)
    if competition.phase is Phase.NONE:
        raise Invalid(Reason.WRONG_PHASE, f"project {project_id} is not a competition on a hidden test set")
    if not competition.phase.is_over:
        raise Invalid(Reason.WRONG_PHASE, f"competition {project_id} is not over yet, so its winner is not known")
    artefacts = await fetch_artefacts(reader, project_id)
    if not competition.is_released:
        return FinishedRound(artefacts, b"", has_winner=False)
    test_set = await fetch_test_set(reader, project_id)
    artefacts = replace(artefacts, data=await append_leaderboard_rows(reader, project_id, artefacts.data))
    return FinishedRound(artefacts, test_set, competition.phase is Phase.WON)
