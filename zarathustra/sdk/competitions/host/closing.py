"""Closes a project, and explains when a competition's owner may cancel it."""

from zarathustra.chain.port import Receipt
from zarathustra.core.competition import Competition
from zarathustra.core.errors import Invalid
from zarathustra.core.formatting.competitions import describe_phase
from zarathustra.core.formatting.dates import format_date
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ProjectId
from zarathustra.sdk.network.client import Client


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


def describe_cancel_period(competition: Competition) -> str:
    """Return until when the owner may cancel a competition, as a phrase that starts with "until"."""
    if competition.details.guaranteed:
        return f"until {format_date(competition.details.cancel_until)}"
    return "until the release of the test set"
