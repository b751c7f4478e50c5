"""`zarathustra submission sign-reveal` and `send-reveal`: let another account reveal your model for you."""

import shlex
from functools import partial
from pathlib import Path

import click

from zarathustra.cli.context import (
    FILE,
    ID,
    INDEX,
    NEW_FILE,
    Account,
    Steps,
    account_options,
    echo_rows,
    network_option,
)
from zarathustra.cli.contributor.notices import print_notice, print_reveal
from zarathustra.cli.contributor.session import Session, describe_standing
from zarathustra.cli.tickets import tickets_option
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import SubmissionIndex
from zarathustra.files.user_files import reserve_file
from zarathustra.sdk.network.client import Client, Reader
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.submissions.contributor import read_saved_parameters, upload_model
from zarathustra.sdk.submissions.flow import fetch_standing
from zarathustra.sdk.submissions.signed_reveals import load_reveal, pack_reveal, send_reveal, sign_reveal
from zarathustra.sdk.submissions.tickets import Ticket, TicketFolder
from zarathustra.system.atomic_files import PRIVATE


@click.command("sign-reveal")
@click.argument("project_id", type=ID)
@click.argument("index", type=INDEX)
@click.argument("file", type=NEW_FILE)
@click.option(
    "--upload",
    is_flag=True,
    help="Upload the model now instead of putting it into FILE. Whoever runs the gateways or the upload service "
    "can then read a plain model even if it is never evaluated.",
)
@tickets_option
@account_options
@network_option
def sign(
    network: Network, account: Account, tickets: TicketFolder, project_id: int, index: int, file: Path, upload: bool
) -> None:
    """Sign the offer or reveal of submission INDEX and write it to FILE, so that somebody else can send it.

    They run `submission send-reveal FILE`. They can neither read a sealed model nor change its price. But FILE shows
    them a plain model, so give that only to somebody you trust.
    """
    key = account.unlock()
    session = Session(network, key, tickets)

    async def sign_and_save_reveal(client: Client) -> None:
        ticket = await _find_unrevealed(client.reader, session, project_id, index)
        path, model = tickets.find_parameters(ticket), None
        if path is None and ticket.seal is not None:
            raise Invalid(Reason.BAD_TICKET, "the ticket's entry is missing: submit its file again")
        if upload or path is None:  # with no local copy, this only calls the pinning service
            await upload_model(client, ticket, path)
        else:
            model = read_saved_parameters(ticket, path)
        write(pack_reveal(sign_reveal(key, ticket, SubmissionIndex(index), model)))

    with reserve_file(file, mode=PRIVATE) as write:
        session.run(sign_and_save_reveal)
    echo_rows({"signed": file, "then run": f"zarathustra submission send-reveal {shlex.quote(str(file))}"})


async def _find_unrevealed(reader: Reader, session: Session, project_id: int, index: int) -> Ticket:
    for _path, ticket in session.list_open().tickets:
        if ticket.project_id == project_id and (standing := await fetch_standing(reader, ticket)).index == index:
            if not standing.is_unfinished:
                raise Invalid(Reason.BAD_TICKET, f"there is nothing to sign: {describe_standing(standing)}")
            return ticket
    raise Invalid(Reason.BAD_TICKET, "there is no open ticket for this submission", project_id=project_id, index=index)


@click.command("send-reveal")
@click.argument("file", type=FILE)
@tickets_option
@account_options
@network_option
def send(network: Network, account: Account, tickets: TicketFolder, file: Path) -> None:
    """Send the offer in FILE at once, or a plain entry's reveal at its turn. Your account pays only the gas."""
    signed, steps = load_reveal(file), Steps(as_json=False)

    async def send_and_print_reveal(client: Client) -> None:
        await send_reveal(client, signed, partial(print_notice, steps))
        await print_reveal(client.reader, signed.ticket.project_id, signed.index, steps)

    Session(network, account.unlock(), tickets).run(send_and_print_reveal)
