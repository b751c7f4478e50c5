"""The `zarathustra submission` command group, with `submit` and `resume`."""

import asyncio
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import asdict, dataclass, field
from functools import partial
from math import inf
from pathlib import Path

import click

from zarathustra.cli.context import (
    FILE,
    ID,
    SECONDS,
    Account,
    F,
    Steps,
    account_options,
    echo_json,
    json_option,
    network_option,
    wrap,
)
from zarathustra.cli.contributor.competition import compete, register_model
from zarathustra.cli.contributor.dispute import dispute
from zarathustra.cli.contributor.dry_run import dry_run
from zarathustra.cli.contributor.entries import consent, pay
from zarathustra.cli.contributor.follow import follow_progress, list_command, print_outcome, quote, show, watch
from zarathustra.cli.contributor.notices import INDENT, print_engine_warning, print_notice, print_reveal
from zarathustra.cli.contributor.session import GO_ON, Session, is_interruption, tickets_option
from zarathustra.cli.contributor.signed import send, sign
from zarathustra.cli.errors import describe_error, find_status, to_document
from zarathustra.core.errors import Invalid, ZarathustraError
from zarathustra.core.project import SubmissionStatus
from zarathustra.core.types import ProjectId
from zarathustra.sdk.network.client import Client, Reader
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.projects.scoring import is_in_competition
from zarathustra.sdk.submissions.converting import convert_model
from zarathustra.sdk.submissions.extending import Extender
from zarathustra.sdk.submissions.flow import Entered, Standing, enter, fetch_standing, resume_submission
from zarathustra.sdk.submissions.progress import Progress, fetch_progress
from zarathustra.sdk.submissions.retrying import Notice, retry
from zarathustra.sdk.submissions.tickets import Ticket, TicketFolder


def wait_option(command: F) -> F:
    """Add the --wait option. The command receives a number of seconds, or None if it should not wait."""
    option = click.option(
        "--wait",
        type=SECONDS,
        metavar="[SECONDS]",
        is_flag=False,
        flag_value=inf,
        help="Wait for the outcome. If SECONDS is given, give up after that time, with exit status 4.",
    )
    return option(command)


extensions_option = click.option(
    "--max-extensions",
    type=click.IntRange(min=0),
    help="If operators give no verdict, pay one fee each for at most this many more evaluations to stay first in the "
    "queue. By default, as many as the bond would cover.",
)


@click.group()
def submission() -> None:
    """Test and submit models, and track their results."""


for command in (quote, dry_run, list_command, show, watch, sign, send, consent, pay, dispute):
    submission.add_command(command)


@submission.command()
@click.argument("project_id", type=ID)
@click.argument("parameters", type=FILE)
@wait_option
@extensions_option
@json_option
@tickets_option
@account_options
@network_option
def submit(
    network: Network,
    account: Account,
    tickets: TicketFolder,
    project_id: int,
    parameters: Path,
    wait: float | None,
    max_extensions: int | None,
    as_json: bool,
) -> None:
    """Submit the model file PARAMETERS to a project.

    An open-architecture project accepts an ONNX, LightGBM, XGBoost or CatBoost file, which is converted and checked
    against the original. A project with a fixed architecture accepts weights, as safetensors or a torch checkpoint.

    In a competition, this registers the model's hash. That costs only gas, and the model stays on your machine. Run
    `zarathustra submission resume --wait` once the test set is released.

    In a continuous project, this pays the bond, waits for the submission's turn, and reveals the model. If the model
    cannot beat a new champion by then, it is forfeited for one fee and stays private. Once the bond is paid, the
    command retries through outages until the reveal deadline.

    A ticket file is saved first. Keep it: the model cannot be revealed without it. If the command is interrupted, run
    it again or run `submission resume`. Neither pays twice.
    """
    steps = Steps(as_json=as_json)
    with _add_nothing_paid_note(steps):
        session = Session(network, account.unlock(), tickets, as_json)

        async def convert_and_submit(client: Client) -> None:
            await print_engine_warning(client.reader, ProjectId(project_id))
            content, usage = await convert_model(client.reader, ProjectId(project_id), parameters)
            if usage is not None:
                steps.add("size", wrap(usage.describe(), indent=INDENT), usage=asdict(usage))
            if await is_in_competition(client.reader, ProjectId(project_id)):
                await register_model(client, tickets, ProjectId(project_id), content, steps)
                await compete(client, tickets, ProjectId(project_id), steps, wait)
                steps.finish()
                return
            tell, notify = partial(_print_commit_progress, steps), partial(print_notice, steps)
            entered = await enter(client, tickets, ProjectId(project_id), content, tell, notify=notify)
            is_final = await _follow_submission(client, entered, steps, wait, max_extensions)
            steps.finish()
            entered.end(tickets, is_final=is_final)

        session.run(convert_and_submit)


@submission.command()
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
    as_json: bool,
) -> None:
    """Continue all of this account's unfinished submissions. It is safe to run this more than once.

    In a competition whose test set is released, this scores your models locally. If the best one beats the baseline, it
    pays the bond and claims the prize. At your turn, it reveals the model. Use `--wait`, and leave the command running
    until the result is final. Without `--wait`, it exits if the test set is not released yet, and also after the
    reveal, although you may get another turn. `--wait 0` does only what is due now, for example from cron.

    In a continuous project, this commits and reveals your submissions, the most urgent first. It never pays a bond that
    you asked another account to pay with `sign-entry`.
    """
    session = Session(network, account.unlock(), tickets, as_json)
    found = session.list_open()
    runs = [Run(path, ticket, Steps(as_json=as_json)) for path, ticket in found.tickets]
    failures = Failures()

    async def finish_submission(client: Client, run: Run, earlier: Sequence[Run]) -> None:
        for one in earlier:
            await one.is_entered.wait()
        tell, notify = partial(_print_commit_progress, run.steps), partial(print_notice, run.steps)
        with failures.tell(run.steps):
            try:
                entered = await resume_submission(client, tickets, run.path, run.ticket, tell, notify=notify)
            finally:
                run.is_entered.set()
            entered.end(tickets, is_final=await _follow_submission(client, entered, run.steps, wait, max_extensions))

    async def finish_competition(client: Client, run: Run) -> None:
        with failures.tell(run.steps):
            await compete(client, tickets, run.ticket.project_id, run.steps, wait)

    async def resume_all(client: Client) -> None:
        notify, seconds = partial(print_notice, Steps(as_json=as_json)), inf if wait is None else wait
        competing, standings = await retry(lambda: _split_by_project_kind(client.reader, runs), notify, seconds=seconds)
        competitions = {run.ticket.project_id: run for run in competing}.values()  # one run per competition
        ours = [one for one in standings if not _waits_for_payer(tickets, *one)]
        order = sorted(ours, key=lambda one: one[0].urgency)
        urgent = [run for standing, run in order if standing.reveal_until is not None]
        # Run paid submissions concurrently, so that none misses its deadline while another waits.
        await asyncio.gather(
            *(finish_submission(client, run, urgent if standing.index is None else ()) for standing, run in order),
            *(finish_competition(client, run) for run in competitions),
        )

    if not runs:
        click.echo(f"this account has no open ticket for this network in {tickets.path}", err=True)
    session.run(resume_all)
    told = [run.steps for run in runs if run.steps.document]
    for error in found.failures:
        told.append(Steps(as_json=as_json))
        failures.add(told[-1], error)
    if as_json:
        echo_json([steps.document for steps in told])
    if any(map(is_interruption, failures.errors)):
        session.explain()
    if failures.errors:
        sys.exit(max(map(find_status, failures.errors)))


@dataclass(frozen=True)
class Run:
    """An unfinished submission that the command `submission resume` is continuing.

    The event `is_entered` is set once the model has been revealed, or once revealing it has failed.
    """

    path: Path
    ticket: Ticket
    steps: Steps
    is_entered: asyncio.Event = field(default_factory=asyncio.Event)


async def _split_by_project_kind(reader: Reader, runs: Sequence[Run]) -> tuple[list[Run], list[tuple[Standing, Run]]]:
    """Split unfinished submissions into competition entries and the rest, which come with their on-chain state."""
    competing = [run for run in runs if await is_in_competition(reader, run.ticket.project_id)]
    return competing, [(await fetch_standing(reader, run.ticket), run) for run in runs if run not in competing]


def _waits_for_payer(tickets: TicketFolder, standing: Standing, run: Run) -> bool:
    """Return whether the submission is waiting for another account to pay its bond, and print a note if so."""
    if standing.index is not None or not tickets.is_left_to_payer(run.ticket):
        return False
    run.steps.add("ticket", run.path, ticket=str(run.path))
    run.steps.add("waiting", "the payer has not paid the bond yet", waiting_for="payer")
    return True


@dataclass(frozen=True)
class Failures:
    """Collects the errors of individual submissions, so that one failure does not stop the others."""

    errors: list[ZarathustraError] = field(default_factory=list)

    @contextmanager
    def tell(self, steps: Steps) -> Iterator[None]:
        """Context manager that catches, prints and records an error, so that the caller continues."""
        try:
            yield
        except ZarathustraError as error:
            self.add(steps, error)

    def add(self, steps: Steps, error: ZarathustraError) -> None:
        """Print an error, and add it to the JSON output for the submission that failed."""
        self.errors.append(error)
        click.echo(describe_error(error), err=True)
        steps.note(error=to_document(error))


@contextmanager
def _add_nothing_paid_note(steps: Steps) -> Iterator[None]:
    """Add the note "Nothing was paid" to an Invalid error that is raised before the submission is saved locally."""
    try:
        yield
    except Invalid as error:
        if "ticket" not in steps.document:
            error.add_note("Nothing was paid.")
        raise


def _print_commit_progress(steps: Steps, path: Path, standing: Standing) -> None:
    """Print the model's CID and ticket file, and the submission's number after the commit, each only once."""
    ticket, index = standing.ticket, standing.index
    if "ticket" not in steps.document:
        steps.add("model", ticket.parameters_cid, parameters_cid=ticket.parameters_cid)
        steps.add("ticket", path, ticket=str(path))
    if index is not None and "index" not in steps.document:
        place = f"submission {index} of project {ticket.project_id}"
        steps.add("committed", place, project_id=ticket.project_id, index=index, reveal_until=standing.reveal_until)


async def _follow_submission(
    client: Client, entered: Entered, steps: Steps, wait: float | None, extensions: int | None
) -> bool:
    """Print a submission's progress for up to `wait` seconds, and return whether it is final.

    If the operators' evaluation is about to time out, this pays a fee for another one, at most `extensions` times.
    """
    project_id, index, notify = entered.ticket.project_id, entered.index, partial(print_notice, steps)
    await print_reveal(client.reader, project_id, index, steps)
    extender = Extender(client, project_id, index, limit=extensions, notify=notify)

    async def fetch() -> Progress:
        await extender.extend_if_due()
        return await fetch_progress(client.reader, project_id, index)

    if wait is None:
        progress = await retry(fetch, notify)
    else:
        fetch_patiently = partial(retry, fetch, notify, seconds=wait)
        progress = await follow_progress(fetch_patiently, project_id, index, seconds=wait, as_json=steps.as_json)
    steps.note(status=progress.status)
    is_final = progress.submission.status is SubmissionStatus.FINAL
    if is_final:
        print_outcome(steps, progress)
    elif wait is None:
        steps.add("then run", f"zarathustra submission watch {project_id} {index}")
        if client.reader.deployment.get_release(project_id).protects_contributors:
            notify(Notice("or", f"`{GO_ON} --wait`, which also keeps your place if operators give no verdict"))
    return is_final
