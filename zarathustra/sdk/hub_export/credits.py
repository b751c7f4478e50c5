"""Reads from the chain who improved a project's model, and what operators measured."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from zarathustra.chain.market import BASELINE_INDEX
from zarathustra.core.errors import Invalid
from zarathustra.core.outcomes import Outcome
from zarathustra.core.project import Submission
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, ProjectId, SubmissionIndex
from zarathustra.formats.spec import ProjectSpec
from zarathustra.sdk.inference.loading import fetch_description
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.projects.champions import ChampionReview, select_champion_to_use
from zarathustra.sdk.projects.listing import fetch_metadata
from zarathustra.sdk.projects.win_notes import Note, find_names, find_notes


@dataclass(frozen=True)
class Predecessor:
    """An earlier project, with those who had improved its model when its successor was published."""

    project_id: ProjectId
    owner: Address
    contributors: Sequence[Address]


@dataclass(frozen=True)
class Provenance:
    """A champion's verdict and history. `status` says whether a dispute can still overturn it."""

    chain_id: int
    market: Address
    project_id: ProjectId
    owner: Address
    index: SubmissionIndex
    champion: Submission
    status: str
    is_gated: bool
    winners: Mapping[SubmissionIndex, Submission]
    predecessors: Sequence[Predecessor]
    review: ChampionReview = field(default_factory=ChampionReview)
    notes: Sequence[Note] = ()
    names: Mapping[Address, str] = field(default_factory=dict)
    is_sealed: bool = False


async def fetch_provenance(
    reader: Reader, project_id: ProjectId, spec: ProjectSpec, chosen: int | None = None
) -> Provenance:
    """Return a champion's provenance. Raises Invalid(WRONG_PHASE) if it has no verified score."""
    index, review = await select_champion_to_use(reader, project_id, chosen)
    project = await reader.market.fetch_stored_project(project_id)
    winners = await reader.market.fetch_winners(project_id)
    champion = await reader.market.fetch_submission(project_id, index)
    if index != BASELINE_INDEX and index not in winners:
        raise Invalid(Reason.WRONG_PHASE, "the champion's win was overturned or undone, so it has no verified score")
    if index == BASELINE_INDEX and spec.is_competition:
        raise Invalid(Reason.WRONG_PHASE, "this competition has no winner, and its baseline has no verified score")
    if champion.outcome not in (Outcome.IMPROVED, Outcome.NOT_IMPROVED):
        raise Invalid(Reason.WRONG_PHASE, "operators have not scored the baseline, so it has no verified score")
    predecessors = await _fetch_predecessors(reader, project_id, spec.metadata.predecessor)
    accounts = {project.owner, *(winner.contributor for winner in winners.values())}
    for earlier in predecessors:
        accounts |= {earlier.owner, *earlier.contributors}
    notes = None if spec.is_competition else await find_notes(reader, project_id)
    return Provenance(
        chain_id=reader.deployment.chain_id,
        market=reader.deployment.get_market(project_id).address,
        project_id=project_id,
        owner=project.owner,
        index=index,
        champion=champion,
        status=await fetch_description(reader, project_id, index),
        is_gated=await reader.market.find_gate(project_id) is not None,
        winners={number: winner for number, winner in winners.items() if number <= index},
        predecessors=predecessors,
        review=review,
        notes=[note for note in notes or () if note.index <= index],
        names=await find_names(reader, accounts),
        is_sealed=await reader.market.fetch_offer(project_id, index) is not None,
    )


async def _fetch_predecessors(reader: Reader, successor: ProjectId, named: int | None) -> list[Predecessor]:
    """Follow the projects that owners named with `--after`. An owner can name any number, even its own project's."""
    market, found = reader.market, []
    while named is not None and named < successor and named in await market.fetch_project_ids():
        project_id = ProjectId(named)
        project = await market.fetch_project(project_id)
        until = (await market.fetch_stored_project(successor)).created_at
        winners = (await market.fetch_winners(project_id)).values()
        contributors = dict.fromkeys(winner.contributor for winner in winners if winner.since < until)
        found.append(Predecessor(project_id, project.owner, list(contributors)))
        about = await fetch_metadata(reader, project_id, project)
        successor, named = project_id, about.predecessor if about else None
    return found
