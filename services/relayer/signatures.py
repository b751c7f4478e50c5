"""Verifies the messages that have an older form, and stops a downgrade to it.

The messages of 0.5.0 leave some fields unsigned, and can be replayed. They are therefore refused for an account that
has stored an entry with signed terms.
"""

from typing import Final

from services.relayer.context import Context
from services.relayer.policy import decline
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ZERO32, Address, EcdsaSignature, ProjectId
from zarathustra.relaying.messages import (
    MAX_SEQUENCE,
    ChoiceRequest,
    ClaimRequest,
    EncryptedRequest,
    EntryTerms,
    require_signer,
)

OUTDATED: Final = "this account has entered with release 0.6.0 or later: upgrade zarathustra, or reload the page"


def verify_encrypted(context: Context, project_id: ProjectId, request: EncryptedRequest) -> None:
    if request.sequence:
        _verify_terms(context, project_id, request.account, request.terms, request.signature)
        return
    digest = context.digests.encrypted(project_id, request.commitment, request.file_hash, is_private=request.is_private)
    require_signer(request.account, digest, request.signature)
    require_not_upgraded(context, request.account)


def verify_plain(context: Context, project_id: ProjectId, request: ClaimRequest, commitment: bytes) -> None:
    if not request.sequence:
        require_not_upgraded(context, request.account)
        return
    if request.terms_signature is None or request.is_private is None:
        raise Invalid(Reason.BAD_JSON, "a message with a sequence needs is_private and terms_signature")
    terms = EntryTerms(commitment, ZERO32, request.is_private, request.min_gain, request.sequence)
    _verify_terms(context, project_id, request.account, terms, request.terms_signature)


def verify_choice(context: Context, project_id: ProjectId, request: ChoiceRequest) -> None:
    """Raise Invalid unless a choice is meant for this relayer. An outdated client could not upload what it chose."""
    if request.relayer_signature is None:
        require_not_upgraded(context, request.account)
        return
    digest = context.digests.relayed_choice(project_id, request.choice, request.code)
    require_signer(request.account, digest, request.relayer_signature)


def require_not_upgraded(context: Context, account: Address) -> None:
    if context.tables.replays.is_upgraded(account):
        raise decline(OUTDATED)


def validate_sequence(sequence: int) -> None:
    if not 0 < sequence <= MAX_SEQUENCE:
        raise Invalid(Reason.OUT_OF_RANGE, "a sequence number is between 1 and 2^53 - 1")


def _verify_terms(
    context: Context, project_id: ProjectId, account: Address, terms: EntryTerms, signature: EcdsaSignature
) -> None:
    validate_sequence(terms.sequence)
    require_signer(account, context.digests.terms(project_id, terms), signature)
