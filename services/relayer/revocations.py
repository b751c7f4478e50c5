"""The join codes that the host of a class has revoked. The contract still accepts them, but a class is ranked here."""

from services.relayer.competitions import Snapshot
from services.relayer.context import Context
from services.relayer.policy import decline
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address
from zarathustra.relaying.codes import Refusal
from zarathustra.relaying.messages import MAX_REVOCATIONS, Revocation, SignedCode, require_signer, revocation_digest


async def accept_revocation(context: Context, snapshot: Snapshot, request: Revocation) -> None:
    """Record a revocation. Raises Invalid unless the host of a class has signed it."""
    key, tables = (snapshot.project_id, request.code), context.tables
    require_signer(snapshot.project.owner, revocation_digest(context.chain.deployment, *key), request.signature)
    if not snapshot.is_class:
        raise Invalid(Reason.BAD_ARGUMENT, "join codes can be revoked only in a competition without a prize")
    if not context.will_finish(snapshot):
        context.require_served(snapshot)
    is_link = await context.chain.holdout.fetch_code_account(*key) == request.code
    others = [one for one in tables.invitations.list_revocations(snapshot.project_id) if one.code != request.code]
    if len(others) >= MAX_REVOCATIONS:
        raise decline(f"the relayer replaces at most {MAX_REVOCATIONS} join links in a class")
    with context.database.transaction():
        tables.invitations.revoke(snapshot.project_id, request)
        if is_link:  # free the name for the new link; any other account is not the host's to rename
            tables.names.remove_name(request.code)


async def fetch_revoked(context: Context, snapshot: Snapshot) -> set[Address]:
    """Return the revoked codes, which are also their links' accounts, and the accounts that have used them on chain."""
    codes = tuple(one.code for one in context.tables.invitations.list_revocations(snapshot.project_id))
    return {*codes, *await context.chain.fetch_code_accounts(snapshot, codes)} if codes else set()


async def require_not_revoked(
    context: Context, snapshot: Snapshot, account: Address, code: SignedCode | None = None
) -> None:
    """Raise Invalid(BAD_ARGUMENT) if an account, or the code that it shows, is revoked."""
    revoked = await fetch_revoked(context, snapshot)
    if account in revoked or (code and code.code in revoked):
        raise Refusal.REVOKED.build_error()
