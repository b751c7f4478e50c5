"""The commit-reveal flow of a submission, shared by the command line and the Python API.

    check ─ seal and price ─ save ticket and file ─ commit and pay the bond ─ upload the file ─ offer it
                                   └─ from here on, `resume_submission` continues after an interruption, in any process

Projects with a gate, and those of older markets, take a plain model instead, which waits for its turn after the commit.
The ticket is on disk before anything is paid, and progress is read from the chain, so nothing is paid twice.
"""

from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from zarathustra.chain.nodes.answers import Refused
from zarathustra.chain.sending.pool import AccountView
from zarathustra.chain.sending.wallet import WalletSender
from zarathustra.core.errors import Invalid, Retry, ZarathustraError
from zarathustra.core.findings import Accepted, Finding, Refusal
from zarathustra.core.outcomes import Outcome
from zarathustra.core.project import Submission, SubmissionStatus
from zarathustra.core.reasons import Reason
from zarathustra.core.types import BlockNumber, ProjectId, SubmissionIndex
from zarathustra.sdk.evaluation.dry_runs import try_model
from zarathustra.sdk.network.client import Client, Reader
from zarathustra.sdk.submissions.attempts import Attempts, fetch_attempts
from zarathustra.sdk.submissions.champion_check import ChampionCheck, TryModel
from zarathustra.sdk.submissions.contributor import (
    check_parameters,
    commit,
    create_ticket,
    find_submission,
    read_saved_model,
    save_or_reuse_ticket,
)
from zarathustra.sdk.submissions.extending import Extender
from zarathustra.sdk.submissions.full_queue import join_queue
from zarathustra.sdk.submissions.notes import save_note, send_saved_note
from zarathustra.sdk.submissions.pricing import MinReward, fetch_pricing
from zarathustra.sdk.submissions.progress import log_result
from zarathustra.sdk.submissions.retrying import Notify, log_notice, retry, skip_repeats
from zarathustra.sdk.submissions.revealing import Revealer
from zarathustra.sdk.submissions.review import Review
from zarathustra.sdk.submissions.sealing import prepare_upload
from zarathustra.sdk.submissions.tickets import Ticket, TicketFolder
from zarathustra.sdk.submissions.winner_key import KeyPublisher

NEVER: Final = BlockNumber(2**64)


@dataclass(frozen=True)
class Standing:
    """The on-chain state of a locally saved submission. `index` is None until the submission is committed.

    `reveal_until` is the last block for the reveal, or None while the reveal period is not running.
    """

    ticket: Ticket
    head: BlockNumber
    index: SubmissionIndex | None = None
    status: SubmissionStatus = SubmissionStatus.NONE
    outcome: Outcome = Outcome.NONE
    reveal_until: BlockNumber | None = None

    @property
    def is_unfinished(self) -> bool:
        """Whether the submission still needs its commit or its reveal."""
        return self.status in (SubmissionStatus.NONE, SubmissionStatus.COMMITTED)

    @property
    def urgency(self) -> tuple[bool, BlockNumber]:
        """Sort key: the earliest reveal deadline first, then queued submissions, then uncommitted ones."""
        return self.index is None, self.reveal_until or NEVER


@dataclass(frozen=True)
class Entered:
    """A submission that has been revealed, forfeited or settled, with the path of its local record (ticket)."""

    path: Path
    ticket: Ticket
    index: SubmissionIndex

    def end(self, tickets: TicketFolder, *, is_final: bool) -> None:
        """Delete the saved copy of the model and, if `is_final`, archive the submission's local record (ticket).

        Call this only after the user has seen the result. Afterwards, submitting the same model starts a new submission
        and pays a new bond.
        """
        if is_final:
            tickets.finish(self.path)
        else:
            tickets.forget_parameters(self.ticket)


Tell = Callable[[Path, Standing], None]


def tell_nobody(_path: Path, _standing: Standing) -> None:
    """Progress callback that does nothing."""


async def fetch_standing(reader: Reader, ticket: Ticket) -> Standing:
    """Read the on-chain state of the submission that a local ticket file describes."""
    index = await find_submission(reader, ticket)
    if index is None:
        return Standing(ticket, await reader.tasks.fetch_block_number())
    return await _fetch_submission(reader, ticket, index)


async def _fetch_submission(reader: Reader, ticket: Ticket, index: SubmissionIndex) -> Standing:
    stored = await reader.market.fetch_stored_submission(ticket.project_id, index)
    is_hidden = stored.status is SubmissionStatus.COMMITTED
    last = await reader.market.fetch_reveal_end(ticket.project_id, index) if is_hidden else None
    head = await reader.tasks.fetch_block_number()
    return Standing(ticket, head, index, stored.status, stored.outcome, last)


async def enter(  # noqa: PLR0913  (the options are keywords)
    client: Client,
    tickets: TicketFolder,
    project_id: ProjectId,
    parameters: bytes,
    tell: Tell = tell_nobody,
    *,
    notify: Notify = log_notice,
    score: TryModel = try_model,
    accepted: Accepted = frozenset(),
    findings: Sequence[Finding] = (),
    queue_seconds: float = 0,
    note: str = "",
    min_reward: MinReward = None,
) -> Entered:
    """Submit a model: validate it, pay the bond, and return once it is revealed, forfeited or final.

    Until the caller calls `end` on the result, submitting the same model again continues the same submission, even from
    another process. Raises Invalid before anything is saved or paid if operators or the contracts would reject the
    model, and Refusal as `Review` does, which also decides on the `findings` of the model's conversion. If the queue is
    full, this waits up to `queue_seconds` for a free slot, and then repeats all checks. `min_reward` overrides a sealed
    model's price.
    """
    check = ChampionCheck(client.reader, tickets, skip_repeats(notify), score)

    async def submit() -> Entered:
        review = Review(await fetch_pricing(check, project_id, min_reward), accepted, findings)
        path, ticket = await _validate_and_save_model(client, tickets, project_id, parameters, review)
        save_note(tickets, ticket, note, check.notify)
        return await _commit_and_reveal(client, tickets, path, ticket, tell, notify=notify, score=score)

    return await join_queue(client.reader, project_id, submit, notify, seconds=queue_seconds)


async def commit_model(  # noqa: PLR0913  (the options are keywords)
    client: Client,
    tickets: TicketFolder,
    project_id: ProjectId,
    parameters: bytes,
    notify: Notify = log_notice,
    *,
    score: TryModel = try_model,
    accepted: Accepted = frozenset(),
    findings: Sequence[Finding] = (),
    note: str = "",
    min_reward: MinReward = None,
) -> SubmissionIndex:
    """Commit to a model and pay the bond, without revealing it. Call `resume_submission` afterwards to reveal it.

    Raises Invalid before anything is saved or paid, as `enter` does.
    """
    check = ChampionCheck(client.reader, tickets, notify, score)

    async def submit() -> SubmissionIndex:
        review = Review(await fetch_pricing(check, project_id, min_reward), accepted, findings)
        path, ticket = await _validate_and_save_model(client, tickets, project_id, parameters, review)
        save_note(tickets, ticket, note, notify)
        return await _commit(client, tickets, path, ticket, notify)

    return await join_queue(client.reader, project_id, submit, notify)


async def wait_until_settled(
    client: Client, tickets: TicketFolder, entered: Entered, *, max_extensions: int | None = None
) -> Submission:
    """Wait for a submission's verdict and a winner's key, log its reward, and archive its ticket."""
    ticket, place = entered.ticket, (entered.ticket.project_id, entered.index)
    final = await Extender(client, *place, limit=max_extensions).wait_for_outcome()
    await KeyPublisher(client, *place, ticket.key).wait()
    await log_result(client.reader, *place)
    await send_saved_note(client, tickets, ticket, entered.index)
    entered.end(tickets, is_final=True)
    return final


async def find_ticket(
    client: Client, tickets: TicketFolder, project_id: ProjectId, index: SubmissionIndex
) -> tuple[Path, Ticket] | None:
    """Return the local record (ticket) of an unfinished submission with its path, or None if this machine has none."""
    for path, ticket in tickets.list_open(client.reader.deployment, client.address).tickets:
        if ticket.project_id == project_id and await find_submission(client.reader, ticket) == index:
            return path, ticket
    return None


async def _validate_and_save_model(
    client: Client, tickets: TicketFolder, project_id: ProjectId, parameters: bytes, review: Review
) -> tuple[Path, Ticket]:
    """Validate a model, and save its file on disk together with all that is needed to reveal it."""
    reader = client.reader
    known = [path for path, _ticket in tickets.list_open(reader.deployment, client.address).tickets]
    model = await check_parameters(client, project_id, parameters)
    if client.writer is not None:
        await reader.artefacts.probe()  # the account's own IPFS node must accept the model after the commit
    upload = await prepare_upload(client, tickets, project_id, model)

    async def approve(attempts: Attempts) -> Ticket:
        if attempts.pending is None:
            return await review.approve(model, attempts, attempts.ticket)
        if offer := await reader.market.fetch_offer(project_id, attempts.pending):
            return attempts.ticket.with_price(offer.price, offer.paid_limit)
        return await review.restore_price(model, attempts.ticket)

    if review.is_hopeless:  # so refuse before any wait for a slot, and before a token's allowance is set
        await approve(
            await fetch_attempts(client, await create_ticket(client, project_id, upload.cid, seal=upload.seal))
        )
    path, ticket = await save_or_reuse_ticket(
        client, tickets, project_id, upload.cid, upload.content, known=known, seal=upload.seal, approve=approve
    )
    if path in known:
        await _check_unpaid_ticket(client, tickets, path, ticket, review)
    tickets.add_accepted(ticket, review.accepted)
    return path, await review.pricing.update_price(path, ticket)


async def _check_unpaid_ticket(
    client: Client, tickets: TicketFolder, path: Path, ticket: Ticket, review: Review
) -> None:
    """Repeat the review for a ticket that an interrupted command saved, and archive the ticket if that stops it."""

    async def is_unpaid() -> bool:
        return await find_submission(client.reader, ticket) is None and not await _may_be_paid(client, tickets, ticket)

    model = tickets.find_parameters(ticket)
    if model is None or not await is_unpaid():
        return
    try:
        await review.approve(read_saved_model(ticket, model), await fetch_attempts(client, ticket), ticket)
    except Refusal:
        # Another process may have paid during the check, and its transaction may be mined between two of these reads.
        if await is_unpaid() and await find_submission(client.reader, ticket) is None:
            tickets.finish(path)
            raise


async def resume_submission(
    client: Client,
    tickets: TicketFolder,
    path: Path,
    ticket: Ticket,
    tell: Tell = tell_nobody,
    *,
    notify: Notify = log_notice,
    score: TryModel = try_model,
) -> Entered:
    """Resume a submission that is saved on disk, and return once it is revealed, forfeited or final.

    The commitment and the bond are sent first if they are not on chain yet, unless `Review` stops that for a finding
    that the ticket has not accepted. Outages are retried.

    The callback `tell` gets the submission's state before and after the commit, and `notify` gets all other progress
    messages. If another model becomes the project's best meanwhile, `score` is called to test whether this model can
    still win.

    Errors have the details `ticket`, `index` and `reveal_until`. If the model's file is missing and could not be
    uploaded, this raises Invalid(BAD_TICKET) before paying.
    """
    check = ChampionCheck(client.reader, tickets, notify, score)
    pricing = await retry(lambda: fetch_pricing(check, ticket.project_id), notify)
    await retry(lambda: _check_unpaid_ticket(client, tickets, path, ticket, Review(pricing)), notify)
    priced = await retry(lambda: pricing.update_price(path, ticket), notify)
    return await _commit_and_reveal(client, tickets, path, priced, tell, notify=notify, score=score)


async def _commit_and_reveal(
    client: Client, tickets: TicketFolder, path: Path, ticket: Ticket, tell: Tell, *, notify: Notify, score: TryModel
) -> Entered:
    standing = await retry(lambda: fetch_standing(client.reader, ticket), notify)
    tell(path, standing)
    try:
        # Only its author has a sealed file, whereas a plain model may be on IPFS.
        needs_file = standing.is_unfinished if ticket.seal else standing.index is None and client.writer is None
        if needs_file and tickets.find_parameters(ticket) is None:
            raise Invalid(Reason.BAD_TICKET, "the ticket's entry is missing: submit its file again")
        index = await _commit(client, tickets, path, ticket, notify)
        standing = await retry(
            lambda: _fetch_submission(client.reader, ticket, index), notify, is_fatal=_is_never_fatal
        )
        tell(path, standing)
        index = await Revealer(client, tickets, ticket, notify, score).run()
        await send_saved_note(client, tickets, ticket, index, notify)  # not earlier: it may disclose the method
        return Entered(path, ticket, index)
    except ZarathustraError as error:
        with suppress(Retry):  # otherwise report the last known state
            standing = await fetch_standing(client.reader, ticket)
        facts = {"ticket": path, "index": standing.index, "reveal_until": standing.reveal_until}
        error.details |= {name: value for name, value in facts.items() if value is not None}
        raise


def _is_never_fatal(_error: ZarathustraError) -> bool:
    return False  # an RPC node that has not seen the commit yet reports an unknown submission


async def _commit(client: Client, tickets: TicketFolder, path: Path, ticket: Ticket, notify: Notify) -> SubmissionIndex:
    """Send the commit transaction, and retry during outages, because an unanswered request may have paid the bond.

    If the commit is rejected, the submission's ticket is archived.
    """

    def is_fatal(error: ZarathustraError) -> bool:
        return isinstance(error, Invalid | Refused) or isinstance(client.sender, WalletSender)  # never prompt twice

    try:
        return await retry(lambda: commit(client, ticket, tickets.open_payment(ticket)), notify, is_fatal=is_fatal)
    except ZarathustraError as error:
        if error.reason is Reason.BAD_TICKET:
            raise
        may_be_paid = await retry(lambda: _may_be_paid(client, tickets, ticket), notify)
        index = await retry(lambda: find_submission(client.reader, ticket), notify)
        if index is not None:
            return index
        if not may_be_paid:
            tickets.finish(path)  # or a later `resume` would pay for a submission that was reported as failed
            error.add_note("No bond was paid, and `submission resume` will not pay it. Submit again to retry.")
        raise


async def _may_be_paid(client: Client, tickets: TicketFolder, ticket: Ticket) -> bool:
    """Return whether a sponsor, an external wallet or a pending transaction could still pay this submission's bond."""
    if tickets.is_left_to_payer(ticket) or tickets.open_payment(ticket).is_begun:
        return True
    account = AccountView(client.reader.rpc, client.address)
    return await account.count_mined() < await account.count_pending()
