"""What contributors do, step by step: check parameters, commit to them with the bond, reveal them, be paid.

Between commit and reveal only the contributor knows the salt. A contributor that loses it cannot reveal and loses the
bond. So a `Ticket` with the salt is drawn first, and kept before the commit is sent (`tickets`). Every later step can
be repeated: it asks the chain first what is done. `entering` joins the steps.
"""

import asyncio
from collections.abc import AsyncIterator, Collection
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Final

from zarathustra.chain.block_time import fetch_block_seconds
from zarathustra.chain.sending.flights import SentElsewhere
from zarathustra.chain.sending.wallet import WalletSender
from zarathustra.core.errors import Invalid, Retry, ZarathustraError
from zarathustra.core.project import ProjectStatus, SubmissionStatus
from zarathustra.core.reasons import Reason
from zarathustra.core.turn import LAST_BLOCKS as LAST_BLOCKS  # noqa: PLC0414  (programs import it from here)
from zarathustra.core.turn import Action
from zarathustra.core.types import (
    ZERO_ADDRESS,
    Address,
    BlockNumber,
    Cid,
    EcdsaSignature,
    ProjectId,
    SubmissionIndex,
    Wei,
)
from zarathustra.formats.limits import MAX_EVALUATOR_BYTES, MAX_PARAMETERS_BYTES
from zarathustra.sdk.client import Client, Reader
from zarathustra.sdk.contributing.converting import fetch_architecture
from zarathustra.sdk.contributing.retrying import retry
from zarathustra.sdk.contributing.tickets import Ticket, TicketFolder, draw_salt
from zarathustra.sdk.contributing.turns import fetch_turn, wait_for_action
from zarathustra.sdk.files import read_file
from zarathustra.sdk.models import fit_submission
from zarathustra.sdk.payment_folder import Payment
from zarathustra.sdk.payments import prepare_payment
from zarathustra.sdk.project.download import fetch_named
from zarathustra.sdk.quotes import quote_submission, validate_funds
from zarathustra.sdk.reading.competitions import is_in_competition
from zarathustra.sdk.reading.credits import withdraw_credit
from zarathustra.sdk.reading.watch import POLL_SECONDS
from zarathustra.sdk.upload_service import find_drop_box, find_upload_service, validate_upload
from zarathustra.store.unixfs import compute_cid

REORGANISED_BLOCKS: Final = 128  # the commit may be in an earlier block than the head at which its ticket was drawn

# What `prepare_parameters` has checked, until it is handed in: programs of the first release keep no file of it.
_PREPARED: Final[dict[Cid, bytes]] = {}


async def check_parameters(client: Client, project_id: ProjectId, parameters: bytes) -> bytes:
    """Check the parameters against the project's architecture, and return them under its names. Nobody is shown them.

    Without an IPFS node, also ask whether the project's drop box would take them. Raises Invalid with the reason for
    which operators would refuse them, before anything is paid, and as `find_drop_box`.
    """
    if await is_in_competition(client.reader, project_id):
        message = "this project has a hidden test set: register the model with `submission submit` or `project.submit`"
        raise Invalid(Reason.WRONG_PHASE, message, project_id=project_id)
    if (await client.reader.market.fetch_stored_project(project_id)).status is ProjectStatus.BASELINE:
        why = "the project is not open yet: operators are scoring its initial model"
        raise Invalid(Reason.WRONG_PHASE, f"{why}. Wait with `zarathustra project watch {project_id} --until-open`")
    parameters = await fit_to_project(client.reader, project_id, parameters)
    if client.writer is None:
        await (await find_drop_box(client.reader, project_id)).probe(len(parameters))
    return parameters


async def fit_to_project(reader: Reader, project_id: ProjectId, parameters: bytes) -> bytes:
    """Return the parameters under the architecture's tensor names. Raises Invalid if operators would refuse them."""
    return fit_submission(parameters, await fetch_architecture(reader, project_id))


async def prepare_parameters(client: Client, project_id: ProjectId, parameters: bytes) -> Cid:
    """Check the parameters as `check_parameters` does; this process's `reveal` then puts them where operators look.

    They are on no node before the commit: whoever saw them there could commit to them first.
    """
    parameters = await check_parameters(client, project_id, parameters)
    cid = compute_cid(parameters)
    _PREPARED[cid] = parameters
    return cid


async def keep_ticket(
    client: Client,
    tickets: TicketFolder,
    project_id: ProjectId,
    cid: Cid,
    parameters: bytes,
    *,
    known: Collection[Path] | None = None,
) -> tuple[Path, Ticket]:
    """Return the ticket to enter parameters with, and its file: of an interrupted submission of them, else a new one.

    Who repeats an interrupted command wants one submission, and no second bond. So does who runs it twice at the same
    time: a ticket that is not among the `known`, by default those that are there now, is such a command's. Parameters
    that are not empty are kept with the ticket until the command has ended.

    A new ticket is kept only if the market would take the commit now: one that is refused would be committed by a later
    `submission resume`. In a token, the market is first allowed to take the bond. Raises Invalid(LOW_BALANCE |
    REVERTED | DROP_BOX_FAILED) then, and as `TicketFolder.create`.
    """
    parameters = _PREPARED.get(cid, parameters)  # under the architecture's names
    found = list_same(client, tickets, project_id, cid)
    known = [path for path, _ticket in found] if known is None else known
    for path, ticket in found:
        is_going_on = path not in known or tickets.find_parameters(ticket) is not None
        if is_going_on or await is_unfinished(client.reader, ticket):
            if parameters:
                tickets.keep_parameters(ticket, parameters)
            return path, ticket
    await _validate_entry(client, project_id, len(parameters))
    ticket = await draw_ticket(client, project_id, cid)
    return tickets.create_once(ticket, parameters or None, known=known)


def list_same(client: Client, tickets: TicketFolder, project_id: ProjectId, cid: Cid) -> list[tuple[Path, Ticket]]:
    """Return the client's open tickets of these parameters in this project."""
    found = tickets.list_open(client.reader.deployment, client.address).tickets
    return [(path, one) for path, one in found if (one.project_id, one.parameters_cid) == (project_id, cid)]


async def _validate_entry(client: Client, project_id: ProjectId, length: int) -> None:
    """Raise Invalid if a commit would fail now, or if the parameters cannot be handed in within the time to reveal."""
    quote = await quote_submission(client.reader, client.address, project_id)
    validate_funds(quote)
    if client.writer is None:
        project = await client.reader.market.fetch_stored_project(project_id)
        validate_upload(length, project.reveal_blocks, await fetch_block_seconds(client.reader.rpc))
    market = client.reader.deployment.get_market(project_id)
    value = await prepare_payment(client, quote.token, quote.payment, to=market.address)
    await client.market.validate_commit(project_id, value=value)


async def draw_ticket(
    client: Client, project_id: ProjectId, parameters_cid: Cid, *, salt: bytes | None = None
) -> Ticket:
    """Return a new ticket of the client's account, by default with a random salt. Keep it before you commit."""
    deployment = client.reader.deployment
    return Ticket(
        chain_id=deployment.chain_id,
        market=deployment.get_market(project_id).address,
        contributor=client.address,
        project_id=project_id,
        parameters_cid=parameters_cid,
        salt=draw_salt() if salt is None else salt,
        drawn_at=await client.reader.tasks.fetch_block_number(),
    )


async def find_submission(reader: Reader, ticket: Ticket) -> SubmissionIndex | None:
    """Return the index of the submission that the ticket's commitment entered; None if it is not on the chain."""
    first = BlockNumber(max(reader.deployment.deployed_at, ticket.drawn_at - REORGANISED_BLOCKS))
    return await reader.market.find_submission(ticket.project_id, ticket.commitment, first)


async def is_unfinished(reader: Reader, ticket: Ticket) -> bool:
    """Return whether the ticket's parameters are not revealed, because its commit or its reveal is missing."""
    index = await find_submission(reader, ticket)
    if index is None:
        return True
    return (await reader.market.fetch_stored_submission(ticket.project_id, index)).status is SubmissionStatus.COMMITTED


async def commit(client: Client, ticket: Ticket, payment: Payment | None = None) -> SubmissionIndex:
    """Pay the bond and enter the hidden challenger; return the submission's index. Called again, it pays nothing.

    In a token, the market is first allowed to take the bond. `payment`: what a wallet was asked for with this ticket.
    Raises as `prepare_payment`, and Invalid(RPC_TIMEOUT) while the wallet may still pay.
    """
    _require_own(client, ticket)
    index = await find_submission(client.reader, ticket)
    if index is not None:
        return index  # before the payment is prepared: the account may not hold a second bond
    project = await client.reader.market.fetch_stored_project(ticket.project_id)
    market = client.reader.deployment.get_market(ticket.project_id)
    value = await prepare_payment(client, project.token, project.bond, to=market.address)
    while True:
        # The nonce is fixed before the chain is asked. If an earlier commit of this ticket is still on its way, it has
        # the same nonce, and only one of both can be mined.
        await client.sender.fetch_next_nonce()
        index = await find_submission(client.reader, ticket)
        if index is not None:
            return index
        try:
            return await _pay(client, ticket, value, payment)
        except Invalid:
            # The earlier commit may have been mined just now, and the market takes no more of this account.
            index = await find_submission(client.reader, ticket)
            if index is None:
                raise
            return index
        except Retry as error:
            if "is_nonce_taken" not in error.details:
                raise


async def _pay(client: Client, ticket: Ticket, value: Wei, payment: Payment | None) -> SubmissionIndex:
    """Send the commit. A wallet chooses the nonce when its owner approves, so it must not be asked twice."""
    if payment is not None:
        payment.read()
    if payment is None or not isinstance(client.sender, WalletSender):
        return await client.market.commit(ticket.project_id, ticket.commitment, value=value)
    try:
        return await client.market.commit(ticket.project_id, ticket.commitment, value=value, journal=payment)
    except SentElsewhere:
        raise
    except ZarathustraError:
        payment.finish()  # what was sent has failed or was replaced: the next one asks the chain, then the wallet
        raise


async def reveal(client: Client, ticket: Ticket, index: SubmissionIndex, parameters: Path | None = None) -> None:
    """Reveal as `show` does, and remove the file of the parameters: operators have them now."""
    await show(client, ticket, index, parameters)
    if parameters is not None:
        await asyncio.to_thread(parameters.unlink, missing_ok=True)


async def show(
    client: Client,
    ticket: Ticket,
    index: SubmissionIndex,
    parameters: Path | bytes | None,
    *,
    signature: EcdsaSignature | None = None,
) -> None:
    """Wait for the submission's turn, then upload and reveal its model. Does nothing for a final submission.

    `parameters` is the file that is kept with the ticket, or its content. It is uploaded only while the submission has
    a task, or the reveal would open one: a model that is handed out otherwise is never paid for. With the contributor's
    `signature`, any account can reveal. This is one attempt; `entering` retries it.
    """
    if signature is None:
        _require_own(client, ticket)
    is_hidden = await _is_committed(client, ticket, index)
    if is_hidden and await wait_for_action(client, ticket, index) is Action.REVEAL:
        await _require_data(client.reader, ticket.project_id, index)
        shown = (ticket.project_id, index, ticket.parameters_cid, ticket.salt)
        try:
            await client.market.validate_reveal(*shown, signature=signature)
            async with handing_in(client, ticket, index, parameters):
                if signature is None:
                    await client.market.reveal(*shown)
                else:
                    await client.market.reveal_for(*shown, signature)
        except Invalid:
            # A reveal by an earlier process may have been on its way, and have been mined just now.
            if await _is_committed(client, ticket, index):
                raise
        else:
            return
    await _upload_for_task(client, ticket, index, parameters)


async def _require_data(reader: Reader, project_id: ProjectId, index: SubmissionIndex) -> None:
    """Fetch the data that the project's gate named. Raises as `fetch`: nobody could score a model that is shown then.

    The owner would have it for nothing. A model that stays hidden costs the fee.
    """
    if data := await reader.market.find_data(project_id, index):
        project = await reader.market.fetch_project(project_id)
        evaluator = await reader.artefacts.fetch(project.params.evaluator_cid, max_bytes=MAX_EVALUATOR_BYTES)
        await fetch_named(reader, evaluator, data=data)


@asynccontextmanager
async def handing_in(
    client: Client, ticket: Ticket, index: SubmissionIndex, parameters: Path | bytes | None
) -> AsyncIterator[None]:
    """Upload the model and then run the block, which reveals it. The caller has checked that the reveal would succeed.

    In the last blocks the reveal goes first: UNREVEALED costs the whole bond, and a late upload at most the fee.
    """
    if (await fetch_turn(client.reader, ticket, index)).must_reveal_first:
        yield
        await _upload_for_task(client, ticket, index, parameters)
        return
    working = asyncio.create_task(hand_in(client, ticket, parameters))
    try:
        while not await _is_done(working) and await _can_wait(client.reader, ticket, index):
            if working.done():
                await working  # raises why it failed
        yield
        await working
    finally:
        working.cancel()


async def _upload_for_task(
    client: Client, ticket: Ticket, index: SubmissionIndex, parameters: Path | bytes | None
) -> None:
    """Upload the model of a revealed submission once it has a task, unless it ends first."""
    has_upload = parameters is not None or ticket.parameters_cid in _PREPARED or client.pinning is not None
    if has_upload and await wait_for_action(client, ticket, index) is not Action.NOTHING:
        await hand_in(client, ticket, parameters)


async def _is_done(working: asyncio.Task[None]) -> bool:
    """Wait for a moment, and return whether the work has succeeded."""
    await asyncio.wait({working}, timeout=POLL_SECONDS)
    return working.done() and working.exception() is None


async def _can_wait(reader: Reader, ticket: Ticket, index: SubmissionIndex) -> bool:
    """Return whether the reveal can go on waiting for the upload. An outage of the node does not abort an upload."""
    try:
        turn = await fetch_turn(reader, ticket, index)
    except Retry:
        return True
    return turn.status is not SubmissionStatus.FINAL and not turn.must_reveal_first


async def hand_in(client: Client, ticket: Ticket, parameters: Path | bytes | None) -> None:
    """Upload a model to the account's IPFS node, else to the project's upload service, and have it pinned.

    This does not ask the chain whether it is safe to; `show` does. In a competition, the operators' upload service
    takes the place of the owner's, and always gets a copy. Without `parameters`, only a model that was given to
    `prepare_parameters` is uploaded.
    """
    content = read_kept_parameters(ticket, parameters) if isinstance(parameters, Path) else parameters
    content = content or _PREPARED.get(ticket.parameters_cid)
    if content is not None:
        if client.writer is not None:
            await client.writer.add(content)
        if await is_in_competition(client.reader, ticket.project_id):
            uploads = find_upload_service(client.reader, ticket.project_id)
            await uploads.put(content, ticket.parameters_cid, salt=ticket.salt)
        elif client.writer is None:
            await (await find_drop_box(client.reader, ticket.project_id)).put(content, ticket.parameters_cid)
    if client.pinning is not None:
        await client.pinning.pin(ticket.parameters_cid)
    _PREPARED.pop(ticket.parameters_cid, None)


def read_kept_parameters(ticket: Ticket, path: Path) -> bytes:
    """Read the model that was saved with a ticket. Raises Invalid(BAD_TICKET) if it is not the committed one."""
    content = read_file(path, max_bytes=MAX_PARAMETERS_BYTES)
    if compute_cid(content) != ticket.parameters_cid:
        raise Invalid(Reason.BAD_TICKET, "the parameters that are kept with the ticket have changed")
    return content


async def is_revealed(reader: Reader, project_id: ProjectId, index: SubmissionIndex) -> bool:
    """Return whether the chain shows a submission's CID."""
    return bool((await reader.market.fetch_submission(project_id, index)).parameters_cid)


async def _is_committed(client: Client, ticket: Ticket, index: SubmissionIndex) -> bool:
    submission = await retry(lambda: client.reader.market.fetch_stored_submission(ticket.project_id, index))
    return submission.status is SubmissionStatus.COMMITTED


def _require_own(client: Client, ticket: Ticket) -> None:
    """Raise Invalid(BAD_TICKET) for the ticket of another account or network."""
    deployment = client.reader.deployment
    is_here = deployment.has_project(ticket.chain_id, ticket.market, ticket.project_id)
    if not is_here or ticket.contributor != client.address:
        raise Invalid(
            Reason.BAD_TICKET,
            "the ticket belongs to another account or network",
            chain_id=ticket.chain_id,
            contributor="0x" + ticket.contributor.hex(),
        )


async def withdraw(client: Client, *, token: Address = ZERO_ADDRESS, to: Address | None = None) -> Wei:
    """Withdraw the account's whole credit in `token`, and return the amount."""
    return await withdraw_credit(client, token, to or client.address)
