"""Signed reveals and offers, which any account can send for a contributor who is offline or has no ETH.

The file also holds what the sender uploads. Anyone with the file can send it, but can do nothing else. It shows them a
plain model, but not a sealed one, because it lacks the key.

    signed-reveal/1    JSON; operators must be able to fetch the model from somewhere else
    signed-reveal/2    the same JSON, then SEPARATOR, then the model's bytes
    signed-reveal/3    an offer: JSON that adds its `OfferTerms`, then optionally SEPARATOR and the sealed file
"""

import json
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import Any, Final

from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.nodes.quantities import format_data
from zarathustra.core.digests import Domain, offer_digest, reveal_digest
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Digest, EcdsaSignature, SubmissionIndex
from zarathustra.files.reading import read_file
from zarathustra.files.user_files import read_text
from zarathustra.formats.limits import MAX_PARAMETERS_BYTES
from zarathustra.formats.sealed_model import MAX_OVERHEAD_BYTES
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.submissions.contributor import show
from zarathustra.sdk.submissions.retrying import Notify, can_never_reveal, log_notice, retry
from zarathustra.sdk.submissions.tickets import (
    OfferTerms,
    Ticket,
    describe_commitment,
    parse_document,
    parse_hex_field,
    parse_offer_amounts,
    parse_ticket,
    parse_uint_field,
)
from zarathustra.sdk.submissions.turns import fetch_turn
from zarathustra.signing.ecdsa import SIGNATURE_LENGTH, recover_address, sign_digest
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.store.unixfs import compute_cid

FORMAT: Final = "signed-reveal/1"
WITH_MODEL: Final = "signed-reveal/2"
OFFER_FORMAT: Final = "signed-reveal/3"
SEPARATOR: Final = b"\0safetensors\0"
MAX_JSON_BYTES: Final = 64 * 1024  # a contract's signature may be long


@dataclass(frozen=True)
class SignedReveal:
    """A submission's reveal data with the contributor's signature, which lets any account send the reveal."""

    ticket: Ticket
    index: SubmissionIndex
    signature: EcdsaSignature
    parameters: bytes | None = field(default=None, repr=False)


def sign_reveal(
    key: EcdsaSecretKey, ticket: Ticket, index: SubmissionIndex, parameters: bytes | None = None
) -> SignedReveal:
    """Sign, with the contributor's key, a permission for any account to reveal or offer a committed submission.

    `parameters` is the committed file, which the account that sends the reveal will upload.
    """
    return SignedReveal(replace(ticket, seal=None), index, sign_digest(key, _compute_digest(ticket, index)), parameters)


async def send_reveal(client: Client, signed: SignedReveal, notify: Notify = log_notice) -> None:
    """Upload and reveal a model with the client's account: a sealed one at once, and a plain one at its turn.

    Outages are retried. Nothing is sent for a submission that is revealed already, or ends first. Raises
    Invalid(BAD_TICKET) for a submission on another network.
    """
    ticket, deployment = signed.ticket, client.reader.deployment
    if not deployment.has_project(ticket.chain_id, ticket.market, ticket.project_id):
        raise Invalid(Reason.BAD_TICKET, "the reveal belongs to another network", chain_id=ticket.chain_id)
    await retry(lambda: fetch_turn(client.reader, ticket, signed.index), notify)
    reveal = partial(show, client, ticket, signed.index, signed.parameters, signature=signed.signature)
    await retry(reveal, notify, is_fatal=can_never_reveal)


def encode_reveal(signed: SignedReveal) -> str:
    """Serialize a signed reveal as JSON, without the model's bytes."""
    return _encode(signed, FORMAT)


def pack_reveal(signed: SignedReveal) -> bytes:
    """Serialize a signed reveal for its file: the JSON, followed by the model's bytes if it includes them."""
    if signed.parameters is None:
        return encode_reveal(signed).encode()
    return _encode(signed, WITH_MODEL).encode() + SEPARATOR + signed.parameters


def _encode(signed: SignedReveal, plain_format: str) -> str:
    form = plain_format if signed.ticket.offer is None else OFFER_FORMAT
    document = {"format": form, **describe_public_ticket(signed.ticket), "index": signed.index}
    return json.dumps(document | {"signature": format_data(signed.signature)}, indent=2) + "\n"


def describe_public_ticket(ticket: Ticket) -> dict[str, object]:
    """Return the JSON fields for what a reveal or an offer publishes. They never include a model's key."""
    offer = ticket.offer
    terms = {**offer.describe_amounts(), "key_hash": format_data(offer.key_hash)} if offer else {}
    return {"ticket": describe_commitment(ticket), **terms}


def parse_public_ticket(document: dict[str, Any], *, is_offer: bool) -> Ticket:
    """Parse the fields of `describe_public_ticket`. Raises Invalid(BAD_TICKET)."""
    ticket = parse_ticket(json.dumps(document.get("ticket")))
    if not is_offer:
        return ticket
    price, paid_limit = parse_offer_amounts(document)
    return replace(ticket, offer=OfferTerms(price, parse_hex_field(document, "key_hash", 32), paid_limit))


def read_packed(path: Path) -> tuple[str, bytes | None]:
    """Read a file's JSON, and the model after it if there is one. Raises Invalid(UNREADABLE | OVERSIZE)."""
    limit = MAX_JSON_BYTES + MAX_PARAMETERS_BYTES + MAX_OVERHEAD_BYTES
    header, has_model, model = read_file(path, max_bytes=limit).partition(SEPARATOR)
    if not has_model:
        return read_text(path, max_bytes=MAX_JSON_BYTES), None
    return header[:MAX_JSON_BYTES].decode(errors="replace"), model


def validate_packed_model(ticket: Ticket, model: bytes, path: Path) -> None:
    """Raise Invalid(BAD_TICKET) unless the model from a signed file is the committed one."""
    if compute_cid(model) != ticket.parameters_cid:
        raise Invalid(Reason.BAD_TICKET, "the model in the file is damaged or incomplete", path=path)


def load_reveal(path: Path) -> SignedReveal:
    """Read the file of a signed reveal.

    Raises Invalid(BAD_TICKET) for a malformed file, a wrong signature or a damaged model, and Invalid(UNREADABLE |
    OVERSIZE) if the file cannot be read.
    """
    text, model = read_packed(path)
    document = parse_document(text, FORMAT if model is None else WITH_MODEL, OFFER_FORMAT)
    signed = SignedReveal(
        ticket=parse_public_ticket(document, is_offer=document["format"] == OFFER_FORMAT),
        index=SubmissionIndex(parse_uint_field(document, "index")),
        signature=EcdsaSignature(parse_hex_field(document, "signature", SIGNATURE_LENGTH)),
        parameters=model,
    )
    signer = recover_address(_compute_digest(signed.ticket, signed.index), signed.signature)
    if signer != signed.ticket.contributor:
        raise Invalid(Reason.BAD_TICKET, "the reveal is signed by another account", signer=format_address(signer))
    if model is not None:
        validate_packed_model(signed.ticket, model, path)
    return signed


def compute_offer_digest(ticket: Ticket, offer: OfferTerms) -> Digest:
    """Return the digest that lets anybody send an offer. It has no index, so it can be signed before the commit."""
    domain = Domain(ticket.chain_id, ticket.market)
    return offer_digest(domain, ticket.commitment, offer.price, offer.key_hash, offer.paid_limit)


def _compute_digest(ticket: Ticket, index: SubmissionIndex) -> Digest:
    if ticket.offer is not None:
        return compute_offer_digest(ticket, ticket.offer)
    return reveal_digest(Domain(ticket.chain_id, ticket.market), ticket.commitment, index)
