"""Checks, before a bond is paid, that the operators for whom a file was sealed can still give it a verdict."""

from zarathustra.chain.operator_keys import OperatorKeysReader
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.sealing import Recipients
from zarathustra.core.types import BlockNumber, ProjectId
from zarathustra.sdk.network.client import Reader


async def are_outdated(reader: Reader, project_id: ProjectId, recipients: Recipients) -> bool:
    """Return whether a file with these recipients, committed now, could be INVALID or lack a quorum of readers."""
    keys = OperatorKeysReader(reader.rpc, reader.deployment)
    roster, project = await keys.fetch_roster(), await reader.market.fetch_stored_project(project_id)
    if not roster.has_quorum(project.quorum_bps, among=recipients):
        return True
    if recipients == roster.recipients:
        return False
    last_offer = BlockNumber(await reader.tasks.fetch_block_number() + project.reveal_blocks)
    return recipients not in await keys.fetch_valid_recipients(last_offer)


async def validate_recipients(reader: Reader, project_id: ProjectId, recipients: Recipients, *, cure: str) -> None:
    """Raise Invalid(QUORUM_UNREACHABLE) if no bond should be paid for a file that was sealed earlier."""
    if await are_outdated(reader, project_id, recipients):
        why = f"the operators have changed since the model was sealed, so it would get no verdict: {cure}"
        raise Invalid(Reason.QUORUM_UNREACHABLE, why).with_own_remedy()
