"""Signed reveals, which any account can send for a contributor who is offline when the submission's turn comes.

The file also holds the model, which the sender uploads only at that turn. Anyone with the file can read the model and
send the reveal, but can do nothing else.

    signed-reveal/1    JSON; operators must be able to fetch the model from somewhere else
    signed-reveal/2    the same JSON, then SEPARATOR, then the model's bytes
"""

import json
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Final

from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.nodes.quantities import format_data
from zarathustra.core.digests import Domain, reveal_digest
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Digest, EcdsaSignature, SubmissionIndex
from zarathustra.files.reading import read_file
from zarathustra.files.user_files import read_text
from zarathustra.formats.limits import MAX_PARAMETERS_BYTES
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.submissions.contributor import show
from zarathustra.sdk.submissions.retrying import Notify, can_never_reveal, log_notice, retry
from zarathustra.sdk.submissions.tickets import (
    MAX_TICKET_BYTES,
    Ticket,
    encode_ticket,
    parse_document,
    parse_hex_field,
    parse_ticket,
    parse_uint_field,
)
from zarathustra.sdk.submissions.turns import fetch_turn
from zarathustra.signing.ecdsa import SIGNATURE_LENGTH, recover_address, sign_digest
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.store.unixfs import compute_cid

FORMAT: Final = "signed-reveal/1"
WITH_MODEL: Final = "signed-reveal/2"
SEPARATOR: Final = b"\0safetensors\0"
MAX_JSON_BYTES: Final = 2 * MAX_TICKET_BYTES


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
    """Sign, with the contributor's key, a permission for any account to reveal a committed submission.

    `parameters` is the model file, which the account that sends the reveal will upload.
    """
    return SignedReveal(ticket, index, sign_digest(key, _compute_digest(ticket, index)), parameters)


async def send_reveal(client: Client, signed: SignedReveal, notify: Notify = log_notice) -> None:
    """Wait for the submission's turn, then upload and reveal its model with the client's account.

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


def _encode(signed: SignedReveal, form: str) -> str:
    ticket = json.loads(encode_ticket(signed.ticket))
    document = {"format": form, "ticket": ticket, "index": signed.index, "signature": format_data(signed.signature)}
    return json.dumps(document, indent=2) + "\n"


def load_reveal(path: Path) -> SignedReveal:
    """Read the file of a signed reveal.

    Raises Invalid(BAD_TICKET) for a malformed file, a wrong signature or a damaged model, and Invalid(UNREADABLE |
    OVERSIZE) if the file cannot be read.
    """
    header, has_model, model = read_file(path, max_bytes=MAX_JSON_BYTES + MAX_PARAMETERS_BYTES).partition(SEPARATOR)
    text = header[:MAX_JSON_BYTES].decode(errors="replace") if has_model else read_text(path, max_bytes=MAX_JSON_BYTES)
    document = parse_document(text, WITH_MODEL if has_model else FORMAT)
    signed = SignedReveal(
        ticket=parse_ticket(json.dumps(document.get("ticket"))),
        index=SubmissionIndex(parse_uint_field(document, "index")),
        signature=EcdsaSignature(parse_hex_field(document, "signature", SIGNATURE_LENGTH)),
        parameters=model if has_model else None,
    )
    signer = recover_address(_compute_digest(signed.ticket, signed.index), signed.signature)
    if signer != signed.ticket.contributor:
        raise Invalid(Reason.BAD_TICKET, "the reveal is signed by another account", signer=format_address(signer))
    if has_model and compute_cid(model) != signed.ticket.parameters_cid:
        raise Invalid(Reason.BAD_TICKET, "the model in the file is damaged or incomplete", path=path)
    return signed


def _compute_digest(ticket: Ticket, index: SubmissionIndex) -> Digest:
    return reveal_digest(Domain(ticket.chain_id, ticket.market), ticket.commitment, index)
