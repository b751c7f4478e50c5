"""Closes a project, and explains what that ends, and when a competition's owner may cancel it."""

from zarathustra.chain.port import Receipt
from zarathustra.core.competition import Competition, Phase
from zarathustra.core.errors import Invalid
from zarathustra.core.formatting.competitions import describe_phase
from zarathustra.core.formatting.dates import format_date
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ProjectId
from zarathustra.sdk.network.client import Client, Reader
from zarathustra.sdk.projects.listing import find_entry_counts, find_metadata


async def close_project(client: Client, project_id: ProjectId) -> Receipt:
    """Close a project. Raises Invalid(WRONG_PHASE) for a running competition that can no longer be cancelled."""
    try:
        return await client.market.close_project(project_id)
    except Invalid as error:
        if error.details.get("error") != "CannotCancel":
            raise
        competition = await client.reader.holdout.fetch_competition(project_id)
        raise Invalid(
            Reason.WRONG_PHASE,
            f"the host could cancel this competition only {describe_cancel_period(competition)}. Close the project "
            f"when it is over, to get back what was not won. Now: {describe_phase(competition)}",
        ) from error


async def describe_closing(reader: Reader, project_id: ProjectId) -> str:
    """Say what closing a project would end. It cannot be undone."""
    project = await reader.market.fetch_project(project_id)
    competition = await reader.holdout.fetch_competition(project_id)
    published = await find_metadata(reader, project.params.metadata_cid)
    name = f"project {project_id}, {published.title!r}," if published and published.title else f"project {project_id}"
    if not competition.deadline:
        return f"Closing {name} ends it for good. Queued submissions are still evaluated and paid."
    if competition.phase.is_over:
        return f"Closing {name} changes no result, because its competition has ended."
    if competition.has_data:
        return f"Closing {name} is possible only once its competition is over, because the test set is released."
    deadline = format_date(competition.deadline)
    is_early = competition.phase is Phase.REGISTRATION
    ending = f"before its deadline, {deadline}, so nobody can submit" if is_early else "without a release"
    if not competition.details.has_entries and competition.has_check:
        entries = "It has no entries."
    elif published and published.host_grades and not project.params.max_reward:
        entries = (
            "The website will show no final ranking, but `project grades` (`project.fetch_grades()` in Python) can "
            "still score its entries."
        )
    else:
        entries = "Its entries will never be scored, ranked or graded."
    return f"Closing {name} ends its competition for good, {ending}. {entries}"


async def would_end_entries(reader: Reader, project_id: ProjectId) -> bool:
    """Return whether closing a project may end other people's entries. A continuous project's queue is still paid."""
    competition = await reader.holdout.fetch_competition(project_id)
    if not competition.deadline or competition.phase.is_over or competition.has_data:
        return False
    project = await reader.market.fetch_project(project_id)
    counts = await find_entry_counts(reader, project_id, project, competition)
    return counts is None or any(author != project.owner for author in counts)


def describe_cancel_period(competition: Competition) -> str:
    """Return until when the owner may cancel a competition, as a phrase that starts with "until"."""
    if competition.details.guaranteed:
        return f"until {format_date(competition.details.cancel_until)}"
    return "until the release of the test set"
