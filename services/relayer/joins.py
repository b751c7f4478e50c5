"""Admits an invited account before its first choice, so that its first entry can be scored and stored before that."""

from typing import Final

from services.relayer.choices import CODE_USED
from services.relayer.competitions import Snapshot
from services.relayer.context import Context
from services.relayer.policy import decline
from services.relayer.revocations import require_not_revoked
from zarathustra.core.competition import Admission, Phase
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address
from zarathustra.relaying.messages import JoinRequest
from zarathustra.signing.join_codes import validate_admission

# A student may start again in another browser, but one code must not buy any number of scores and uploads.
ACCOUNTS_PER_CODE: Final = 3


async def accept_join(context: Context, snapshot: Snapshot, request: JoinRequest) -> None:
    """Record that an account has a join code. Raises Invalid if the contract would reject it, or at a limit."""
    project_id, account, code = snapshot.project_id, request.account, request.code.code
    context.require_served(snapshot)
    if not snapshot.competition.is_by_invitation or snapshot.phase is not Phase.REGISTRATION:
        raise Invalid(Reason.WRONG_PHASE, "this competition takes no join codes now")
    domain = context.digests.holdout_domain(project_id)
    validate_admission(domain, project_id, snapshot.project.owner, account, Admission(**vars(request.code)))
    if await context.chain.holdout.fetch_code_account(project_id, code) not in (None, account):
        raise Invalid(Reason.BAD_ARGUMENT, CODE_USED)
    await require_not_revoked(context, snapshot, account, request.code)
    others, sharing = context.tables.invitations.count_other_joins(project_id, account, code)
    if sharing >= ACCOUNTS_PER_CODE:
        raise decline(f"{ACCOUNTS_PER_CODE} other accounts have tried this join code: use one of them")
    if others >= ACCOUNTS_PER_CODE * context.settings.entries_per_competition:  # a host can issue any number of codes
        raise decline("the relayer takes no more entrants in this competition")
    if snapshot.is_class:
        context.tables.classes.add(project_id)
    context.tables.invitations.add_join(project_id, account, code)


async def fetch_is_invited(context: Context, snapshot: Snapshot, account: Address) -> bool:
    """Return whether an account has joined on chain, or has shown a code that nobody has used there."""
    project_id, holdout = snapshot.project_id, context.chain.holdout
    if (await holdout.fetch_choice(project_id, account)).sequence:
        return True
    code = context.tables.invitations.find_code(project_id, account)
    return code is not None and await holdout.fetch_code_account(project_id, code) in (None, account)
