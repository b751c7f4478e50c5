"""Refunds an entrant's bonds to another address, for example if the prize's token has blocked its account."""

from zarathustra.core.competition.duties import CompetitionState, Role, Step, list_duties
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, ProjectId, Wei
from zarathustra.sdk.accounts.gasless import validate_recipient
from zarathustra.sdk.network.client import Client


async def refund_bonds(client: Client, project_id: ProjectId, to: Address | None) -> Wei:
    """Refund the bonds that the account paid for claims that have ended, and return their sum. This needs no ticket.

    Raises Invalid(NOT_FOUND) if there is none, and Invalid(EARLIER_CONTRACTS) if the market cannot refund to `to`.
    """
    if to is not None:
        validate_recipient(client.reader, to)
    competition = await client.reader.holdout.fetch_competition(project_id)
    claims = dict(enumerate(await client.reader.holdout.fetch_claims(project_id), start=1))
    duties = list_duties(CompetitionState(competition, claims), Role.ENTRANT, client.address)
    numbers = [duty.number for duty in duties if duty.step is Step.REFUND]
    if not numbers:
        why = f"this account has no bond in project {project_id} that can be refunded now"
        raise Invalid(Reason.NOT_FOUND, why).with_own_remedy()
    for number in numbers:
        await client.holdout.refund(project_id, number, to=to)
    return Wei(sum(claims[number].bond for number in numbers))
