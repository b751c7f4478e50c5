"""Continues all of an account's unfinished submissions side by side, for `submission resume`."""

import asyncio
from collections.abc import Coroutine, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from functools import partial
from math import inf
from pathlib import Path
from typing import Any

import click

from zarathustra.cli.context import Steps
from zarathustra.cli.contributor.competition import compete
from zarathustra.cli.contributor.follow import follow_progress, print_outcome
from zarathustra.cli.contributor.notices import print_notice, print_reveal
from zarathustra.cli.contributor.session import GO_ON
from zarathustra.cli.errors import describe_error, to_document
from zarathustra.core.errors import ZarathustraError
from zarathustra.core.project import SubmissionStatus
from zarathustra.core.types import ProjectId
from zarathustra.sdk.competitions.entrant.entrant_warnings import find_missing_tickets
from zarathustra.sdk.competitions.entrant.positions import fetch_registration
from zarathustra.sdk.competitions.entrant.registration import choose_payer
from zarathustra.sdk.network.client import Client, Reader
from zarathustra.sdk.network.pacing import OncePerBlock
from zarathustra.sdk.network.polling import POLL_SECONDS
from zarathustra.sdk.projects.scoring import fetch_measure, is_in_competition
from zarathustra.sdk.submissions.contributor import find_submission
from zarathustra.sdk.submissions.extending import Extender
from zarathustra.sdk.submissions.flow import Entered, Standing, fetch_standing, resume_submission
from zarathustra.sdk.submissions.notes import NAME_HINT, send_saved_note
from zarathustra.sdk.submissions.progress import Progress, fetch_progress
from zarathustra.sdk.submissions.retrying import Notice, retry
from zarathustra.sdk.submissions.tickets import Ticket, TicketFolder
from zarathustra.sdk.submissions.winner_key import KeyPublisher


@dataclass(frozen=True)
class Run:
    """An unfinished submission that the command `submission resume` is continuing.

    The event `is_entered` is set once the model has been revealed, or once revealing it has failed.
    """

    path: Path
    ticket: Ticket
    steps: Steps
    is_entered: asyncio.Event = field(default_factory=asyncio.Event)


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


class Resumer:
    """Runs a task for each continuous submission and each competition of an account.

    As long as any task runs, it also takes over the tickets that other commands save meanwhile. `reports` has the
    output of each task and of each failure, for --json.
    """

    def __init__(
        self,
        tickets: TicketFolder,
        wait: float | None,
        max_extensions: int | None,
        *,
        as_json: bool,
        is_free: bool | None = None,
    ) -> None:
        self._is_free = is_free
        self.reports: list[Steps] = []
        self.failures = Failures()
        self._tickets = tickets
        self._wait = wait
        self._max_extensions = max_extensions
        self._as_json = as_json
        self._notify = partial(print_notice, Steps(as_json=as_json))
        self._started: set[Path] = set()
        self._tasks: set[asyncio.Task[None]] = set()
        self._competitions: dict[ProjectId, asyncio.Task[None]] = {}

    async def run(self, client: Client) -> None:
        """Continue the open tickets, search the chain for bonds that have none, and wait for all of that to end."""
        clock, found = (
            asyncio.get_running_loop().time,
            self._tickets.list_open(client.reader.deployment, client.address),
        )
        for error in found.failures:
            self.failures.add(self._add_report(), error)
        runs = [Run(path, ticket, self._add_report()) for path, ticket in found.tickets]
        # Without a ticket or --wait there is no reason to outlast an outage.
        started, seconds = clock(), (inf if runs else 0) if self._wait is None else self._wait
        try:
            await retry(lambda: self._start(client, runs, self._wait), self._notify, seconds=seconds)
            self._add_task(self._report_missing_tickets(client, seconds))
            while self._tasks:
                done, self._tasks = await asyncio.wait(self._tasks, timeout=POLL_SECONDS)
                for task in done:
                    task.result()
                if self._tasks:
                    await self._adopt(client, self._wait and max(0, started + self._wait - clock()))
        finally:
            for task in self._tasks:
                task.cancel()
            await asyncio.gather(*self._tasks, return_exceptions=True)

    async def _start(self, client: Client, runs: Sequence[Run], wait: float | None) -> None:
        """Start all submissions at once, so that none misses its deadline while another waits."""
        competing, standings = await _split_by_project_kind(client.reader, runs)
        ours = [one for one in standings if not _waits_for_payer(self._tickets, *one)]
        order = sorted(ours, key=lambda one: one[0].urgency)
        urgent = [run for standing, run in order if standing.reveal_until is not None]
        for standing, run in order:
            self._add_task(self._finish_submission(client, run, urgent if standing.index is None else (), wait))
        for run in competing:
            running = self._competitions.get(run.ticket.project_id)
            if running is None or running.done():  # one task looks after all tickets of a competition
                self._competitions[run.ticket.project_id] = self._add_task(self._finish_competition(client, run, wait))
        self._started |= {run.path for run in (*competing, *(run for _standing, run in order))}

    async def _adopt(self, client: Client, wait: float | None) -> None:
        """Take over new tickets that are on chain. Until then, they belong to the command that saved them."""
        with suppress(ZarathustraError):  # the running tasks report outages, and this is repeated
            for path, ticket in self._tickets.list_open(client.reader.deployment, client.address).tickets:
                if path not in self._started and await _is_on_chain(client.reader, ticket):
                    await self._start(client, [Run(path, ticket, self._add_report())], wait)

    async def _finish_submission(self, client: Client, run: Run, earlier: Sequence[Run], wait: float | None) -> None:
        for one in earlier:
            await one.is_entered.wait()
        tell, notify = partial(print_commit_progress, run.steps), partial(print_notice, run.steps)
        with self.failures.tell(run.steps):
            try:
                entered = await resume_submission(client, self._tickets, run.path, run.ticket, tell, notify=notify)
            finally:
                run.is_entered.set()
            is_final = await follow_submission(client, self._tickets, entered, run.steps, wait, self._max_extensions)
            entered.end(self._tickets, is_final=is_final)

    async def _finish_competition(self, client: Client, run: Run, wait: float | None) -> None:
        with self.failures.tell(run.steps):
            choose_payer(client, self._tickets, run.ticket.project_id, is_free=self._is_free)
            await compete(client, self._tickets, run.ticket.project_id, run.steps, wait, self._max_extensions)

    async def _report_missing_tickets(self, client: Client, seconds: float) -> None:
        place = client.reader, self._tickets, client.address
        search = partial(find_missing_tickets, *place, self._notify, attended=set(self._competitions))
        with self.failures.tell(self._add_report()):
            for error in await retry(search, self._notify, seconds=seconds):
                self.failures.add(self._add_report(), error)

    def _add_report(self) -> Steps:
        self.reports.append(Steps(as_json=self._as_json))
        return self.reports[-1]

    def _add_task(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        task = asyncio.create_task(work)
        self._tasks.add(task)
        return task


async def _is_on_chain(reader: Reader, ticket: Ticket) -> bool:
    if await is_in_competition(reader, ticket.project_id):
        return (await fetch_registration(reader, ticket)).registered_at != 0
    return await find_submission(reader, ticket) is not None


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


def print_commit_progress(steps: Steps, path: Path, standing: Standing) -> None:
    """Print the model's CID and ticket file, and the submission's number after the commit, each only once."""
    ticket, index = standing.ticket, standing.index
    if "ticket" not in steps.document:
        steps.add("model", ticket.parameters_cid, parameters_cid=ticket.parameters_cid)
        steps.add("ticket", path, ticket=str(path))
    if index is not None and "index" not in steps.document:
        place = f"submission {index} of project {ticket.project_id}"
        steps.add("committed", place, project_id=ticket.project_id, index=index, reveal_until=standing.reveal_until)


async def follow_submission(
    client: Client, tickets: TicketFolder, entered: Entered, steps: Steps, wait: float | None, extensions: int | None
) -> bool:
    """Print a submission's progress for up to `wait` seconds, and return whether it is finished.

    If the operators' evaluation is about to time out, this pays a fee for another one, at most `extensions` times. It
    also publishes a winner's key if no keeper does.
    """
    project_id, index, notify = entered.ticket.project_id, entered.index, partial(print_notice, steps)
    await print_reveal(client.reader, project_id, index, steps)
    extender = Extender(client, project_id, index, limit=extensions, notify=notify)
    publisher = KeyPublisher(client, project_id, index, entered.ticket.key, notify)

    async def fetch() -> Progress:
        await extender.extend_if_due()
        progress = await fetch_progress(client.reader, project_id, index)
        if progress.is_key_awaited and not await publisher.publish_if_due():
            return await fetch_progress(client.reader, project_id, index)
        return progress

    if wait is None:
        progress = await retry(fetch, notify)
    else:
        fetch_patiently = partial(retry, OncePerBlock(client.reader.rpc, fetch), notify, seconds=wait)
        progress = await follow_progress(fetch_patiently, project_id, index, seconds=wait, as_json=steps.as_json)
    steps.note(status=progress.status)
    if progress.submission.status is SubmissionStatus.FINAL:
        print_outcome(steps, progress, await fetch_measure(client.reader, project_id))
        await send_saved_note(client, tickets, entered.ticket, index, notify)
        if progress.reward and client.reader.network.relayers:
            command = f"zarathustra submission write-up {project_id} FILE"
            effect = "replaces your note" if steps.document.get("is_note_stored") else "publishes your method"
            notify(Notice("share", f"`{command}` {effect}, and {NAME_HINT}"))
    elif wait is None:
        steps.add("then run", f"zarathustra submission watch {project_id} {index}")
        if entered.ticket.seal is not None:
            notify(Notice("you may leave", "operators do the rest, and a reward goes to your account"))
        elif client.reader.deployment.get_release(project_id).protects_contributors:
            notify(Notice("or", f"`{GO_ON} --wait`, which also keeps your place if operators give no verdict"))
    return progress.is_finished
