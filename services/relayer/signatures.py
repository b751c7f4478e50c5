"""Verifies the signatures that tie an upload's terms, or a choice, to this relayer."""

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

OUTDATED: Final = "your client is too old for this relayer: upgrade zarathustra, or reload the page, and try again"


def verify_encrypted(context: Context, project_id: ProjectId, request: EncryptedRequest) -> None:
    if not request.sequence:
        raise decline(OUTDATED)
    _verify_terms(context, project_id, request.account, request.terms, request.signature)


def verify_plain(context: Context, project_id: ProjectId, request: ClaimRequest, commitment: bytes) -> None:
    if request.terms_signature is None:
        raise decline(OUTDATED)
    terms = EntryTerms(commitment, ZERO32, request.is_private, request.min_gain, request.sequence)
    _verify_terms(context, project_id, request.account, terms, request.terms_signature)


def verify_choice(context: Context, project_id: ProjectId, request: ChoiceRequest) -> None:
    """Raise Invalid unless a choice is meant for this relayer."""
    if request.relayer_signature is None:
        raise decline(OUTDATED)
    digest = context.digests.relayed_choice(project_id, request.choice, request.code)
    require_signer(request.account, digest, request.relayer_signature)


def validate_sequence(sequence: int) -> None:
    if not 0 < sequence <= MAX_SEQUENCE:
        raise Invalid(Reason.OUT_OF_RANGE, "a sequence number is between 1 and 2^53 - 1")


def _verify_terms(
    context: Context, project_id: ProjectId, account: Address, terms: EntryTerms, signature: EcdsaSignature
) -> None:
    validate_sequence(terms.sequence)
    require_signer(account, context.digests.terms(project_id, terms), signature)
