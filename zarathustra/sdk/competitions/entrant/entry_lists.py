"""Lists an account's entries in competitions from the relayers and the chain, so that no local file is needed."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Final

from zarathustra.chain.events.search import EventSearch
from zarathustra.core.competition import Competition, Phase
from zarathustra.core.errors import Invalid, Retry, ZarathustraError
from zarathustra.core.formatting.rows import to_plain_text
from zarathustra.core.project import MAX_PROJECT
from zarathustra.core.types import Address, ProjectId
from zarathustra.formats.measures import Measure, format_number
from zarathustra.relaying.client import OutdatedRelayer, RelayerClient, Sign
from zarathustra.relaying.history import MAX_ENTRIES, ChainEntries, EntryStatus, ListedEntry, merge_entries
from zarathustra.relaying.precision import is_plausible
from zarathustra.relaying.responses import Baseline
from zarathustra.sdk.competitions.leaderboards import NO_VALUE, format_public_score, format_table, require_competition
from zarathustra.sdk.competitions.score_values import to_value
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.network.relayers import ask_relayers, list_relayers
from zarathustra.sdk.projects.scoring import fetch_measure
from zarathustra.sdk.projects.winners import find_winner

MAX_COMPETITIONS: Final = 20  # the latest of each relayer, which could name any number
NOT_STORED: Final = (
    "not stored: no relayer reports having the entry, so it counts only if you run `submission resume` "
    "(`project.resume()` in Python) while claims are open. If a submission was interrupted, repeat it."
)


@dataclass(frozen=True)
class EntryList:
    """An account's entries in one competition. It prints as a table, and `pandas.DataFrame(entries)` converts it.

    Attributes:
        entries: The entries, the oldest first.
        measure: The metric. Its `to_value` converts a score to the metric's own unit.
        baseline: The baseline's `score` on the leaderboard's rows, if the host has sent it.
        warnings: Why entries, notes or scores may be missing.
        is_over: Whether the competition has ended.
        prize: The formatted amount that the account has won, if it has.
    """

    project_id: ProjectId
    entries: tuple[ListedEntry, ...]
    measure: Measure
    baseline: Baseline | None = None
    warnings: tuple[str, ...] = ()
    is_over: bool = False
    prize: str = ""

    def __iter__(self) -> Iterator[ListedEntry]:
        return iter(self.entries)

    def __len__(self) -> int:
        return len(self.entries)

    def __getitem__(self, index: int) -> ListedEntry:
        return self.entries[index]

    def __repr__(self) -> str:
        title, name = f"Entries in project {self.project_id}.", self.measure.name
        if self.baseline:
            score = format_public_score(self.measure, self.baseline.score, self.baseline)
            title += f" The baseline has {name} {score} on the public rows."
        names = "#", "submitted (UTC)", f"public {name}", "test set", "status", "note"
        table = format_table(names, [*map(self._describe, self.entries)], total=len(self.entries))
        legend = [NOT_STORED] if any(map(self._needs_author, self.entries)) else []
        if self.prize:
            legend.append(f"This account won the prize of {self.prize}.")
        elif self.is_over:
            legend.append("The competition is over, and `project leaderboard` has the result.")
        return to_plain_text("\n".join([title, table, *legend, *(f"warning: {text}" for text in self.warnings)]))

    def _describe(self, entry: ListedEntry) -> tuple[str, ...]:
        public = format_public_score(self.measure, entry.public_score, self.baseline)
        final = NO_VALUE if entry.test_score is None else format_number(self.measure.to_value(entry.test_score))
        status = [str(entry.status)]
        if self._needs_author(entry):
            status.append("not stored")
        if entry.is_picked:
            status.append("picked")
        return (
            str(entry.number),
            f"{entry.time:%Y-%m-%d %H:%M}",
            public,
            final,
            ", ".join(status),
            entry.note,
        )

    def _needs_author(self, entry: ListedEntry) -> bool:
        return entry.status is EntryStatus.REGISTERED and not (entry.is_stored or self.is_over or self.warnings)


async def fetch_entered_projects(reader: Reader, account: Address) -> tuple[set[ProjectId], list[str]]:
    """Return the competitions in which relayers know of an account, and a warning for each relayer that is down."""

    async def fetch(relayer: RelayerClient) -> list[ProjectId]:
        return sorted(await relayer.fetch_entered(account))[-MAX_COMPETITIONS:]

    found, errors = await ask_relayers(list_relayers(reader.network), fetch)
    return {one for projects in found for one in projects if 0 < one <= MAX_PROJECT}, _warn_of_outages(errors)


async def fetch_entry_list(
    reader: Reader, project_id: ProjectId, account: Address, known: Collection[bytes] = (), *, sign: Sign | None = None
) -> EntryList:
    """List an account's entries. `known` has the commitments of local tickets, which a relayer may have missed.

    A class's notes need `sign`, of the student or the host. Logs are searched only if no relayer lists an entry.
    Raises Invalid if the project is no competition.
    """
    competition = await require_competition(reader, project_id)
    histories, errors = await ask_relayers(
        list_relayers(reader.network), lambda one: one.fetch_history(project_id, account, sign)
    )
    warnings = _warn_of_outages(errors)
    if not histories:
        warnings += [error.message for error in errors.values() if isinstance(error, OutdatedRelayer)]
    rows = [row for history in histories for row in history.rows]
    commitments = [row.commitment for row in rows if row.commitment]
    if not commitments:
        try:
            first = (await reader.market.fetch_stored_project(project_id)).created_at
            search = EventSearch(reader.rpc, reader.deployment)
            commitments = (await search.find_registrations(project_id, account, first))[-MAX_ENTRIES:]
        except Retry:
            warnings.append("the node serves no old logs, so entries may be missing")
    chain = await _fetch_chain_entries(reader, project_id, competition, account, [*commitments, *known])
    baseline = next((one.baseline for one in histories if one.baseline and is_plausible(one.baseline)), None)
    measure = await fetch_measure(reader, project_id)
    entries = tuple(
        replace(one, public_value=to_value(measure, one.public_score), test_value=to_value(measure, one.test_score))
        for one in merge_entries(rows, chain)
    )
    winner = await find_winner(reader, project_id, competition) if chain.won else None
    prize = winner.amount if winner else ""
    return EntryList(project_id, entries, measure, baseline, tuple(warnings), competition.phase.is_over, prize)


async def _fetch_chain_entries(
    reader: Reader, project_id: ProjectId, competition: Competition, account: Address, commitments: Sequence[bytes]
) -> ChainEntries:
    won: dict[bytes, int | None] = {}
    if competition.phase is Phase.WON:
        claim = await reader.holdout.fetch_claim(project_id, competition.best)
        if claim.author == account:
            index = (await reader.market.fetch_stored_project(project_id)).champion_index
            won[claim.commitment] = (await reader.market.fetch_submission(project_id, index)).challenger_score
    if competition.is_by_invitation:
        commitments = (await reader.holdout.fetch_choice(project_id, account)).commitments
    fetch = partial(reader.holdout.fetch_entry, project_id, account)
    times = {one: (await fetch(one)).registered_at for one in dict.fromkeys([*commitments, *won])}
    return ChainEntries({one: time for one, time in times.items() if time}, won)


def _warn_of_outages(errors: Mapping[str, ZarathustraError]) -> list[str]:
    down = [url for url, error in errors.items() if not isinstance(error, Invalid)]  # a refusal needs no warning
    return [f"{url} does not respond, so entries, notes and scores may be missing" for url in down]
