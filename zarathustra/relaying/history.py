"""Merges relayers' records of an account's entries with the chain's, as pure functions.

Relayers are untrusted. An entry counts only if the chain has it, and a note needs its signature.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from enum import StrEnum
from typing import Final

from zarathustra.core.errors import Invalid
from zarathustra.core.types import MAX_SCORE_MICRO, Micro, ProjectId
from zarathustra.relaying.messages import Digests, require_signer, validate_note
from zarathustra.relaying.responses import HistoryRow

MAX_ENTRIES: Final = 1_000  # of one account in one competition; a list has the latest
MAX_TIME: Final = 2**34


class EntryStatus(StrEnum):
    """Whether an entry counts. It does not if the chain lacks it, or if it was meant for relayers and none has it."""

    WON = "won"
    REGISTERED = "registered"
    NOT_COUNTED = "not counted"
    SCORE_ONLY = "score only"  # predictions that their client did not link to a registration


@dataclass(frozen=True)
class ListedEntry:
    """One entry of an account in a competition. Scores are in on-chain millionths, where higher is better.

    Attributes:
        number: Its position in the list, from 1 for the oldest.
        time: When it was first submitted.
        note: The note that its author has signed, or an empty string.
        public_score: Its rounded score on the leaderboard's rows, as a relayer reports it.
        test_score: Its score on the test set: the operators' if it won, and otherwise a relayer's, if one had the file.
        status: "won", "registered", "not counted", or "score only" for predictions of an unknown entry.
        commitment: Its salted hash on chain in hexadecimal, or an empty string.
        is_stored: Whether a relayer has it. Any other entry can win only if its author comes back after the release.
        is_picked: Whether its author has picked it, so that later entries do not replace it.
        public_value: `public_score` in the metric's own unit.
        test_value: `test_score` in the metric's own unit.
    """

    number: int
    time: datetime
    note: str
    public_score: int | None
    test_score: int | None
    status: EntryStatus
    commitment: str
    is_stored: bool = False
    is_picked: bool = False
    public_value: float | None = None
    test_value: float | None = None


@dataclass(frozen=True)
class ChainEntries:
    """An account's entries on chain: the time of each that counts, and any winner's score, by their commitments."""

    registered: Mapping[bytes, int]
    won: Mapping[bytes, int | None]


def clean_row(digests: Digests, project_id: ProjectId, row: HistoryRow) -> HistoryRow:
    """Return a relayer's row without implausible numbers, and without a note that was not signed for this entry."""
    note = row.note
    try:
        if note is not None:
            validate_note(note.text)
            digest = digests.note(project_id, note.commitments, note.file_hash, note.text, note.time)
            require_signer(row.account, digest, note.signature)
    except Invalid:
        note = None
    if note is not None and not (note.is_within_limits and note.commitments[0] == row.commitment):
        note = None
    time = min(max(row.time, 0), MAX_TIME)
    return replace(row, time=time, public_score=_bound(row.public_score), test_score=_bound(row.test_score), note=note)


def _bound(score: Micro | None) -> Micro | None:
    return score if score is not None and abs(score) <= MAX_SCORE_MICRO else None


def merge_entries(rows: Sequence[HistoryRow], chain: ChainEntries) -> tuple[ListedEntry, ...]:
    """List an account's entries, the oldest first, from cleaned rows. If relayers disagree, the first row counts."""
    originals = {copy: row.note.commitments[0] for row in rows if row.note for copy in row.note.commitments}
    registered = {originals.get(one, one): time for one, time in chain.registered.items()}
    chain = ChainEntries(registered, {originals.get(one, one): score for one, score in chain.won.items()})
    groups: dict[bytes, list[HistoryRow]] = {}
    for row in rows:
        if row.commitment is not None:
            groups.setdefault(originals.get(row.commitment, row.commitment), []).append(row)
    entries = [_describe(one, groups.get(one, []), chain) for one in dict.fromkeys([*groups, *registered])]
    entries += [_describe(b"", [row], chain) for row in rows if row.commitment is None]
    entries.sort(key=lambda entry: entry.time)
    return tuple(replace(entry, number=number) for number, entry in enumerate(entries, start=1))


def _describe(commitment: bytes, rows: Sequence[HistoryRow], chain: ChainEntries) -> ListedEntry:
    note = max((row.note for row in rows if row.note and row.note.text), key=lambda one: one.time, default=None)
    return ListedEntry(
        number=0,
        time=datetime.fromtimestamp(rows[0].time if rows else chain.registered[commitment], UTC),
        note=note.text if note else "",
        public_score=_find_first(row.public_score for row in rows),
        test_score=chain.won.get(commitment, _find_first(row.test_score for row in rows)),
        status=_find_status(commitment, {row.is_stored for row in rows}, chain),
        commitment=f"0x{commitment.hex()}" if commitment else "",
        is_stored=any(row.is_stored for row in rows),
        is_picked=any(row.is_picked for row in rows),
    )


def _find_status(commitment: bytes, stored: set[bool | None], chain: ChainEntries) -> EntryStatus:
    if commitment in chain.won:
        return EntryStatus.WON
    if commitment in chain.registered and (True in stored or False not in stored):
        return EntryStatus.REGISTERED
    return EntryStatus.NOT_COUNTED if commitment else EntryStatus.SCORE_ONLY


def _find_first(scores: Iterable[Micro | None]) -> Micro | None:
    return next((score for score in scores if score is not None), None)
