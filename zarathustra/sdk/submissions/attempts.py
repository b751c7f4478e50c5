"""Derives a submission's ticket from the account's key, so that the key and the model restore it on any machine.

The salt is an HMAC of the file's CID and of the number of times that the account has entered that file. Without
the key, a commitment therefore says nothing about its model, even if an earlier attempt has made that model public.
"""

from collections.abc import Mapping
from dataclasses import dataclass, replace

from zarathustra.chain.stored import StoredSubmission
from zarathustra.core.digests import cid_hash
from zarathustra.core.project import SubmissionStatus
from zarathustra.core.types import BlockNumber, Cid, SubmissionIndex
from zarathustra.formats.sealed_model import hash_key
from zarathustra.sdk.network.client import Client, Reader
from zarathustra.sdk.submissions.tickets import Ticket


@dataclass(frozen=True)
class Attempts:
    """An account's submissions of one model to one project.

    `ticket` belongs to the `pending` submission if there is one, and otherwise to the next attempt. `unrecognized` has
    the commitments of the account's other unrevealed submissions.
    """

    ticket: Ticket
    pending: SubmissionIndex | None
    finished: Mapping[SubmissionIndex, StoredSubmission]
    unrecognized: Mapping[SubmissionIndex, bytes]


async def fetch_attempts(client: Client, new: Ticket) -> Attempts:
    """Search the contract's storage for the model of a new ticket. With an external wallet, its random salt stays."""
    own = await client.reader.market.fetch_submissions_of(new.project_id, client.address)
    attempts = await _match_file(client, new, own)
    if new.seal is None:
        return attempts
    # An earlier attempt may have been sealed for other operators. It is then another file, but has the same key.
    finished = dict(attempts.finished)
    for index, stored in own.items():
        if stored.status is SubmissionStatus.FINAL and index not in finished:
            offer = await client.reader.market.fetch_offer(new.project_id, index)
            if offer is not None and offer.key_hash == hash_key(new.seal.key):
                finished[index] = stored
    return replace(attempts, finished=dict(sorted(finished.items())))


async def _match_file(client: Client, new: Ticket, own: Mapping[SubmissionIndex, StoredSubmission]) -> Attempts:
    revealed = {index: stored for index, stored in own.items() if stored.content == cid_hash(new.parameters_cid)}
    if (derive_salt := client.derive_salt) is None:
        judged = {index: stored for index, stored in revealed.items() if stored.status is SubmissionStatus.FINAL}
        return Attempts(new, None, judged, {})

    def derive_ticket(*, earlier_attempts: int) -> Ticket:
        label = Cid(f"{new.parameters_cid}/{earlier_attempts}")
        return replace(new, salt=derive_salt(new.chain_id, new.market, new.project_id, label))

    possible_tickets = (derive_ticket(earlier_attempts=count) for count in range(len(own) + 1))
    by_commitment = {ticket.commitment: ticket for ticket in possible_tickets}
    finished: dict[SubmissionIndex, StoredSubmission] = {}
    unrecognized: dict[SubmissionIndex, bytes] = {}
    for index, stored in own.items():
        is_same_model = stored.content in by_commitment or index in revealed
        if is_same_model and stored.status is not SubmissionStatus.FINAL:
            # A reveal overwrites the commitment on chain. The number of attempts before this one still gives its salt.
            ticket = by_commitment.get(stored.content) or derive_ticket(earlier_attempts=len(finished))
            return Attempts(await _backdate(client.reader, ticket, index), index, finished, unrecognized)
        if is_same_model:
            finished[index] = stored
        elif stored.status is SubmissionStatus.COMMITTED:
            unrecognized[index] = stored.content
    next_ticket = derive_ticket(earlier_attempts=len(finished))
    return Attempts(next_ticket, None, finished, unrecognized)


async def _backdate(reader: Reader, ticket: Ticket, index: SubmissionIndex) -> Ticket:
    """Date a restored ticket so that `find_submission`, which searches back from the newest submission, reaches it."""
    count = (await reader.market.fetch_stored_project(ticket.project_id)).submission_count
    queue = map(SubmissionIndex, range(index, max(count, index + 1)))
    blocks = [(await reader.market.fetch_stored_submission(ticket.project_id, queued)).since for queued in queue]
    return replace(ticket, drawn_at=BlockNumber(min(blocks) - 1))
