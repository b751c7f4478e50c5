"""Join codes and links, from the side of an entrant in a competition by invitation."""

from contextlib import suppress
from typing import Final

from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.holdout import require_holdout
from zarathustra.core.competition import Admission
from zarathustra.core.digests import Domain
from zarathustra.core.errors import Invalid
from zarathustra.core.formatting.classes import HOST_GRADES_RULE
from zarathustra.core.formatting.dates import format_date
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, ProjectId
from zarathustra.relaying.client import RelayerClient
from zarathustra.relaying.codes import Refusal
from zarathustra.sdk.accounts.sign_ins import load_sign_ins
from zarathustra.sdk.competitions.entrant.class_rules import is_graded_by_host
from zarathustra.sdk.competitions.entrant.preferences import PreferencesFile
from zarathustra.sdk.competitions.revocations import fetch_revoked_accounts
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.network.relayers import ask_relayers, fetch_deadline_margin, list_relayers, sign_in
from zarathustra.sdk.submissions.retrying import Notice, Notify
from zarathustra.sdk.submissions.tickets import TicketFolder
from zarathustra.signing.join_codes import JoinCode, parse_join_code, sign_admission, validate_admission

OPEN_LINK: Final = 'first run `zarathustra account join "LINK"`, or `zarathustra.join(LINK)` in Python'
SIGNED_OUT: Final = (
    "another join link has been opened on this computer, so this account may be somebody else's. With your own link "
    f"to this class, {OPEN_LINK}"
)
SECOND_CODE: Final = (
    "this account already has another join code for this competition, so your entry would count for that person. Use "
    "your own account: open your join link, or create one with `zarathustra config init NAME --network URL`"
)


async def open_join_link(client: Client, tickets: TicketFolder, code: JoinCode) -> None:
    """Check a link, whose account the client has, and save its code for the first entry. Raises Invalid if unusable."""
    reader, project_id = client.reader, code.project_id
    if (await reader.market.fetch_stored_project(project_id)).max_reward:
        why = (
            "this competition has a prize, and its host knows the link's key: use `join` (--join CODE) with your own "
            "account"
        )
        raise Invalid(Reason.BAD_ARGUMENT, why)
    if code.address in await fetch_revoked_accounts(reader, project_id):
        raise Invalid(Reason.BAD_KEY, Refusal.REVOKED.text)
    await validate_join_code(client, project_id, code.encode(), saved="")
    PreferencesFile(reader, client.address, tickets, project_id).update(join_code=code.encode())


async def describe_sign_in(client: Client, project_id: ProjectId, name: str) -> list[Notice]:
    """Return what a student is told on opening a link: who is signed in, the deadline, and who can read the entries."""
    competition = await client.reader.holdout.fetch_competition(project_id)
    deadline = competition.deadline - await fetch_deadline_margin(client.reader.network)
    notices = [_build_sign_in_notice(client.address, name), Notice("submit before", format_date(deadline))]
    if await is_graded_by_host(client.reader, project_id):
        notices.append(Notice("grading", HOST_GRADES_RULE))
    return notices


def confirm_student(
    client: Client, tickets: TicketFolder, project_id: ProjectId, notify: Notify, *, is_explicit: bool
) -> None:
    """Say whose join link the account is, if any. Raises Invalid if a later link has signed the account out.

    With `is_explicit`, the user has named this account, so it is not left over from somebody else.
    """
    sign_ins = load_sign_ins()
    current = sign_ins.find_signed_in(client.reader.deployment.chain_id, project_id)
    link = sign_ins.find_link(client.address)
    is_link_to_class = link.project_id == project_id if link else _has_saved_link(client, tickets, project_id)
    is_signed_out = current.account != client.address if current else is_link_to_class
    if is_signed_out and not is_explicit:
        raise Invalid(Reason.BAD_ARGUMENT, SIGNED_OUT)
    if is_link_to_class:
        notify(_build_sign_in_notice(client.address, link.name if link else ""))


def _has_saved_link(client: Client, tickets: TicketFolder, project_id: ProjectId) -> bool:
    """Return whether the account is that of its saved join code. Release 0.6.0 kept no other record of a link."""
    saved = PreferencesFile(client.reader, client.address, tickets, project_id).load().join_code
    code = _parse_saved_code(saved)
    return code is not None and code.address == client.address


def _parse_saved_code(text: str) -> JoinCode | None:
    with suppress(Invalid):  # release 0.6.0 saved any text, once the account had joined
        return parse_join_code(text)
    return None


def _build_sign_in_notice(account: Address, name: str) -> Notice:
    who = name or f"{format_address(account)}; the link has no name"
    return Notice("signed in as", who, {"signed_in_as": name or None})


async def validate_join_code(client: Client, project_id: ProjectId, given: str | None, *, saved: str) -> None:
    """Raise Invalid unless the account can enter, and a `given` code is the only one that it uses."""
    has_joined = await fetch_admission(client, project_id, given or saved) is None
    if not given:
        return
    code = _parse_code_for(project_id, given)
    if has_joined:
        is_second = await client.reader.holdout.fetch_code_account(project_id, code.address) != client.address
    else:  # the first person's choice may still be queued
        first = _parse_saved_code(saved)
        is_second = first is not None and first.address != code.address and await _is_usable(client, first)
    if is_second:
        raise Invalid(Reason.BAD_ARGUMENT, SECOND_CODE)


async def _is_usable(client: Client, code: JoinCode) -> bool:
    if await client.reader.holdout.fetch_code_account(code.project_id, code.address) not in (None, client.address):
        return False
    return code.address not in await fetch_revoked_accounts(client.reader, code.project_id)


def _parse_code_for(project_id: ProjectId, text: str) -> JoinCode:
    code = parse_join_code(text)
    if code.project_id != project_id:
        raise Invalid(Reason.BAD_ARGUMENT, f"this join code is for project {code.project_id}, not {project_id}")
    return code


async def show_join_code(client: Client, project_id: ProjectId, join_code: str) -> None:
    """Show relayers the code of an account that has not joined yet. If one refuses it, its upload there fails."""
    if admission := await fetch_admission(client, project_id, join_code):

        async def join(relayer: RelayerClient) -> None:
            await (await sign_in(client, relayer)).join(project_id, admission)

        await ask_relayers(list_relayers(client.reader.network), join)


async def fetch_admission(client: Client, project_id: ProjectId, join_code: str) -> Admission | None:
    """Use a join code for the account, or return None if it has joined. Raises Invalid unless the code is usable."""
    reader = client.reader
    if (await reader.holdout.fetch_choice(project_id, client.address)).sequence:
        return None
    if not join_code:
        why = f"project {project_id} is by invitation, and you are not signed in to it"
        raise Invalid(
            Reason.BAD_ARGUMENT, f"{why}. With a join link, {OPEN_LINK}. With a join code, add `join` (--join CODE)"
        )
    code = _parse_code_for(project_id, join_code)
    domain = Domain(reader.deployment.chain_id, require_holdout(reader.deployment, project_id).address)
    admission = sign_admission(domain, code, client.address)
    owner = (await reader.market.fetch_stored_project(project_id)).owner
    validate_admission(domain, project_id, owner, client.address, admission)
    if (user := await reader.holdout.fetch_code_account(project_id, code.address)) and user != client.address:
        why = f"the account {format_address(user)} has used this join code: use that account, or ask the host"
        raise Invalid(Reason.BAD_ARGUMENT, why)
    return admission
