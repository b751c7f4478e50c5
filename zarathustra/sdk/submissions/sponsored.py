"""Sponsored submissions: another account pays the bond, while the reward and the credit go to the author.

The author signs the commitment and the payer's address, and keeps the ticket. The payer gets back what is left of the
bond. The payer can read the model in neither format:

    signed-entry/1    JSON. The author later reveals the plain model, or signs that too (see `signed_reveals.py`)
    signed-entry/2    JSON that adds the signed offer, then SEPARATOR, then the sealed file. The time to offer runs from
                      the payment, so the payer sends the offer at once, and the author has nothing more to do
"""

import json
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Final

from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.nodes.quantities import format_data
from zarathustra.core.digests import Domain, entry_digest
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Accepted, Finding
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, BlockNumber, Digest, EcdsaSignature, ProjectId, SubmissionIndex
from zarathustra.formats.sealed_model import read_header
from zarathustra.sdk.accounts.payments import prepare_payment
from zarathustra.sdk.evaluation.dry_runs import try_model
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.projects.quotes import quote_submission, validate_funds
from zarathustra.sdk.submissions.attempts import fetch_attempts
from zarathustra.sdk.submissions.champion_check import ChampionCheck, TryModel
from zarathustra.sdk.submissions.contributor import (
    REORGANISED_BLOCKS,
    check_parameters,
    create_ticket,
    find_open_tickets,
    find_submission,
    is_unfinished,
    probe_upload,
    read_saved_parameters,
    validate_offer_terms,
)
from zarathustra.sdk.submissions.pricing import MinReward, fetch_pricing
from zarathustra.sdk.submissions.recipients import validate_recipients
from zarathustra.sdk.submissions.retrying import Notify, log_notice
from zarathustra.sdk.submissions.review import Review
from zarathustra.sdk.submissions.sealing import prepare_upload
from zarathustra.sdk.submissions.signed_reveals import (
    SEPARATOR,
    SignedReveal,
    compute_offer_digest,
    describe_public_ticket,
    parse_public_ticket,
    read_packed,
    send_reveal,
    validate_packed_model,
)
from zarathustra.sdk.submissions.tickets import Ticket, TicketFolder, parse_document, parse_hex_field, parse_uint_field
from zarathustra.signing.ecdsa import sign_digest
from zarathustra.signing.keys import EcdsaSecretKey

FORMAT: Final = "signed-entry/1"
OFFER_FORMAT: Final = "signed-entry/2"
COMMITMENT_LENGTH: Final = 32


@dataclass(frozen=True)
class SignedOffer:
    """A sealed file with its author's signature of `compute_offer_digest`. The ticket lacks the model's key."""

    ticket: Ticket
    signature: bytes
    file: bytes = field(repr=False)


@dataclass(frozen=True)
class SignedEntry:
    """An author's signed permission for `payer` to submit the author's commitment and pay the bond.

    `signature` is an ECDSA or ERC-1271 signature. `drawn_at` is the block number at which the author created the
    commitment; searches for the submission start near that block.
    """

    chain_id: int
    market: Address
    project_id: ProjectId
    commitment: bytes
    author: Address
    payer: Address
    drawn_at: BlockNumber
    signature: bytes
    offer: SignedOffer | None = None

    @property
    def digest(self) -> Digest:
        """The digest that the author signs."""
        return entry_digest(Domain(self.chain_id, self.market), self.commitment, self.payer)


async def prepare_entry(
    client: Client,
    tickets: TicketFolder,
    project_id: ProjectId,
    parameters: bytes,
    *,
    score: TryModel = try_model,
    accepted: Accepted = frozenset(),
    findings: Sequence[Finding] = (),
    min_reward: MinReward = None,
) -> Ticket:
    """Save a submission whose bond a sponsor will pay, and return its local record (ticket). This needs no ETH.

    If an unfinished submission of the same model exists, its ticket is reused. `submission resume` will not pay this
    ticket's bond. Raises Invalid if operators would reject the model, and Refusal as `Review` does.
    """
    check = ChampionCheck(client.reader, tickets, log_notice, score)
    model = await check_parameters(client, project_id, parameters)
    pricing = await fetch_pricing(check, project_id, min_reward)
    review = Review(pricing, accepted, findings)
    upload = await prepare_upload(client, tickets, project_id, model)
    for path, ticket in find_open_tickets(client, tickets, project_id, upload.cid):
        if await is_unfinished(client.reader, ticket):
            if await find_submission(client.reader, ticket) is None:
                await review.approve(model, await fetch_attempts(client, ticket), ticket)
            tickets.add_accepted(ticket, accepted)
            tickets.leave_to_payer(ticket)
            tickets.keep_parameters(ticket, upload.content)
            return await pricing.update_price(path, ticket)
    attempts = await fetch_attempts(client, await create_ticket(client, project_id, upload.cid, seal=upload.seal))
    if attempts.pending is not None:
        why = f"this model is already submission {attempts.pending}: submit it again to continue"
        raise Invalid(Reason.WRONG_PHASE, why)
    ticket = await review.approve(model, attempts, attempts.ticket)
    tickets.add_accepted(ticket, accepted)
    tickets.leave_to_payer(ticket)  # written first, so that `resume` cannot pay after a crash here
    return await pricing.update_price(tickets.create(ticket, upload.content), ticket)


def sign_entry(key: EcdsaSecretKey, ticket: Ticket, payer: Address, tickets: TicketFolder | None = None) -> SignedEntry:
    """Sign, with the author's key, the permission for `payer` to submit the author's commitment and pay the bond.

    Given the folder with a sealed model's file, the entry includes that file and its signed offer.
    """
    entry = build_entry(ticket, payer)
    entry = replace(entry, signature=sign_digest(key, entry.digest))
    if ticket.offer is None or tickets is None or (path := tickets.find_parameters(ticket)) is None:
        return entry
    signature = sign_digest(key, compute_offer_digest(ticket, ticket.offer))
    return replace(entry, offer=SignedOffer(replace(ticket, seal=None), signature, read_saved_parameters(ticket, path)))


def build_entry(ticket: Ticket, payer: Address, *, signature: bytes = b"") -> SignedEntry:
    """Build a sponsored submission for an author who signs its `digest` externally, such as an ERC-1271 wallet."""
    return SignedEntry(
        chain_id=ticket.chain_id,
        market=ticket.market,
        project_id=ticket.project_id,
        commitment=ticket.commitment,
        author=ticket.contributor,
        payer=payer,
        drawn_at=ticket.drawn_at,
        signature=signature,
    )


async def pay_entry(client: Client, entry: SignedEntry, notify: Notify = log_notice) -> SubmissionIndex:
    """Submit another author's model commitment and pay its bond, as a sponsor. Return the submission's index.

    `entry` is the author's signed permission. If it has an offer, that is uploaded and sent too. A repeated call pays
    nothing, and continues an interrupted one.

    Raises Invalid(BAD_TICKET) if the entry names another payer or network, and Invalid if the balance is too low, the
    token approval fails, or too few operators could read the model.
    """
    deployment = client.reader.deployment
    if not deployment.has_project(entry.chain_id, entry.market, entry.project_id) or entry.payer != client.address:
        raise Invalid(
            Reason.BAD_TICKET,
            "this entry was signed for another payer or another network",
            payer=format_address(entry.payer),
            chain_id=entry.chain_id,
        )
    index = await _commit_for(client, entry)
    if offer := entry.offer:
        await send_reveal(
            client, SignedReveal(offer.ticket, index, EcdsaSignature(offer.signature), offer.file), notify
        )
    return index


async def _commit_for(client: Client, entry: SignedEntry) -> SubmissionIndex:
    reader, offer = client.reader, entry.offer
    if offer is not None:
        index = await find_submission(reader, offer.ticket)
    else:
        first = BlockNumber(max(reader.deployment.deployed_at, entry.drawn_at - REORGANISED_BLOCKS))
        index = await reader.market.find_submission(entry.project_id, entry.commitment, first)
    if index is not None:
        return index
    project = await reader.market.fetch_stored_project(entry.project_id)
    if offer is not None:
        cure = "ask its author to run `sign-entry` again"
        validate_offer_terms(project, offer.ticket.offer, cure=cure)
        await validate_recipients(reader, entry.project_id, read_header(offer.file).recipients, cure=cure)
        validate_funds(await quote_submission(reader, client.address, entry.project_id))
        await (reader.artefacts.probe() if client.writer else probe_upload(reader, entry.project_id, len(offer.file)))
    value = await prepare_payment(client, project.token, project.bond, to=entry.market)
    return await client.market.commit_for(
        entry.project_id, entry.commitment, entry.author, entry.signature, value=value
    )


def pack_entry(entry: SignedEntry) -> bytes:
    """Serialize an author's signed permission for its file: the JSON, followed by an offer's sealed model."""
    document: dict[str, object] = {
        "format": FORMAT if entry.offer is None else OFFER_FORMAT,
        "chain_id": entry.chain_id,
        "market": format_address(entry.market),
        "project_id": entry.project_id,
        "commitment": format_data(entry.commitment),
        "author": format_address(entry.author),
        "payer": format_address(entry.payer),
        "drawn_at": entry.drawn_at,
        "signature": format_data(entry.signature),
    }
    if offer := entry.offer:
        document |= {**describe_public_ticket(offer.ticket), "offer_signature": format_data(offer.signature)}
    text = json.dumps(document, indent=2) + "\n"
    return text.encode() + (SEPARATOR + offer.file if offer else b"")


def load_entry(path: Path) -> SignedEntry:
    """Read a signed entry from a file. The signatures are not verified here; the contract does that.

    Raises Invalid(BAD_TICKET) if the file is malformed, and Invalid(UNREADABLE | OVERSIZE) if it cannot be read.
    """
    text, file = read_packed(path)
    document = parse_document(text, FORMAT, OFFER_FORMAT)
    entry = SignedEntry(
        chain_id=parse_uint_field(document, "chain_id"),
        market=Address(parse_hex_field(document, "market", 20)),
        project_id=ProjectId(parse_uint_field(document, "project_id")),
        commitment=parse_hex_field(document, "commitment", COMMITMENT_LENGTH),
        author=Address(parse_hex_field(document, "author", 20)),
        payer=Address(parse_hex_field(document, "payer", 20)),
        drawn_at=BlockNumber(parse_uint_field(document, "drawn_at")),
        signature=parse_hex_field(document, "signature"),
    )
    if document["format"] == FORMAT:
        return entry
    offer = SignedOffer(
        parse_public_ticket(document, is_offer=True), parse_hex_field(document, "offer_signature"), file or b""
    )
    validate_packed_model(offer.ticket, offer.file, path)
    if build_entry(offer.ticket, entry.payer, signature=entry.signature) != entry:
        raise Invalid(Reason.BAD_TICKET, "the offer in the file belongs to another entry", path=path)
    return replace(entry, offer=offer)
