"""`zarathustra submission sign-entry` and `pay-entry`: enter a model whose bond another account pays."""

import shlex
import sys
from pathlib import Path

import click

from zarathustra.cli.context import (
    ADDRESS,
    FILE,
    ID,
    NEW_FILE,
    Account,
    Steps,
    account_options,
    echo_command_result,
    echo_rows,
    network_option,
    signing_options,
)
from zarathustra.cli.contributor.checking import ModelFile, min_reward_option, model_argument, prepare_model
from zarathustra.cli.contributor.price_prompt import ask_for_missing_price
from zarathustra.cli.running import act, read
from zarathustra.cli.tickets import tickets_option
from zarathustra.core.types import Address, ProjectId
from zarathustra.files.user_files import reserve_file
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.submissions.sponsored import load_entry, pack_entry, pay_entry, prepare_entry, sign_entry
from zarathustra.sdk.submissions.tickets import Ticket, TicketFolder


@click.command("sign-entry")
@click.argument("project_id", type=ID)
@model_argument
@click.argument("payer", type=ADDRESS)
@click.argument("file", type=NEW_FILE)
@min_reward_option
@tickets_option
@account_options
@network_option
def consent(
    network: Network,
    account: Account,
    tickets: TicketFolder,
    project_id: int,
    parameters: ModelFile,
    payer: Address,
    file: Path,
    min_reward: str | None,
) -> None:
    """Sign an entry for the file ENTRY, so that the account PAYER can pay its bond, and write it to FILE.

    The submission and its reward stay yours, and the payer cannot read the model. You need no ETH for this. FILE has
    the sealed model and its signed offer, so the payer does the rest.

    A project with a gate, or on an older market, takes a plain model, which needs `--accept unsealed-model`. FILE lacks
    that model. Once the bond is paid, reveal it with `zarathustra submission resume`, or use `sign-reveal` to let the
    payer do it.
    """
    model = read(network, lambda reader: prepare_model(reader, project_id, parameters, Steps(as_json=False)))
    key = account.unlock()

    def prepare(price: str | None) -> Ticket:
        return act(
            network,
            key,
            lambda client: prepare_entry(
                client,
                tickets,
                ProjectId(project_id),
                model.content,
                accepted=parameters.accepted,
                findings=model.findings,
                min_reward=price,
            ),
        )

    with reserve_file(file) as write:
        ticket = ask_for_missing_price(network, ProjectId(project_id), prepare, min_reward, may_ask=sys.stdin.isatty())
        write(pack_entry(sign_entry(key, ticket, payer, tickets)))
    echo_rows({"signed": file, "payer runs": f"zarathustra submission pay-entry {shlex.quote(str(file))}"})


@click.command("pay-entry")
@click.argument("file", type=FILE)
@signing_options
def pay(network: Network, account: Account, file: Path, as_json: bool) -> None:
    """Pay the bond for the entry in FILE, which its author made with `sign-entry`. Any refund goes to you.

    A sealed model is then uploaded and offered. If that is interrupted, run the command again at once, or you lose the
    fee. It never pays twice.
    """
    entry = load_entry(file)
    index = act(network, account.unlock(), lambda client: pay_entry(client, entry))
    document = {"project_id": entry.project_id, "index": index, "author": entry.author}
    echo_command_result(document, {"entered": f"submission {index} of project {entry.project_id}"}, as_json=as_json)
