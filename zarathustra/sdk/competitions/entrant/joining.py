"""Join codes and links, from the side of an entrant in a competition by invitation."""

from typing import Final

from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.holdout import require_holdout
from zarathustra.core.competition import Admission
from zarathustra.core.digests import Domain
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ProjectId
from zarathustra.relaying.client import RelayerClient
from zarathustra.relaying.codes import Refusal
from zarathustra.sdk.competitions.entrant.preferences import PreferencesFile
from zarathustra.sdk.competitions.revocations import fetch_revoked_accounts
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.network.relayers import ask_relayers, list_relayers, sign_in
from zarathustra.sdk.submissions.tickets import TicketFolder
from zarathustra.signing.join_codes import JoinCode, parse_join_code, sign_admission, validate_admission

OPEN_LINK: Final = "first run `zarathustra account join LINK`, or `zarathustra.join(LINK)` in Python"


async def open_join_link(client: Client, tickets: TicketFolder, code: JoinCode) -> None:
    """Check a link, whose account the client has, and save its code for the first entry. Raises Invalid if unusable."""
    reader, project_id = client.reader, code.project_id
    if (await reader.market.fetch_stored_project(project_id)).max_reward:
        why = "this competition has a prize, and its host knows the link's key: use --join CODE with your own account"
        raise Invalid(Reason.BAD_ARGUMENT, why)
    if code.address in await fetch_revoked_accounts(reader, project_id):
        raise Invalid(Reason.BAD_KEY, Refusal.REVOKED.text)
    await fetch_admission(client, project_id, code.encode())
    PreferencesFile(reader, client.address, tickets, project_id).update(join_code=code.encode())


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
        why = f"project {project_id} is by invitation: ask its host for a join code, and add --join CODE"
        raise Invalid(Reason.BAD_ARGUMENT, f"{why}. If you have a join link, {OPEN_LINK}")
    code = parse_join_code(join_code)
    if code.project_id != project_id:
        raise Invalid(Reason.BAD_ARGUMENT, f"this join code is for project {code.project_id}, not {project_id}")
    domain = Domain(reader.deployment.chain_id, require_holdout(reader.deployment, project_id).address)
    admission = sign_admission(domain, code, client.address)
    owner = (await reader.market.fetch_stored_project(project_id)).owner
    validate_admission(domain, project_id, owner, client.address, admission)
    if (user := await reader.holdout.fetch_code_account(project_id, code.address)) and user != client.address:
        why = f"the account {format_address(user)} has used this join code: use that account, or ask the host"
        raise Invalid(Reason.BAD_ARGUMENT, why)
    return admission
