"""Seals a model for its submission, or rebuilds the sealed file of a submission that has already begun.

A sealed file depends only on the model, its key and the operators' keys. The model's key is derived from the account's
key, so any machine can rebuild the file. An external wallet gets a random key instead, which only its tickets hold.
"""

import asyncio
import secrets
from dataclasses import dataclass, field, replace

from zarathustra.chain.operator_keys import OperatorKeysReader
from zarathustra.core.project import SubmissionStatus
from zarathustra.core.sealing import KEY_BYTES, Recipients, Seller
from zarathustra.core.types import Cid, ProjectId
from zarathustra.formats.sealed_model import hash_key, seal_model
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.projects.recipients import fetch_recipients
from zarathustra.sdk.submissions.attempts import fetch_attempts
from zarathustra.sdk.submissions.contributor import create_ticket, find_submission
from zarathustra.sdk.submissions.recipients import are_outdated
from zarathustra.sdk.submissions.tickets import Seal, TicketFolder
from zarathustra.store.unixfs import compute_cid


@dataclass(frozen=True)
class Upload:
    """The file that a submission commits to and uploads. In a project that takes plain models, `seal` is None.

    `content` is empty if the file is offered already, and cannot be rebuilt.
    """

    cid: Cid
    content: bytes = field(repr=False)
    seal: Seal | None = None


async def prepare_upload(client: Client, tickets: TicketFolder, project_id: ProjectId, model: bytes) -> Upload:
    """Return the file for a model's submission, which is sealed wherever the project allows that.

    Raises Invalid(QUORUM_UNREACHABLE) if a new file is needed, and too few operators could read it.
    """
    model_cid = compute_cid(model)
    if not await client.reader.market.fetch_is_sealed(project_id):
        return Upload(model_cid, model)
    seller = Seller(client.reader.deployment.get_market(project_id).address, project_id, client.address)
    sealer = _Sealer(client, tickets, seller, model, model_cid, _choose_key(client, tickets, seller, model, model_cid))
    if upload := await sealer.rebuild_from_ticket() or await sealer.rebuild_from_chain():
        return upload
    quorum_bps = (await client.reader.market.fetch_stored_project(project_id)).quorum_bps
    return await sealer.seal(await fetch_recipients(client.reader, quorum_bps))


def _choose_key(client: Client, tickets: TicketFolder, seller: Seller, model: bytes, model_cid: Cid) -> bytes:
    """Return the same key for every attempt with one model, because its hash identifies earlier verdicts."""
    chain_id = client.reader.deployment.chain_id
    if client.derive_model_key is not None:
        return client.derive_model_key(chain_id, seller, model)
    for ticket in tickets.list_all(chain_id, seller.project_id):
        if ticket.seal and (ticket.seller, ticket.model_cid) == (seller, model_cid):
            return ticket.seal.key
    return secrets.token_bytes(KEY_BYTES)


@dataclass(frozen=True)
class _Sealer:
    """One model with its key."""

    client: Client
    tickets: TicketFolder
    seller: Seller
    model: bytes = field(repr=False)
    model_cid: Cid
    key: bytes = field(repr=False)

    async def seal(self, recipients: Recipients) -> Upload:
        content = await asyncio.to_thread(seal_model, self.model, self.key, self.seller, recipients)
        return Upload(compute_cid(content), content, Seal(self.model_cid, self.key, recipients))

    async def rebuild_from_ticket(self) -> Upload | None:
        """Rebuild the file of an open ticket for this model, unless that ticket is of no more use."""
        reader, project_id = self.client.reader, self.seller.project_id
        for _path, ticket in self.tickets.list_open(reader.deployment, self.client.address).tickets:
            if ticket.seal is None or (ticket.project_id, ticket.model_cid) != (project_id, self.model_cid):
                continue
            if (index := await find_submission(reader, ticket)) is None:
                is_over = await are_outdated(reader, project_id, ticket.seal.recipients)
            else:
                stored = await reader.market.fetch_stored_submission(project_id, index)
                is_over = stored.status is SubmissionStatus.FINAL and self.tickets.find_parameters(ticket) is None
            if not is_over:
                upload = await replace(self, key=ticket.seal.key).seal(ticket.seal.recipients)
                return _match(upload, ticket.parameters_cid)
        return None

    async def rebuild_from_chain(self) -> Upload | None:
        """Rebuild the file of a pending submission whose ticket is on another machine.

        The operators may have changed since, so this tries each of their recent lists of keys.
        """
        reader, project_id = self.client.reader, self.seller.project_id
        if self.client.derive_salt is None:
            return None
        offered, has_commit = await self._search_pending()
        if offered is None and not has_commit:
            return None
        head, upload = await reader.tasks.fetch_block_number(), None
        for recipients in await OperatorKeysReader(reader.rpc, reader.deployment).fetch_valid_recipients(head):
            upload = await self.seal(recipients)
            ticket = await create_ticket(self.client, project_id, upload.cid)
            if (await fetch_attempts(self.client, ticket)).pending is not None:
                return upload
        return _match(upload, offered) if upload and offered else None

    async def _search_pending(self) -> tuple[Cid | None, bool]:
        """Return the CID of this model's pending offer, if any, and whether a commit without a ticket may be its."""
        market, project_id = self.client.reader.market, self.seller.project_id
        chain_id, has_commit = self.client.reader.deployment.chain_id, False
        for index, stored in (await market.fetch_submissions_of(project_id, self.client.address)).items():
            if stored.status is SubmissionStatus.COMMITTED:
                has_commit = has_commit or not self.tickets.has_ticket(chain_id, project_id, stored.content)
            elif stored.status is not SubmissionStatus.FINAL:
                offer = await market.fetch_offer(project_id, index)
                if offer is not None and offer.key_hash == hash_key(self.key):
                    return await market.fetch_parameters_cid(project_id, index), has_commit
        return None, has_commit


def _match(upload: Upload, cid: Cid) -> Upload:
    """Return the upload for a submission with this CID. It has no content if that was sealed for other operators."""
    return upload if upload.cid == cid else Upload(cid, b"", upload.seal)
