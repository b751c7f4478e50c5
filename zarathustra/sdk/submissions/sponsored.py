"""Sponsored submissions: another account pays the bond, while the reward and the credit go to the author.

The author signs the commitment and the payer's address, which reveal nothing about the model, and keeps the ticket. The
payer gets back what is left of the bond. The author then reveals as usual, or signs the reveal too (see
`signed_reveals.py`) and never needs any ETH.
"""

import json
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.nodes.quantities import format_data
from zarathustra.core.digests import Domain, entry_digest
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, BlockNumber, Digest, ProjectId, SubmissionIndex
from zarathustra.files.user_files import read_text
from zarathustra.sdk.accounts.payments import prepare_payment
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.submissions.attempts import fetch_attempts
from zarathustra.sdk.submissions.champion_check import ChampionCheck
from zarathustra.sdk.submissions.contributor import (
    REORGANISED_BLOCKS,
    check_parameters,
    create_ticket,
    find_open_tickets,
    is_unfinished,
)
from zarathustra.sdk.submissions.retrying import log_notice
from zarathustra.sdk.submissions.tickets import Ticket, TicketFolder, parse_document, parse_hex_field, parse_uint_field
from zarathustra.signing.ecdsa import sign_digest
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.store.unixfs import compute_cid

FORMAT: Final = "signed-entry/1"
MAX_BYTES: Final = 64 * 1024  # a contract's signature may be long
COMMITMENT_LENGTH: Final = 32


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

    @property
    def digest(self) -> Digest:
        """The digest that the author signs."""
        return entry_digest(Domain(self.chain_id, self.market), self.commitment, self.payer)


async def prepare_entry(
    client: Client, tickets: TicketFolder, project_id: ProjectId, parameters: bytes, *, force: bool = False
) -> Ticket:
    """Save a submission whose bond a sponsor will pay, and return its local record (ticket). This needs no ETH.

    If an unfinished submission of the same model exists, its ticket is reused. `submission resume` will not pay this
    ticket's bond. Raises Invalid if operators would reject the model, and as `ChampionCheck` does.
    """
    parameters = await check_parameters(client, project_id, parameters)
    cid = compute_cid(parameters)
    for _path, ticket in find_open_tickets(client, tickets, project_id, cid):
        if await is_unfinished(client.reader, ticket):
            break
    else:
        attempts = await fetch_attempts(client, await create_ticket(client, project_id, cid))
        if attempts.pending is not None:
            why = f"this model is already submission {attempts.pending}: submit it again to continue"
            raise Invalid(Reason.WRONG_PHASE, why)
        await ChampionCheck(client.reader, tickets, log_notice, force=force).run(parameters, attempts)
        ticket = attempts.ticket
        tickets.leave_to_payer(ticket)  # written first, so that `resume` cannot pay after a crash here
        tickets.create(ticket, parameters)
    tickets.leave_to_payer(ticket)
    return ticket


def sign_entry(key: EcdsaSecretKey, ticket: Ticket, payer: Address) -> SignedEntry:
    """Sign, with the author's key, the permission for `payer` to submit the author's commitment and pay the bond."""
    entry = build_entry(ticket, payer)
    return build_entry(ticket, payer, signature=sign_digest(key, entry.digest))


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


async def pay_entry(client: Client, entry: SignedEntry) -> SubmissionIndex:
    """Submit another author's model commitment and pay its bond, as a sponsor. Return the submission's index.

    `entry` is the author's signed permission. A repeated call pays nothing.

    Raises Invalid(BAD_TICKET) if the entry names another payer or network, and Invalid if the balance is too low or the
    token approval fails.
    """
    deployment, market = client.reader.deployment, client.reader.market
    if not deployment.has_project(entry.chain_id, entry.market, entry.project_id) or entry.payer != client.address:
        raise Invalid(
            Reason.BAD_TICKET,
            "this entry was signed for another payer or another network",
            payer=format_address(entry.payer),
            chain_id=entry.chain_id,
        )
    first = BlockNumber(max(deployment.deployed_at, entry.drawn_at - REORGANISED_BLOCKS))
    index = await market.find_submission(entry.project_id, entry.commitment, first)
    if index is not None:
        return index
    project = await market.fetch_stored_project(entry.project_id)
    value = await prepare_payment(client, project.token, project.bond, to=entry.market)
    return await client.market.commit_for(
        entry.project_id, entry.commitment, entry.author, entry.signature, value=value
    )


def encode_entry(entry: SignedEntry) -> str:
    """Serialize an author's signed permission for a sponsored submission as JSON."""
    document = {
        "format": FORMAT,
        "chain_id": entry.chain_id,
        "market": format_address(entry.market),
        "project_id": entry.project_id,
        "commitment": format_data(entry.commitment),
        "author": format_address(entry.author),
        "payer": format_address(entry.payer),
        "drawn_at": entry.drawn_at,
        "signature": format_data(entry.signature),
    }
    return json.dumps(document, indent=2) + "\n"


def load_entry(path: Path) -> SignedEntry:
    """Read a signed entry from a file. The signature is not verified here; the contract does that.

    Raises Invalid(BAD_TICKET) if the file is malformed, and Invalid(UNREADABLE | OVERSIZE) if it cannot be read.
    """
    document = parse_document(read_text(path, max_bytes=MAX_BYTES), FORMAT)
    return SignedEntry(
        chain_id=parse_uint_field(document, "chain_id"),
        market=Address(parse_hex_field(document, "market", 20)),
        project_id=ProjectId(parse_uint_field(document, "project_id")),
        commitment=parse_hex_field(document, "commitment", COMMITMENT_LENGTH),
        author=Address(parse_hex_field(document, "author", 20)),
        payer=Address(parse_hex_field(document, "payer", 20)),
        drawn_at=BlockNumber(parse_uint_field(document, "drawn_at")),
        signature=parse_hex_field(document, "signature"),
    )
