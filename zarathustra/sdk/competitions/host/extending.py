"""Moves the deadline of a competition without a prize."""

from zarathustra.chain.calls import fetch_head
from zarathustra.core.competition import Competition
from zarathustra.core.errors import Invalid
from zarathustra.core.formatting.dates import format_date
from zarathustra.core.offers import build_successor_command
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ProjectId
from zarathustra.sdk.competitions.network_rules import estimate_time_of
from zarathustra.sdk.network.client import Client, Reader
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.network.relayers import fetch_deadline_margin
from zarathustra.sdk.projects.lineage import find_newest_successor
from zarathustra.sdk.projects.scoring import is_in_competition


async def extend_deadline(client: Client, project_id: ProjectId, deadline: int) -> Competition:
    """Move the deadline later, and the release with it. Repeating this sends nothing. Raises Invalid if too late."""
    await client.reader.market.fetch_stored_project(project_id)  # raises if there is no such project
    if not await is_in_competition(client.reader, project_id):
        why = f"project {project_id} is no competition, and the duration of a continuous project cannot change"
        command = build_successor_command(await find_newest_successor(client.reader, project_id))
        raise Invalid(Reason.WRONG_PHASE, f"{why}. Start a successor with `{command}`")
    competition = await client.reader.holdout.fetch_competition(project_id)
    if deadline == competition.deadline:
        return competition
    await _validate(client.reader, project_id, competition, deadline)
    await client.holdout.extend_deadline(project_id, deadline)
    return await client.reader.holdout.fetch_competition(project_id)


async def describe_last_moment(network: Network, competition: Competition) -> str:
    """Return when relayers stop taking entries, which is early enough to put the last one on chain."""
    return f"{format_date(competition.deadline - await fetch_deadline_margin(network))}, as the website shows"


async def _validate(reader: Reader, project_id: ProjectId, competition: Competition, deadline: int) -> None:
    project = await reader.market.fetch_stored_project(project_id)
    if project.max_reward:
        raise Invalid(Reason.BAD_TERMS, "the deadline of a competition with a prize cannot change")
    if not reader.deployment.get_release(project_id).extends_deadlines:
        raise Invalid(
            Reason.EARLIER_CONTRACTS, "this competition's contracts are older than 0.6.0 and cannot move a deadline"
        )
    if competition.phase.is_over:
        raise Invalid(Reason.WRONG_PHASE, "the competition has ended: publish a new one, and invite the same roster")
    if (await fetch_head(reader.rpc)).timestamp_s >= competition.release_from:
        since = format_date(competition.release_from)
        raise Invalid(Reason.WRONG_PHASE, f"too late to extend: the test set may have been public since {since}")
    if deadline < competition.deadline:
        raise Invalid(Reason.BAD_ARGUMENT, f"the new deadline must be later than {format_date(competition.deadline)}")
    # The contract assumes blocks of 12 s. On a faster chain, it would let the project close before the ranking.
    ranked_at = competition.details.release_until + (await reader.holdout.fetch_periods(project_id)).claim_time
    latest = competition.deadline + max(0, await estimate_time_of(reader, project.open_until) - ranked_at)
    if deadline > latest:
        raise Invalid(Reason.BAD_ARGUMENT, f"the latest deadline that this project allows is {format_date(latest)}")
