"""Finds the problems that an entrant can still fix: weak rules, too little money, and tickets on another machine."""

import asyncio
from collections.abc import Collection, Iterator, Sequence
from typing import Final

from zarathustra.chain.contracts import COIN
from zarathustra.chain.events.search import EventSearch
from zarathustra.chain.gas_quotes import fetch_max_cost
from zarathustra.chain.sending.pool import AccountView
from zarathustra.chain.stored import StoredProject
from zarathustra.chain.tokens import fetch_token_balance
from zarathustra.core import gas_costs
from zarathustra.core.competition import BOND_DIVISOR, Phase, Stage
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.findings import Finding, Rule
from zarathustra.core.formatting.amounts import ETH
from zarathustra.core.formatting.competitions import describe_keeper
from zarathustra.core.formatting.turns import RESTORE_TICKET
from zarathustra.core.project import ProjectStatus, SubmissionStatus
from zarathustra.core.quorum import MIN_QUORUM_BPS
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, ProjectId, SubmissionIndex, Wei
from zarathustra.legacy.competitions.texts import UNPROTECTED_MARKET, describe_unchecked_sequence
from zarathustra.sdk.competitions.entrant.commitments import get_commitments
from zarathustra.sdk.competitions.entrant.positions import Entries, Position, fetch_entries
from zarathustra.sdk.competitions.entrant.relayer_views import fetch_views
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.projects.listing import fetch_metadata
from zarathustra.sdk.projects.scoring import UNKNOWN_MEASURE, fetch_measure
from zarathustra.sdk.submissions.retrying import Notify, build_warning
from zarathustra.sdk.submissions.tickets import TicketFolder

PROJECTS_AT_ONCE: Final = 20  # anybody can create projects, and requests for all of them could flood the node
BEFORE_CLAIMS_CLOSE: Final = frozenset({Phase.REGISTRATION, Phase.AWAITING_TEST_SET, Phase.CHECKING, Phase.CLAIMS})
NO_GUARANTEE: Final = (
    "No part of the prize is guaranteed, and the host can call the competition off until it releases the test set."
)
NEEDS_PROOF: Final = (
    "The guaranteed part is paid only for a statistically proven gain, so an entry that beats the baseline can earn "
    "nothing."
)
_MOVE: Final = "Run `zarathustra submission resume` where the ticket is, or name its folder with --tickets."
_RESTORE: Final = "Submit the same file here to restore it, even after the deadline."


async def fetch_weak_rules(reader: Reader, project_id: ProjectId) -> list[Finding]:
    """Return a finding for each rule of a competition that protects entrants less than the current defaults do.

    An objection is a rule under which a true claim can lose its bond, or which makes the guarantee worthless.
    """
    competition = await reader.holdout.fetch_competition(project_id)
    project = await reader.market.fetch_stored_project(project_id)
    if not project.max_reward:  # a class competition puts nothing at stake
        return []
    has_guarantees = reader.deployment.get_release(project_id).has_guarantees
    guaranteed = competition.details.guaranteed
    found = []
    if not has_guarantees:
        found.append(Finding(Rule.UNPROTECTED_MARKET, UNPROTECTED_MARKET))
    elif not guaranteed:
        found.append(Finding(Rule.NO_GUARANTEE, NO_GUARANTEE))
    if guaranteed and await _has_margin(reader, project_id):
        found.append(Finding(Rule.GUARANTEE_NEEDS_PROOF, NEEDS_PROOF))
    if not any(competition.seal):
        found.append(Finding(Rule.UNSEALED_TEST_SET, "The test set is not sealed, so the host can still choose it."))
    found += _check_stakes(project, guaranteed)
    metadata = await fetch_metadata(reader, project_id, await reader.market.fetch_project(project_id))
    if metadata and metadata.released_by:
        found.append(Finding(Rule.TEST_SET_KEEPER, describe_keeper(metadata.released_by)))
    if not competition.has_check:
        found.append(Finding(Rule.UNCHECKED_TEST_SET, await describe_unchecked_sequence(reader.rpc, project)))
    return found


def _check_stakes(project: StoredProject, guaranteed: Wei) -> Iterator[Finding]:
    if 0 < guaranteed < project.bond:
        yield Finding(
            Rule.GUARANTEE_BELOW_BOND,
            "The guaranteed part of the prize is smaller than the bond. The winner may earn no more than that part, "
            "and the host loses no more by withholding the test set.",
        )
    if project.bond > project.max_reward:
        yield Finding(Rule.BOND_ABOVE_PRIZE, "The bond is larger than the whole prize, and `resume` stakes it for you.")
    if project.bond < project.max_reward // BOND_DIVISOR:
        why = "The bond is less than a twentieth of the prize, so false claims that delay yours are cheap."
        yield Finding(Rule.CHEAP_FALSE_CLAIMS, why)
    if project.quorum_bps > MIN_QUORUM_BPS:
        needed = f"{project.quorum_bps / 100:g} % of the operators' stake"
        yield Finding(Rule.HIGH_QUORUM, f"A verdict needs more than {needed}, so a few operators can block it.")


async def _has_margin(reader: Reader, project_id: ProjectId) -> bool:
    measure = await fetch_measure(reader, project_id)
    return measure is not UNKNOWN_MEASURE and not measure.is_plain_gain


async def fetch_needed_ether(reader: Reader, project: StoredProject, *, has_claimed: bool) -> Wei:
    """Return the most ETH that a claimant needs until its entry is revealed, at today's gas price."""
    if has_claimed:
        return await fetch_max_cost(reader.rpc, gas_costs.TURN)
    bond = project.bond if project.token == COIN else 0
    return Wei(bond + await fetch_max_cost(reader.rpc, gas_costs.CLAIM, gas_costs.TURN))


async def fetch_balance_warning(reader: Reader, account: Address, project: StoredProject, stage: Stage) -> str:
    """Return a warning if an account cannot pay for the steps that it has ahead in a competition, and else ""."""
    if not project.max_reward or stage.is_final or stage in (Stage.VERIFYING, Stage.REFUNDABLE):
        return ""
    has_claimed = stage.is_bond_at_risk
    token, bond = await reader.tokens.fetch(project.token), Wei(0 if has_claimed else project.bond)
    balance = await AccountView(reader.rpc, account).fetch_balance()
    if project.token != COIN and (held := await fetch_token_balance(reader.rpc, project.token, account)) < bond:
        holding = token.format(held)
    elif balance < await fetch_needed_ether(reader, project, has_claimed=has_claimed):
        holding = ETH.format(balance)
    else:
        return ""
    if has_claimed:
        return f"Your balance of {holding} may not cover the gas at your turn. Add ETH, or you may lose the bond."
    return (
        f"Your balance of {holding} cannot cover the bond of {token.format(bond)} and gas. Add funds, or you "
        "cannot claim the prize."
    )


async def fetch_registration_warning(reader: Reader, folder: TicketFolder, account: Address, entries: Entries) -> str:
    """Return a warning if an account has registrations that could still claim, but not their tickets, and else "".

    This is no error, because anybody can register a commitment for any author.
    """
    if entries.competition.phase not in BEFORE_CLAIMS_CLOSE:
        return ""
    project_id, chain_id = entries.project_id, reader.deployment.chain_id
    search = EventSearch(reader.rpc, reader.deployment)
    try:
        registered = await search.find_registrations(project_id, account, entries.project.created_at)
    except Retry:  # many public nodes serve no old logs
        return f"The node cannot list your registrations in project {project_id}, so some may have no ticket here."
    unclaimed = set(registered) - {one.claim.commitment for one in entries.claimed if one.claim}
    scheme = get_commitments(reader, project_id)
    unclaimed -= {commitment for ticket in entries.registered_at for commitment in scheme.list_openings(ticket)}
    if entries.has_joined:
        unclaimed &= set((await reader.holdout.fetch_choice(project_id, account)).commitments)
    unclaimed = {one for one in unclaimed if not folder.has_ticket(chain_id, project_id, one)}
    if unclaimed:  # an entry that a relayer holds needs no machine of its author's
        views, _errors = await fetch_views(reader, project_id, account)
        held = [one for view in views for one in view.status.entries if one.commitment in view.held]
        unclaimed -= {one.commitment for one in held if not one.needs_model}
        unclaimed -= {one.commitment for view in views for one in view.status.entries if one.is_dropped}
    if not (missing := len(unclaimed)):
        return ""
    noun = "registration" if missing == 1 else "registrations"
    return (
        f"Project {project_id} has {missing} {noun} of this account with no ticket in "
        f"{folder.path}. This machine cannot claim with such an entry. {_RESTORE} If you did not register it, "
        "ignore this."
    )


def find_claim_without_ticket(folder: TicketFolder, claimed: Sequence[Position]) -> Invalid | None:
    """Return an error if one of an account's claims still needs its author, and its ticket is not on this machine."""
    for one in claimed:
        if one.ticket is None and not one.is_free and (one.stage.is_bond_at_risk or one.stage is Stage.VERIFYING):
            what = f"claim {one.number} in project {one.project_id}"
            error = _build_error(folder, what, one.project_id, stage=one.stage.value)
            error.add_note(_RESTORE)
            return error
    return None


async def find_missing_tickets(
    reader: Reader, folder: TicketFolder, account: Address, notify: Notify, *, attended: Collection[ProjectId] = ()
) -> list[Invalid]:
    """Search all projects for bonds that an account will lose because their tickets are not in `folder`.

    Returns an error for each, and warns about registrations without a ticket. The competitions in `attended` are
    skipped. Bonds are read from the contracts' state, so this also works with a node that has pruned its logs.
    """

    async def search(project_id: ProjectId) -> list[Invalid]:
        project = await reader.market.fetch_stored_project(project_id)
        is_live = project.status in (ProjectStatus.BASELINE, ProjectStatus.OPEN)
        if not is_live and project.head == project.submission_count:
            return []
        competition = await reader.holdout.fetch_competition(project_id)
        if not competition.deadline:
            return await _find_commits_without_ticket(reader, folder, account, project_id, project)
        if competition.phase.is_over:
            return []
        found = folder.list_open(reader.deployment, account).tickets
        own = [ticket for _path, ticket in found if ticket.project_id == project_id]
        entries = await fetch_entries(reader, project_id, account, own)
        if warning := await fetch_registration_warning(reader, folder, account, entries):
            notify(build_warning(warning))
        error = find_claim_without_ticket(folder, entries.claimed)
        return [error] if error else []

    ids = [one for one in await reader.market.fetch_unfinished_ids() if one not in attended]
    errors: list[Invalid] = []
    for first in range(0, len(ids), PROJECTS_AT_ONCE):
        for found in await asyncio.gather(*map(search, ids[first : first + PROJECTS_AT_ONCE])):
            errors += found
    return errors


async def _find_commits_without_ticket(
    reader: Reader, folder: TicketFolder, account: Address, project_id: ProjectId, project: StoredProject
) -> list[Invalid]:
    hidden = {}
    for index in range(project.head, project.submission_count):
        stored = await reader.market.fetch_stored_submission(project_id, SubmissionIndex(index))
        if stored.contributor == account and stored.status is SubmissionStatus.COMMITTED:
            hidden[index] = stored.content
    # The folder is read last, because a ticket is saved before its commit.
    known = {ticket.commitment for _path, ticket in folder.list_open(reader.deployment, account).tickets}
    missing = [index for index, commitment in hidden.items() if commitment not in known]
    errors = [_build_error(folder, f"submission {index} of project {project_id}", project_id) for index in missing]
    for error in errors:
        error.add_note(RESTORE_TICKET)
    return errors


def _build_error(folder: TicketFolder, what: str, project_id: ProjectId, **details: object) -> Invalid:
    message = f"this account has a bond at stake with {what}, but its ticket is not in {folder.path}"
    error = Invalid(Reason.BAD_TICKET, message, project_id=project_id, **details)
    error.add_note(f"Without the ticket and the file saved with it, you can lose the bond. {_MOVE}")
    return error
