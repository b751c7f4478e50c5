"""Selects a project's present or earlier champion, and notices if the present one has collapsed."""

import asyncio
from dataclasses import dataclass
from numbers import Integral
from typing import Final

from zarathustra.chain.events.search import EventSearch
from zarathustra.chain.market import BASELINE_INDEX
from zarathustra.core.errors import Invalid, Retry, ZarathustraError
from zarathustra.core.events import RewardReturned, SubmissionSettled
from zarathustra.core.outcomes import SCORED, Outcome
from zarathustra.core.project import KEY_BLOCKS
from zarathustra.core.reasons import Reason
from zarathustra.core.types import BlockNumber, ProjectId, SubmissionIndex
from zarathustra.formats.collapse import Champion, Verdict, find_collapse, list_champions
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.projects.download import fetch_spec
from zarathustra.sdk.projects.scoring import is_in_competition
from zarathustra.telemetry.user_warnings import warn_user

REVIEW_SECONDS: Final = 10.0  # an interrupted scan of the logs continues in the next call


@dataclass(frozen=True)
class ChampionReview:
    """A project's earlier champions, and any warning about the present one. After a collapse, use `fallback`."""

    earlier: tuple[Champion, ...] = ()
    finding: str = ""  # the collapse, or why the verdicts could not be checked
    fallback: int | None = None

    @property
    def has_collapsed(self) -> bool:
        return self.fallback is not None

    @property
    def warning(self) -> str:
        if not self.has_collapsed:
            return self.finding
        return (
            f"{self.finding} To use it, pass --champion {self.fallback} to `project pull` or `export`, or "
            f"champion={self.fallback} in Python."
        )


async def select_champion_to_use(
    reader: Reader, project_id: ProjectId, champion: int | None
) -> tuple[SubmissionIndex, ChampionReview]:
    """Return the model that a user wants to run, as `select_champion` does, but a collapsed one only by its number."""
    index, review = await _find_champion(reader, project_id, champion)
    if champion is None and review.has_collapsed:
        why = f"{review.warning} To use the present champion anyway, pass its number, {index}"
        raise Invalid(Reason.BAD_ARGUMENT, why).with_own_remedy()
    if review.warning:
        warn_user(review.warning)
    return index, review


async def select_champion(
    reader: Reader, project_id: ProjectId, champion: int | None
) -> tuple[SubmissionIndex, ChampionReview]:
    """Return the submission that a user asked for. The default is the present champion, which alone is reviewed.

    Raises Invalid if that submission was never the champion.
    """
    index, review = await _find_champion(reader, project_id, champion)
    if review.warning:
        warn_user(review.warning)
    return index, review


async def _find_champion(
    reader: Reader, project_id: ProjectId, champion: int | None
) -> tuple[SubmissionIndex, ChampionReview]:
    project = await reader.market.fetch_stored_project(project_id)
    if champion is not None and (isinstance(champion, bool) or not isinstance(champion, Integral)):
        raise Invalid(Reason.BAD_ARGUMENT, f"`champion` must be the number of a submission, not {champion!r}")
    if champion is None or champion == project.champion_index:
        return project.champion_index, await review_champions(reader, project_id)
    index = SubmissionIndex(int(champion))
    if index == BASELINE_INDEX:
        return index, ChampionReview()
    exists = 0 < index < project.submission_count
    if exists and (await reader.market.fetch_stored_submission(project_id, index)).outcome is Outcome.IMPROVED:
        return index, ChampionReview()
    choices = ", ".join(["0 (the baseline)", *map(str, await reader.market.fetch_winners(project_id))])
    why = f"submission {index} was never the champion of project {project_id}: choose from {choices}"
    raise Invalid(Reason.NOT_FOUND, why).with_own_remedy()


async def review_champions(reader: Reader, project_id: ProjectId) -> ChampionReview:
    """Read a continuous project's verdicts. A failure is only a warning, so that a saved champion still loads."""
    try:
        async with asyncio.timeout(REVIEW_SECONDS):
            return await _fetch_review(reader, project_id)
    except (ZarathustraError, TimeoutError) as error:
        cause = error.message if isinstance(error, ZarathustraError) else "the network took too long"
        return ChampionReview(finding=f"The champion's later tests were not checked: {cause}.")


async def _fetch_review(reader: Reader, project_id: ProjectId) -> ChampionReview:
    project = await reader.market.fetch_stored_project(project_id)
    if project.champion_index == BASELINE_INDEX or await is_in_competition(reader, project_id):
        return ChampionReview()
    last = project.head_since  # no verdict is later, but a ruling on a dispute can be
    if project.dispute_blocks:
        resolve_blocks = (await reader.market.fetch_limits(project_id)).resolve_blocks
        last = BlockNumber(last + project.dispute_blocks + resolve_blocks)
    if reader.deployment.get_release(project_id).seals_models:
        last = BlockNumber(last + 2 * KEY_BLOCKS)  # a key can come late, and so can the undoing of a win without one
    facts = await EventSearch(reader.rpc, reader.deployment).find_verdicts(project_id, project.created_at, last)
    overturned = {fact.index for fact in facts if isinstance(fact, RewardReturned)}
    champions = list_champions(
        Verdict(
            fact.index,
            fact.champion_score,
            fact.challenger_score,
            has_won=fact.outcome is Outcome.IMPROVED,
            is_overturned=fact.index in overturned,
        )
        for fact in facts
        if isinstance(fact, SubmissionSettled) and fact.outcome in SCORED
    )
    if not champions or champions[0].index != BASELINE_INDEX:
        raise Retry(Reason.RPC_ERROR, "the node lacks the project's logs")
    earlier = tuple(champion for champion in champions if champion.index < project.champion_index)
    has_changing_data = await reader.market.find_gate(project_id) is not None
    if has_changing_data or champions[-1].index != project.champion_index:
        return ChampionReview(earlier)
    measure = (await fetch_spec(reader, project_id)).measure
    if (collapse := find_collapse(champions, measure)) is None:
        return ChampionReview(earlier)
    return ChampionReview(earlier, collapse.describe(measure), collapse.fallback.index)
