"""The individual steps of a submission: check a model, commit to it with the bond, reveal it, and withdraw.

Between commit and reveal, only the contributor knows the salt. It is saved in a `Ticket` before the commit is sent, and
`attempts.py` can derive it again from the key. Every later step is idempotent, because it first reads its progress from
the chain. `flow.py` combines the steps.
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Collection
from contextlib import asynccontextmanager
from dataclasses import replace
from pathlib import Path
from typing import Final

from zarathustra.chain.block_time import fetch_block_seconds
from zarathustra.chain.deposits import validate_deposits_open
from zarathustra.chain.sending.flights import SentElsewhere
from zarathustra.chain.sending.wallet import WalletSender
from zarathustra.chain.stored import StoredProject, StoredSubmission
from zarathustra.core.digests import cid_hash
from zarathustra.core.errors import Invalid, Retry, ZarathustraError
from zarathustra.core.project import ProjectStatus, RewardRule, SubmissionStatus
from zarathustra.core.reasons import Reason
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
from zarathustra.files.reading import read_file
from zarathustra.files.weights import fit_submission
from zarathustra.formats.limits import MAX_PARAMETERS_BYTES
from zarathustra.formats.sealed_model import MAX_OVERHEAD_BYTES, open_model
from zarathustra.gateways.project_uploads import ProjectUploads
from zarathustra.sdk.accounts.credits import withdraw_credit
from zarathustra.sdk.accounts.payment_journal import Payment
from zarathustra.sdk.accounts.payments import prepare_payment
from zarathustra.sdk.network.client import Client, Reader
from zarathustra.sdk.network.polling import POLL_SECONDS
from zarathustra.sdk.network.storing import report_unreachable_gateways
from zarathustra.sdk.projects.download import fetch_referenced_file, fetch_spec
from zarathustra.sdk.projects.quotes import quote_submission, validate_funds
from zarathustra.sdk.projects.scoring import is_in_competition
from zarathustra.sdk.projects.uploads import find_competition_uploads, find_project_uploads, validate_upload
from zarathustra.sdk.submissions.attempts import Attempts, fetch_attempts
from zarathustra.sdk.submissions.recipients import validate_recipients
from zarathustra.sdk.submissions.retrying import retry
from zarathustra.sdk.submissions.tickets import OfferTerms, Seal, Ticket, TicketFolder, generate_salt
from zarathustra.sdk.submissions.turns import fetch_turn, wait_for_action
from zarathustra.store.unixfs import compute_cid

REORGANISED_BLOCKS: Final = 128  # after a reorg, the commit may be in a block before the ticket's `drawn_at`


async def check_parameters(client: Client, project_id: ProjectId, parameters: bytes) -> bytes:
    """Validate a model locally against the project's architecture, and return it with the architecture's tensor names.

    Without an IPFS node, this also checks that its upload would be accepted. Raises Invalid if operators would reject
    the model, and Invalid(NO_DROP_BOX) if there is nowhere to upload it.
    """
    if await is_in_competition(client.reader, project_id):
        message = "this project has a hidden test set: register the entry with `submission submit` or `project.submit`"
        raise Invalid(Reason.WRONG_PHASE, message, project_id=project_id)
    project = await client.reader.market.fetch_stored_project(project_id)
    if project.status is ProjectStatus.BASELINE:
        why = "the project is not open yet: operators are scoring its baseline"
        command = f"`zarathustra project watch {project_id} --until-open` (`project.wait_until_open()` in Python)"
        raise Invalid(Reason.WRONG_PHASE, f"{why}. Wait with {command}")
    parameters = await fit_to_project(client.reader, project_id, parameters)
    if client.writer is None:
        overhead = MAX_OVERHEAD_BYTES if await client.reader.market.fetch_is_sealed(project_id) else 0
        await probe_upload(client.reader, project_id, len(parameters) + overhead)
    return parameters


async def probe_upload(reader: Reader, project_id: ProjectId, length: int) -> None:
    """Check that operators would accept a file of this length, and that it can be sent within the reveal period."""
    project = await reader.market.fetch_stored_project(project_id)
    seconds = project.reveal_blocks * await fetch_block_seconds(reader.rpc)
    await (await find_project_uploads(reader, project_id)).probe(length, seconds=seconds)


async def fit_to_project(reader: Reader, project_id: ProjectId, parameters: bytes) -> bytes:
    """Return the weights under the architecture's tensor names. Raises Invalid if operators would reject them."""
    spec = await fetch_spec(reader, project_id, "architecture")
    has_fixed_state = not spec.has_open_architecture and spec.fixed_architecture.fixed
    base = await fetch_referenced_file(reader, spec.get_file("architecture")) if has_fixed_state else b""
    return fit_submission(parameters, spec.architecture, base)


async def save_or_reuse_ticket(
    client: Client,
    tickets: TicketFolder,
    project_id: ProjectId,
    cid: Cid,
    parameters: bytes,
    *,
    known: Collection[Path] | None = None,
    seal: Seal | None = None,
    approve: Callable[[Attempts], Awaitable[Ticket]] | None = None,
) -> tuple[Path, Ticket]:
    """Save or reuse a model's ticket, the local file with the salt for its reveal. Return its path and the ticket.

    Reusing an interrupted submission's ticket prevents a second bond when a command is repeated, or run twice at the
    same time. `known` lists the ticket files that existed when the command started, by default those that exist now.
    Any other ticket for the same model was saved by a concurrent command, and is reused. If `parameters` is not empty,
    the model is saved with the ticket until the command ends.

    If the model is already in the queue, its ticket is restored from the key. `approve` is called before a new or
    restored ticket is saved. It returns that ticket with a price if it has a `seal`, or raises to stop the submission.

    A new ticket is saved only if the market would accept the commit now, because a later `submission resume` would
    commit it. For an ERC-20 bond, the allowance is set first. Raises Invalid(LOW_BALANCE | REVERTED | DROP_BOX_FAILED)
    if the commit would fail, and Invalid(BAD_TICKET) if the ticket cannot be saved.
    """
    found = find_open_tickets(client, tickets, project_id, cid)
    known = [path for path, _ticket in found] if known is None else known
    attempts = await fetch_attempts(client, await create_ticket(client, project_id, cid, seal=seal))
    for path, ticket in found:
        if attempts.pending is None:
            is_going_on = path not in known or tickets.find_parameters(ticket) is not None
            is_reusable = is_going_on or not await _is_final(client.reader, ticket)
        else:
            is_reusable = await find_submission(client.reader, ticket) == attempts.pending
        if is_reusable:
            if parameters:
                tickets.keep_parameters(ticket, parameters)
            return path, ticket
    if attempts.pending is None:
        await _validate_entry(client, project_id, len(parameters))
    elif await find_submission(client.reader, attempts.ticket) != attempts.pending:  # its salt was random
        watch = f"zarathustra submission watch {project_id} {attempts.pending}"
        raise Invalid(Reason.WRONG_PHASE, f"you have already revealed this model: follow it with `{watch}`")
    ticket = attempts.ticket if approve is None else await approve(attempts)
    return tickets.create_once(ticket, parameters or None, known=known)


def find_open_tickets(
    client: Client, tickets: TicketFolder, project_id: ProjectId, cid: Cid
) -> list[tuple[Path, Ticket]]:
    """Return the account's unfinished local submission records (tickets) for this model in this project."""
    found = tickets.list_open(client.reader.deployment, client.address).tickets
    return [(path, one) for path, one in found if (one.project_id, one.parameters_cid) == (project_id, cid)]


async def _validate_entry(client: Client, project_id: ProjectId, length: int) -> None:
    """Raise Invalid if a commit would fail now, or if the model cannot be uploaded within the reveal period."""
    quote = await quote_submission(client.reader, client.address, project_id)
    validate_funds(quote)
    if client.writer is None:
        project = await client.reader.market.fetch_stored_project(project_id)
        validate_upload(length, project.reveal_blocks, await fetch_block_seconds(client.reader.rpc))
    market = client.reader.deployment.get_market(project_id)
    await validate_deposits_open(client.reader.rpc, market)
    value = await prepare_payment(client, quote.token, quote.payment, to=market.address)
    await client.market.validate_commit(project_id, value=value)


async def create_ticket(
    client: Client, project_id: ProjectId, parameters_cid: Cid, *, salt: bytes | None = None, seal: Seal | None = None
) -> Ticket:
    """Create a ticket: the record of a model's CID and a salt, random by default. Save it before you commit."""
    deployment = client.reader.deployment
    return Ticket(
        chain_id=deployment.chain_id,
        market=deployment.get_market(project_id).address,
        contributor=client.address,
        project_id=project_id,
        parameters_cid=parameters_cid,
        salt=generate_salt() if salt is None else salt,
        drawn_at=await client.reader.tasks.fetch_block_number(),
        seal=seal,
    )


async def create_entry_ticket(client: Client, project_id: ProjectId, cid: Cid) -> Ticket:
    """Create the ticket of a competition entry. Its salt is derived, so the key restores it on any machine."""
    ticket = await create_ticket(client, project_id, cid)
    if client.derive_salt is None:
        return ticket
    return replace(ticket, salt=client.derive_salt(ticket.chain_id, ticket.market, project_id, cid))


async def find_submission(reader: Reader, ticket: Ticket) -> SubmissionIndex | None:
    """Search the chain for the commitment in a local ticket, and return that submission's index or None."""

    def is_its_reveal(stored: StoredSubmission) -> bool:
        is_same = (stored.contributor, stored.content) == (ticket.contributor, cid_hash(ticket.parameters_cid))
        return is_same and stored.since > ticket.drawn_at

    first = BlockNumber(max(reader.deployment.deployed_at, ticket.drawn_at - REORGANISED_BLOCKS))
    return await reader.market.find_submission(ticket.project_id, ticket.commitment, first, is_its_reveal=is_its_reveal)


async def is_unfinished(reader: Reader, ticket: Ticket) -> bool:
    """Return whether a locally saved submission still needs its commit or its reveal transaction."""
    index = await find_submission(reader, ticket)
    if index is None:
        return True
    return (await reader.market.fetch_stored_submission(ticket.project_id, index)).status is SubmissionStatus.COMMITTED


async def _is_final(reader: Reader, ticket: Ticket) -> bool:
    index = await find_submission(reader, ticket)
    if index is None:
        return False
    return (await reader.market.fetch_stored_submission(ticket.project_id, index)).status is SubmissionStatus.FINAL


async def commit(client: Client, ticket: Ticket, payment: Payment | None = None) -> SubmissionIndex:
    """Pay the bond and send the hash commitment to a model on chain. Return the submission's index.

    `ticket` is the local record of the model's CID and salt. A repeated call with the same ticket pays nothing.

    For an ERC-20 bond, the allowance is set first. `payment` records the requests made to an external wallet for this
    ticket. Raises Invalid if the balance is too low, the token approval fails or too few operators could read a sealed
    model, and Invalid(RPC_TIMEOUT) while the wallet may still pay.
    """
    _require_own_ticket(client, ticket)
    index = await find_submission(client.reader, ticket)
    if index is not None:
        return index  # checked first, because the account may not be able to afford a second bond
    if ticket.seal is not None:
        await validate_recipients(client.reader, ticket.project_id, ticket.seal.recipients, cure="submit it again")
    project = await client.reader.market.fetch_stored_project(ticket.project_id)
    validate_offer_terms(project, ticket.offer, cure="submit it again")
    market = client.reader.deployment.get_market(ticket.project_id)
    value = await prepare_payment(client, project.token, project.bond, to=market.address)
    while True:
        # Fix the nonce before looking for the submission. If an earlier commit of this ticket is still pending, it has
        # the same nonce, so only one of the two can be mined.
        await client.sender.fetch_next_nonce()
        index = await find_submission(client.reader, ticket)
        if index is not None:
            return index
        try:
            return await _send_commit(client, ticket, value, payment)
        except Invalid:
            # The earlier commit may have just been mined, which makes the market reject this one.
            index = await find_submission(client.reader, ticket)
            if index is None:
                raise
            return index
        except Retry as error:
            if "is_nonce_taken" not in error.details:
                raise


def validate_offer_terms(project: StoredProject, offer: OfferTerms | None, *, cure: str) -> None:
    """Raise Invalid(NEW_CHAMPION) if an unpaid offer is outdated already.

    The market would refuse it after the commit, which costs a fee. A win after this check returns the whole bond.
    """
    if offer is None or offer.paid_limit is None:
        return
    is_above_remainder = project.reward_rule is RewardRule.CAPPED and offer.price > find_largest_reward(project)
    if project.rewards_paid > offer.paid_limit or is_above_remainder:
        raise Invalid(Reason.NEW_CHAMPION, f"other wins have left less than this model's price: {cure}")


def find_largest_reward(project: StoredProject) -> Wei:
    """Return the most that any win can earn now. A market before contracts 0.13.0 scores nothing for less."""
    is_sold_in_steps = project.reward_rule is RewardRule.CAPPED and project.reserved is not None
    return min(project.max_reward, project.remainder) if is_sold_in_steps else project.max_reward


async def _send_commit(client: Client, ticket: Ticket, value: Wei, payment: Payment | None) -> SubmissionIndex:
    """Send the commit. An external wallet picks the nonce when its user approves, so it must not be asked twice."""
    if payment is not None:
        payment.read()
    if payment is None or not isinstance(client.sender, WalletSender):
        return await client.market.commit(ticket.project_id, ticket.commitment, value=value)
    try:
        return await client.market.commit(ticket.project_id, ticket.commitment, value=value, journal=payment)
    except SentElsewhere:
        raise
    except ZarathustraError:
        payment.finish()  # the transaction failed or was replaced, so the next attempt may ask the wallet again
        raise


async def reveal(client: Client, ticket: Ticket, index: SubmissionIndex, parameters: Path | None = None) -> None:
    """Upload and reveal a model when its submission is first in the queue, then delete the local copy."""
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
    """Wait until a committed submission may be revealed, then upload its model and publish the CID on chain.

    Does nothing if the submission is already final. `parameters` is the model file, as a path or as bytes. A plain
    model is uploaded only if its evaluation is running or would start with the reveal, or else it would become
    public without a chance of a reward. A sealed model is uploaded and offered at once.

    With the contributor's `signature`, any account can reveal. This function makes a single attempt, and
    `revealing.py` adds the retries.
    """
    if signature is None:
        _require_own_ticket(client, ticket)
    is_hidden = await _is_committed(client, ticket, index)
    if is_hidden and await wait_for_action(client, ticket, index) is Action.REVEAL:
        await _require_test_data(client.reader, ticket.project_id, index)
        try:
            await _validate_reveal(client, ticket, index, signature)
            async with uploading_model(client, ticket, index, parameters):
                await _send_reveal(client, ticket, index, signature)
        except Invalid:
            # An earlier process may have sent a reveal that has just been mined.
            if await _is_committed(client, ticket, index):
                raise
        else:
            return
    await _upload_when_evaluation_starts(client, ticket, index, parameters)


async def _validate_reveal(
    client: Client, ticket: Ticket, index: SubmissionIndex, signature: EcdsaSignature | None
) -> None:
    shown = (ticket.project_id, index, ticket.parameters_cid, ticket.salt)
    if offer := ticket.offer:
        await client.market.validate_offer(*shown, **vars(offer), signature=signature)
    else:
        await client.market.validate_reveal(*shown, signature=signature)


async def _send_reveal(
    client: Client, ticket: Ticket, index: SubmissionIndex, signature: EcdsaSignature | None
) -> None:
    shown = (ticket.project_id, index, ticket.parameters_cid, ticket.salt)
    if offer := ticket.offer:
        await client.market.offer(*shown, **vars(offer), signature=signature)
    elif signature is None:
        await client.market.reveal(*shown)
    else:
        await client.market.reveal_for(*shown, signature)


async def _require_test_data(reader: Reader, project_id: ProjectId, index: SubmissionIndex) -> None:
    """Check that the test data chosen by the project's gate contract can be downloaded. Raises the download's error.

    Without the data nobody could score the model, so revealing it would give it to the owner for free. Leaving it
    unrevealed costs only the fee.
    """
    if data := await reader.market.find_data(project_id, index):
        spec = await fetch_spec(reader, project_id, "evaluator")
        await fetch_referenced_file(reader, spec.get_file("evaluator"), data=data)


@asynccontextmanager
async def uploading_model(
    client: Client, ticket: Ticket, index: SubmissionIndex, parameters: Path | bytes | None
) -> AsyncIterator[None]:
    """Context manager that uploads a model before the `with` block sends its reveal transaction.

    The caller must already have simulated that transaction. Close to the deadline, the block runs without waiting for
    the upload: a missed reveal can cost the whole bond, while a late upload costs at most the evaluation fee.
    """
    if (await fetch_turn(client.reader, ticket, index)).must_reveal_first:
        yield
        await _upload_when_evaluation_starts(client, ticket, index, parameters)
        return
    working = asyncio.create_task(upload_model(client, ticket, parameters))
    try:
        while not await _has_succeeded_after_wait(working) and await _can_wait_for_upload(client.reader, ticket, index):
            if working.done():
                await working  # raises the upload's error
        yield
        await working
    finally:
        working.cancel()


async def _upload_when_evaluation_starts(
    client: Client, ticket: Ticket, index: SubmissionIndex, parameters: Path | bytes | None
) -> None:
    """Upload a revealed submission's model once its evaluation starts, unless the submission ends first."""
    has_upload = parameters is not None or client.pinning is not None
    if has_upload and await wait_for_action(client, ticket, index) is not Action.NOTHING:
        await upload_model(client, ticket, parameters)


async def _has_succeeded_after_wait(working: asyncio.Task[None]) -> bool:
    """Wait up to one polling interval, and return whether the asyncio task has finished without an error."""
    await asyncio.wait({working}, timeout=POLL_SECONDS)
    return working.done() and working.exception() is None


async def _can_wait_for_upload(reader: Reader, ticket: Ticket, index: SubmissionIndex) -> bool:
    """Return whether there is still time to wait for the upload before revealing. An RPC outage counts as yes."""
    try:
        turn = await fetch_turn(reader, ticket, index)
    except Retry:
        return True
    return turn.status is not SubmissionStatus.FINAL and not turn.must_reveal_first


async def upload_model(client: Client, ticket: Ticket, parameters: Path | bytes | None) -> None:
    """Upload a model to operators' gateways or an upload service, and to the account's IPFS node, and pin it.

    Uploading makes a plain model public, and this does not check that its evaluation is due; `show` does. A
    competition never uses its owner's upload service. Elsewhere, the account's IPFS node alone is sufficient. If
    `parameters` is None, the model is only pinned.
    """
    content = read_saved_parameters(ticket, parameters) if isinstance(parameters, Path) else parameters
    if content is not None:
        await _store_model(client, ticket, content)
    if client.pinning is not None:
        await client.pinning.pin(ticket.parameters_cid)


async def _store_model(client: Client, ticket: Ticket, content: bytes) -> None:
    reader, project_id = client.reader, ticket.project_id
    if client.writer is not None:
        await client.writer.add(content)
    if await is_in_competition(reader, project_id):
        await (await find_competition_uploads(reader, project_id)).put_model(content, salt=ticket.salt)
    elif client.writer is None:
        await (await find_project_uploads(reader, project_id)).put_model(content, salt=ticket.salt)
    elif gateways := await reader.find_gateways():
        try:
            await ProjectUploads(gateways, project_id).put_model(content, salt=ticket.salt)
        except Retry as error:
            report_unreachable_gateways(client, error)


def read_saved_parameters(ticket: Ticket, path: Path) -> bytes:
    """Read the local copy of a submitted model. Raises Invalid(BAD_TICKET) if it is not the committed model."""
    content = read_file(path, max_bytes=MAX_PARAMETERS_BYTES + MAX_OVERHEAD_BYTES)
    if compute_cid(content) != ticket.parameters_cid:
        raise Invalid(Reason.BAD_TICKET, "the entry that was saved with the ticket has changed")
    return content


def read_saved_model(ticket: Ticket, path: Path) -> bytes:
    """Read the local copy of a submitted model, and decrypt it if it is sealed. Never upload the result."""
    content = read_saved_parameters(ticket, path)
    return content if ticket.seal is None else open_model(content, ticket.seal.key)


async def is_revealed(reader: Reader, project_id: ProjectId, index: SubmissionIndex) -> bool:
    """Return whether a submission has been revealed, that is, whether its model's CID has been published on chain."""
    return bool((await reader.market.fetch_submission(project_id, index)).parameters_cid)


async def _is_committed(client: Client, ticket: Ticket, index: SubmissionIndex) -> bool:
    submission = await retry(lambda: client.reader.market.fetch_stored_submission(ticket.project_id, index))
    return submission.status is SubmissionStatus.COMMITTED


def _require_own_ticket(client: Client, ticket: Ticket) -> None:
    """Raise Invalid(BAD_TICKET) if the saved submission belongs to another account or network."""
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
    """Withdraw all that the contracts owe the account in one currency (ETH or ERC-20), and return the amount."""
    return await withdraw_credit(client, token, to or client.address)
