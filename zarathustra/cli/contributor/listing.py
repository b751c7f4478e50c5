"""`zarathustra submission list`: an account's submissions, and its entries in competitions."""

import asyncio
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import cache, partial

import click

from zarathustra.chain.nodes.answers import Refused
from zarathustra.cli.context import (
    ID,
    Account,
    Steps,
    account_options,
    echo_json,
    echo_table,
    json_option,
    network_option,
    wrap,
)
from zarathustra.cli.contributor.follow import format_signed_gain
from zarathustra.cli.contributor.notices import print_notice
from zarathustra.cli.contributor.session import GO_ON
from zarathustra.cli.errors import describe_error, to_document
from zarathustra.cli.json_fields import describe_verdict
from zarathustra.cli.output import echo_plain, echo_warning
from zarathustra.cli.running import read
from zarathustra.cli.tickets import tickets_option
from zarathustra.core.errors import Invalid
from zarathustra.core.events import SubmissionReturned
from zarathustra.core.outcomes import SCORED, Outcome
from zarathustra.core.project import SubmissionStatus
from zarathustra.core.types import Address, ProjectId
from zarathustra.formats.measures import Measure
from zarathustra.relaying.client import Sign
from zarathustra.relaying.history import ListedEntry
from zarathustra.sdk.competitions.entrant.entrant_warnings import find_missing_tickets
from zarathustra.sdk.competitions.entrant.entry_lists import EntryList, fetch_entered_projects, fetch_entry_list
from zarathustra.sdk.competitions.entrant.leaving import fetch_relayed_position
from zarathustra.sdk.competitions.entrant.positions import Position
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.projects.listing import Entry
from zarathustra.sdk.projects.scoring import fetch_measure, is_in_competition
from zarathustra.sdk.submissions.contributor import is_unfinished
from zarathustra.sdk.submissions.progress import fetch_events, list_submissions
from zarathustra.sdk.submissions.tickets import Ticket, TicketFolder
from zarathustra.signing.ecdsa import sign_digest


@click.command("list")
@click.option("--project", "project_id", type=ID, help="List only the submissions to this project.")
@json_option
@tickets_option
@account_options
@network_option
def list_command(
    network: Network, account: Account, tickets: TicketFolder, project_id: int | None, as_json: bool
) -> None:
    """List your submissions and entries, and warn if one must be resumed or has no ticket on this machine.

    An entry in a competition has its time, note and scores, and says whether it won. Relayers name your latest 20
    competitions. Use --project for an earlier one, or for one that no relayer serves.
    """
    address = account.address
    chosen = None if project_id is None else ProjectId(project_id)
    found = tickets.list_open(network.deployment, address)

    async def fetch_submissions(reader: Reader) -> tuple[Sequence[Entry], list[dict[str, object]], list[Position]]:
        competing: dict[ProjectId, list[Ticket]] = {}
        left: list[dict[str, object]] = []
        for path, ticket in found.tickets:
            if await is_in_competition(reader, ticket.project_id):
                competing.setdefault(ticket.project_id, []).append(ticket)
            elif await is_unfinished(reader, ticket):
                left.append({"project_id": ticket.project_id, "interrupted": {"ticket": str(path), "then_run": GO_ON}})
        positions = [
            await fetch_relayed_position(reader, tickets, own)
            for one, own in competing.items()
            if chosen in (None, one)
        ]
        return await list_submissions(reader, address, project_id=chosen), left, positions

    entries, unfinished, positions = read(network, fetch_submissions)
    notify = partial(print_notice, Steps(as_json=as_json))
    failures = found.failures + read(network, lambda reader: find_missing_tickets(reader, tickets, address, notify))
    local = [ticket for _path, ticket in found.tickets]
    sign = _build_lazy_signer(account)
    lists = read(network, lambda reader: _fetch_lists(reader, address, chosen, local, entries, sign))
    if as_json:
        stages = _build_documents(lists, positions)
        measures = read(network, lambda reader: _fetch_measures(reader, {entry.project_id for entry in entries}))
        verdicts = [vars(entry) | describe_verdict(entry.submission, measures[entry.project_id]) for entry in entries]
        echo_json([*verdicts, *unfinished, *stages, *({"error": to_document(failure)} for failure in failures)])
        return
    _echo_tables(network, entries, lists)
    for one in positions:
        click.echo("\n" + wrap(one.status, indent=0))
    for failure in failures:
        click.echo(describe_error(failure), err=True)
    if unfinished:
        click.echo(f"\ninterrupted: {len(unfinished)}; finish with `{GO_ON}`, or you may lose a bond")


def _build_lazy_signer(account: Account) -> Sign:
    """Return a signer that decrypts the key at its first use, because only a class's notes need one."""
    unlock = cache(account.unlock)
    return lambda digest: sign_digest(unlock(), digest)


async def _fetch_lists(
    reader: Reader,
    account: Address,
    chosen: ProjectId | None,
    tickets: Sequence[Ticket],
    submissions: Sequence[Entry],
    sign: Sign,
) -> list[EntryList]:
    """List the entries in the `chosen` competition, or in all that relayers, tickets and submissions lead to."""
    projects, warnings = await fetch_entered_projects(reader, account) if chosen is None else ({chosen}, [])
    if chosen is None:
        projects |= {one.project_id for one in tickets} | {one.project_id for one in submissions}
    lists = []
    for project_id in sorted(projects):
        with suppress(Invalid):  # it is no competition
            known = [one.commitment for one in tickets if one.project_id == project_id]
            lists.append(await fetch_entry_list(reader, project_id, account, known, sign=sign))
    for text in dict.fromkeys([*warnings, *(text for one in lists for text in one.warnings)]):
        echo_warning(text)
    return [replace(one, warnings=()) for one in lists if one.entries]


def _build_documents(lists: Sequence[EntryList], positions: Sequence[Position]) -> list[dict[str, object]]:
    """Return one JSON object for each competition. Those with a ticket on this machine come last, and have a stage."""
    entries = {one.project_id: [*map(_to_document, one)] for one in lists}
    stages = {one.project_id: {"stage": one.stage.value} for one in positions}
    projects = [*sorted(entries.keys() - stages.keys()), *stages]
    return [{"project_id": one, "entries": entries.get(one, []), **stages.get(one, {})} for one in projects]


def _to_document(entry: ListedEntry) -> dict[str, object]:
    return vars(entry) | {"time": entry.time.isoformat(), "status": entry.status.value}


def _echo_tables(network: Network, submissions: Sequence[Entry], lists: Sequence[EntryList]) -> None:
    if submissions or not lists:
        scored = {one.project_id for one in submissions if one.submission.outcome in SCORED}
        measures = read(network, lambda reader: _fetch_measures(reader, scored))
        names = ("project", "#", "status", "outcome", "score", "counted gain")
        overtaken = read(network, lambda reader: _find_overtaken(reader, submissions))
        echo_table(names, [_describe_entry(one, measures, is_overtaken=one in overtaken) for one in submissions])
    if lists:
        blank_line = "\n" if submissions else ""
        echo_plain(blank_line + "\n\n".join(map(str, lists)))


async def _fetch_measures(reader: Reader, project_ids: Collection[ProjectId]) -> dict[ProjectId, Measure]:
    measures = await asyncio.gather(*(fetch_measure(reader, one) for one in project_ids))
    return dict(zip(project_ids, measures, strict=True))


async def _find_overtaken(reader: Reader, submissions: Sequence[Entry]) -> list[Entry]:
    """Return the submissions that are CANCELLED because another one won first. Only an event tells that."""
    overtaken = []
    for entry in submissions:
        if entry.submission.outcome is Outcome.CANCELLED:
            with suppress(Refused):  # the node lacks old logs
                events = await fetch_events(reader, entry.project_id, entry.index)
                if any(isinstance(event.fact, SubmissionReturned) for event in events):
                    overtaken.append(entry)
    return overtaken


def _describe_entry(entry: Entry, measures: Mapping[ProjectId, Measure], *, is_overtaken: bool) -> tuple[object, ...]:
    submission, score, gain = entry.submission, "-", "-"
    outcome = submission.outcome.name if submission.status is SubmissionStatus.FINAL else "-"
    if is_overtaken:
        outcome += ": overtaken"
    if submission.outcome in SCORED:
        measure = measures[entry.project_id]
        score, gain = (
            measure.format_score(submission.challenger_score),
            format_signed_gain(measure, submission.gain_lower_bound, submission.champion_score),
        )
    return entry.project_id, entry.index, submission.status.name, outcome, score, gain
