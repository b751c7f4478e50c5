"""`zarathustra submission submit` and `resume`: take an entry from its payment to its verdict."""

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import asdict, replace
from functools import partial
from math import inf
from typing import Any

import click

from zarathustra.cli.context import (
    ID,
    SECONDS,
    Account,
    F,
    Steps,
    account_options,
    echo_json,
    is_account_explicit,
    json_option,
    network_option,
    optional_account_options,
    wrap,
)
from zarathustra.cli.contributor.checking import ModelFile, min_reward_option, model_argument, prepare_model
from zarathustra.cli.contributor.competition import compete, register_model
from zarathustra.cli.contributor.free_entry import create_entrant, entry_options, payer_option
from zarathustra.cli.contributor.notices import INDENT, print_engine_warning, print_notice
from zarathustra.cli.contributor.price_prompt import ask_for_missing_price
from zarathustra.cli.contributor.resuming import Resumer, follow_submission, print_commit_progress
from zarathustra.cli.contributor.session import Session, is_interruption
from zarathustra.cli.errors import find_status
from zarathustra.cli.help_layout import SectionedCommand
from zarathustra.cli.running import read
from zarathustra.cli.tickets import tickets_option
from zarathustra.core.errors import Invalid
from zarathustra.core.types import ProjectId
from zarathustra.sdk.competitions.entrant.joining import confirm_student
from zarathustra.sdk.competitions.entrant.registration import EntryOptions
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.projects.scoring import is_in_competition
from zarathustra.sdk.submissions.converting import CheckedModel
from zarathustra.sdk.submissions.flow import enter
from zarathustra.sdk.submissions.pricing import require_no_price
from zarathustra.sdk.submissions.retrying import skip_repeats
from zarathustra.sdk.submissions.tickets import TicketFolder


def wait_option(command: F) -> F:
    """Add the --wait option. The command receives a number of seconds, or None if it should not wait."""
    option = click.option(
        "--wait",
        type=SECONDS,
        metavar="[SECONDS]",
        is_flag=False,
        flag_value=inf,
        help="Wait for the outcome, and until a sealed winner's key is on chain. If SECONDS is given, give up after "
        "that time, with exit status 4.",
    )
    return option(command)


extensions_option = click.option(
    "--max-extensions",
    type=click.IntRange(min=0),
    help="If operators give no verdict, pay one fee each for at most this many more evaluations to stay first in the "
    "queue. By default, none for a sealed entry, and otherwise as many as the bond would cover. In a competition, one "
    "bond covers six of them, so more need further bonds, and the default is at most twelve.",
)


@click.command(cls=SectionedCommand)
@click.argument("project_id", type=ID)
@model_argument
@min_reward_option
@entry_options
@click.option(
    "--note",
    default="",
    help="Your method and a link to your code, which are published if you win. In a competition, a public line that "
    "lists of entries show.",
)
@wait_option
@extensions_option
@json_option
@tickets_option
@optional_account_options
@network_option
def submit(
    network: Network,
    account: Account | None,
    tickets: TicketFolder,
    project_id: int,
    parameters: ModelFile,
    entry: EntryOptions,
    as_json: bool,
    note: str,
    **options: Any,
) -> None:
    """Submit ENTRY, a file or the folder of `save_pretrained`, to a project.

    A competition on predictions accepts a table like its sample_submission.csv. An open-architecture project accepts an
    ONNX, LightGBM, XGBoost or CatBoost file, which is converted and checked against the original. Its score on the
    training rows is printed, and it must beat a constant there. A project with a fixed architecture accepts weights, as
    safetensors or a torch checkpoint.

    In a competition, this registers your entry's hash, and prints your score and place on the public leaderboard. If
    you have no ETH, a relayer pays the gas, and if you have no key, one is created. A relayer keeps the entry,
    encrypted, and does the rest, as long as it keeps running. A prize goes to the wallet of --pay-to, or else to your
    account. With --pay and no wallet, the entry stays on your machine, and you must run `zarathustra submission resume
    --wait` once the test set is released. The output says whether you must come back.

    In a continuous project, this first makes a dry run in the sandbox, and stops if the entry is worse or invalid. Then
    it pays the bond, and offers the entry sealed, so that only operators can read it until it wins. You can then leave.
    Once the bond is paid, the command retries through outages until the offer's deadline. If the queue is full, --wait
    also waits for a free slot.

    A project with a gate, or on an older market, takes a plain entry instead, which anybody can read, so the command
    stops until you accept that. It then waits for the submission's turn, and forfeits an entry that cannot beat a new
    champion for one fee.

    If the command is interrupted, run `submission resume`, which never pays twice. Repeating `submit` with the same key
    and file also continues a pending submission, on any machine. But once that is final, `submit` reports its verdict,
    and can pay a new bond.
    """
    steps, wait, max_extensions = Steps(as_json=as_json), options["wait"], options["max_extensions"]
    entry = replace(entry, accepted=parameters.accepted)
    with _add_nothing_paid_note(steps):
        if note and read(network, lambda reader: is_in_competition(reader, ProjectId(project_id))):
            entry = replace(entry, note=note)
        account = account or create_entrant(network, ProjectId(project_id), entry, steps)
        session = Session(network, account.unlock(), tickets, as_json)
        notify, is_explicit = partial(print_notice, steps), bool(entry.join_code) or is_account_explicit()
        model: CheckedModel | None = None  # kept for a second attempt, after the user has been asked for a price
        notify_once = skip_repeats(notify)

        async def convert_and_submit(client: Client, min_reward: str | None) -> None:
            nonlocal model
            if model is None:
                confirm_student(client, tickets, ProjectId(project_id), notify, is_explicit=is_explicit)
                await print_engine_warning(client.reader, ProjectId(project_id))
                model = await prepare_model(client.reader, project_id, parameters, steps)
                if model.usage is not None:
                    steps.add("size", wrap(model.usage.describe(), indent=INDENT), usage=asdict(model.usage))
            if await is_in_competition(client.reader, ProjectId(project_id)):
                require_no_price(ProjectId(project_id), min_reward)
                checked_entry = replace(entry, findings=model.findings)
                await register_model(client, tickets, ProjectId(project_id), model.content, steps, checked_entry)
                await compete(client, tickets, ProjectId(project_id), steps, wait, max_extensions)
                steps.finish()
                return
            entry.require_defaults(ProjectId(project_id))
            steps.note(is_note_stored=False)
            tell = partial(print_commit_progress, steps)
            entered = await enter(
                client,
                tickets,
                ProjectId(project_id),
                model.content,
                tell,
                notify=notify_once,
                accepted=parameters.accepted,
                findings=model.findings,
                queue_seconds=wait or 0,
                note=note,
                min_reward=min_reward,
            )
            is_final = await follow_submission(client, tickets, entered, steps, wait, max_extensions)
            steps.finish()
            entered.end(tickets, is_final=is_final)

        ask_for_missing_price(
            network,
            ProjectId(project_id),
            lambda price: session.run(partial(convert_and_submit, min_reward=price)),
            options["min_reward"],
            may_ask=sys.stdin.isatty() and not as_json,
        )


@click.command()
@payer_option
@wait_option
@extensions_option
@json_option
@tickets_option
@account_options
@network_option
def resume(
    network: Network,
    account: Account,
    tickets: TicketFolder,
    wait: float | None,
    max_extensions: int | None,
    is_free: bool | None,
    as_json: bool,
) -> None:
    """Continue all of this account's unfinished submissions. It is safe to run this more than once.

    In a competition whose claims are open, this scores your entries locally. If the best beats the baseline, it pays
    the bond and claims the prize. At your turn, it reveals the entry. Use `--wait`, and leave the command running until
    the result is final; it also finds the entries that you register later. Without `--wait`, it exits if claims are not
    open yet, and also after the reveal. `--wait 0` does only what is due now, for example from cron.

    If you entered for free, it sends an entry that beats the baseline to relayers instead, which pay the bond and do
    the rest. It tells you when you can go offline, and warns you if they fail to claim. After --pay-to you do not need
    this command, but it checks that the relayers still have your entry, and sends it again if not.

    In a continuous project, this commits and offers or reveals your submissions, the most urgent first. It publishes a
    winner's key if no operator has. It never pays a bond that you asked another account to pay with `sign-entry`.

    The command fails if something is due that it cannot do, for example if this account has a bond at stake whose
    ticket is on another machine.
    """
    session = Session(network, account.unlock(), tickets, as_json)
    if not session.list_open().tickets:
        click.echo(f"this account has no open ticket for this network in {tickets.path}", err=True)
    resumer = Resumer(tickets, wait, max_extensions, as_json=as_json, is_free=is_free)
    session.run(resumer.run)
    if as_json:
        echo_json([steps.document for steps in resumer.reports if steps.document])
    errors = resumer.failures.errors
    if any(map(is_interruption, errors)) and session.list_open().tickets:
        session.explain()
    if errors:
        sys.exit(min(map(find_status, errors)))  # a routine timeout of --wait must not hide a lasting failure


@contextmanager
def _add_nothing_paid_note(steps: Steps) -> Iterator[None]:
    """Add the note "Nothing was paid" to an Invalid error that is raised before the submission is saved locally."""
    try:
        yield
    except Invalid as error:
        if "ticket" not in steps.document:
            error.add_note("Nothing was paid.")
        raise
