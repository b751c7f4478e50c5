"""Reads a submission's place in the evaluation queue, and waits until its contributor has to act."""

import asyncio
from contextlib import suppress

from zarathustra.chain import abi
from zarathustra.chain.calls import ViewCall, fetch_view
from zarathustra.chain.stored import StoredProject
from zarathustra.core.errors import Invalid, ZarathustraError
from zarathustra.core.project import ProjectStatus, SubmissionStatus
from zarathustra.core.reasons import Reason
from zarathustra.core.turn import Action, Turn, choose_action
from zarathustra.core.types import SubmissionIndex
from zarathustra.sdk.network.client import Client, Reader
from zarathustra.sdk.network.pacing import OncePerBlock
from zarathustra.sdk.network.polling import POLL_SECONDS
from zarathustra.sdk.projects.quotes import fetch_offer
from zarathustra.sdk.submissions.retrying import retry
from zarathustra.sdk.submissions.tickets import Ticket


async def wait_for_action(client: Client, ticket: Ticket, index: SubmissionIndex) -> Action:
    """Wait until a submission can be revealed, needs its upload, or is final. RPC outages are retried."""

    async def find_action() -> Action:
        action = choose_action(await retry(lambda: fetch_turn(client.reader, ticket, index)))
        if action is not Action.STOP_CLOCK:
            return action
        with suppress(ZarathustraError):  # the next poll retries, and keepers do this too
            await client.market.advance_if_due(ticket.project_id)
        return Action.WAIT

    poll = OncePerBlock(client.reader.rpc, find_action)
    while (action := await poll()) is Action.WAIT:
        await asyncio.sleep(POLL_SECONDS)
    return action


async def fetch_turn(reader: Reader, ticket: Ticket, index: SubmissionIndex) -> Turn:
    """Read from the chain how many submissions are ahead of this one, and whether it can be revealed now.

    Raises Invalid(BAD_TICKET) if `index` belongs to another account, which can happen after a reorg.
    """
    market, project_id = reader.market, ticket.project_id
    stored, project = await asyncio.gather(
        market.fetch_stored_submission(project_id, index), market.fetch_stored_project(project_id)
    )
    if stored.contributor != ticket.contributor:
        raise Invalid(Reason.BAD_TICKET, "the submission belongs to another account", index=index)
    ahead, is_hidden = max(0, index - project.head), stored.status is SubmissionStatus.COMMITTED
    if ticket.offer is not None:  # it needs no turn, and its file may be uploaded at any time
        left = await _count_blocks_left(reader, ticket, index) if is_hidden else None
        return Turn(stored.status, is_due=True, blocks_left=left, ahead=ahead)
    is_in_turn = reader.deployment.release.reveals_in_turn
    if is_in_turn and (ahead or not is_hidden):
        return Turn(stored.status, ahead=ahead)
    blocks_left = await _count_blocks_left(reader, ticket, index) if is_hidden else None
    is_due = project.status is not ProjectStatus.SUSPENDED and await market.fetch_can_reveal(project_id, index)
    is_task_certain = is_in_turn or await _is_evaluation_certain(reader, ticket, project, ahead)
    return Turn(stored.status, is_due, is_task_certain, blocks_left, ahead)


async def _count_blocks_left(reader: Reader, ticket: Ticket, index: SubmissionIndex) -> int | None:
    last = await reader.market.fetch_reveal_end(ticket.project_id, index)
    return None if last is None else last - await reader.tasks.fetch_block_number()


async def _is_evaluation_certain(reader: Reader, ticket: Ticket, project: StoredProject, ahead: int) -> bool:
    """Return whether revealing a model is sure to start its evaluation.

    That requires operators to be ready, and enough funds even if every earlier submission in the queue wins.
    """
    offer = await fetch_offer(reader, ticket.project_id, project)
    view = ViewCall(reader.deployment.get_contract(abi.ATTESTATION_CENTER), "canOpen")
    (can_open,) = view.parse(await fetch_view(reader.rpc, view))
    return bool(can_open) and min(offer.pool // offer.max_reward, offer.budget // offer.fee) > ahead
