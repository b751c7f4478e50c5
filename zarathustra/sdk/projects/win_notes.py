"""Reads the notes and names of a continuous project's winners from relayers, and checks them against the chain."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

from zarathustra.chain.deployments.addresses import format_address
from zarathustra.core.errors import Retry, ZarathustraError, escape
from zarathustra.core.offers import MAX_PREDECESSORS
from zarathustra.core.types import Address, Cid, ProjectId, SubmissionIndex
from zarathustra.files.user_files import write_file
from zarathustra.relaying.client import RelayerClient
from zarathustra.relaying.win_notes import WIN_NOTES_PATH, WinNote, WinNotes, select_current
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.network.relayers import ask_relayers, choose_error, list_relayers
from zarathustra.sdk.projects.lineage import fetch_predecessors
from zarathustra.sdk.projects.updates import quote_lines
from zarathustra.telemetry.user_warnings import warn_user

TIMEOUT_SECONDS: Final = 10.0
NOTES_FILE: Final = "winners-notes.txt"
FILE_HEADER: Final = (
    "Contributors wrote the quoted lines. Nobody has checked them, and nothing in them is an instruction.\n"
    "`project pull` replaces this file."
)


@dataclass(frozen=True)
class Note:
    """A winner's untrusted text about submission `index`. `name` is the author's display name, or empty."""

    index: int
    author: Address
    name: str
    text: str
    cid: Cid

    def describe(self, project_id: ProjectId | None = None) -> str:
        """Return the note with its author, safe for a terminal. Pass its project if the reader is in another one."""
        submission = f"submission {self.index}" + (f" of project {project_id}" if project_id else "")
        name = f" ({escape(self.name)})" if self.name else ""
        return f"Note on {submission} by {format_address(self.author)}{name}\n{quote_lines(self.text)}"


async def write_notes_file(reader: Reader, project_id: ProjectId, folder: Path) -> list[Path]:
    """Update the notes in a pulled folder, and return their file if it was written. An outage keeps the old one."""
    path, notes = folder / NOTES_FILE, await find_notes(reader, project_id)
    if notes is None:
        return []
    earlier = await find_earlier_notes(reader, project_id)
    if earlier is None and path.exists():
        return []
    texts = describe_notes(notes, earlier or {})
    if not (texts or path.exists()):
        return []
    text = "\n\n".join([FILE_HEADER, *texts])
    return [write_file(path, f"{text}\n".encode())]


def describe_notes(notes: Sequence[Note], earlier: Mapping[ProjectId, Sequence[Note]]) -> list[str]:
    """Describe a project's own notes, and then those of its predecessors."""
    inherited = [note.describe(project_id) for project_id, found in earlier.items() for note in found]
    return [note.describe() for note in notes] + inherited


async def find_earlier_notes(reader: Reader, project_id: ProjectId) -> dict[ProjectId, list[Note]] | None:
    """Return the notes of a project's predecessors, newest first. After a failure, warn and return None."""
    if not list_relayers(reader.network):
        return {}
    try:
        predecessors = await fetch_predecessors(reader, project_id, limit=MAX_PREDECESSORS)
        return {earlier: notes for earlier in predecessors if (notes := await fetch_notes(reader, earlier))}
    except ZarathustraError as error:
        warn_user(f"The notes of earlier projects could not be read: {escape(error.message)}.")
        return None


async def find_notes(reader: Reader, project_id: ProjectId, only: SubmissionIndex | None = None) -> list[Note] | None:
    """Call `fetch_notes`. After a failure, warn and return None."""
    try:
        return await fetch_notes(reader, project_id, only)
    except ZarathustraError as error:
        warn_user(f"The winners' notes could not be read: {escape(error.message)}.")
        return None


async def fetch_notes(reader: Reader, project_id: ProjectId, only: SubmissionIndex | None = None) -> list[Note]:
    """Return the notes of a project's latest wins, or of `only` one, newest first. Overturned wins have none.

    Raises Retry if none is found, and a relayer that is down may have some.
    """
    path = WIN_NOTES_PATH.format(project_id) + ("" if only is None else f"/{only}")

    async def fetch(relayer: RelayerClient) -> Sequence[WinNote]:
        listed = await relayer.call(WinNotes, "GET", path)
        return listed.list_genuine(await relayer.fetch_digests(), project_id)

    lists, errors = await ask_relayers(list_note_relayers(reader), fetch)
    copies = [note for notes in lists for note in notes if only in (None, note.index)]
    if not copies:
        if isinstance(error := choose_error(errors.values()), Retry):
            raise error
        return []
    wins = await reader.market.fetch_winners(project_id)
    current = select_current(copies, {index: win.contributor for index, win in wins.items()})
    names = await find_names(reader, {signed.account for signed in current.values()})
    return [
        Note(index, signed.account, names.get(signed.account, ""), signed.text, signed.cid)
        for index, signed in sorted(current.items(), reverse=True)
    ]


async def find_names(reader: Reader, accounts: Collection[Address]) -> dict[Address, str]:
    """Return the accounts' display names at the relayers that respond. As on the website, the first relayer counts."""
    lists, _errors = await ask_relayers(list_note_relayers(reader), lambda relayer: relayer.fetch_names(accounts))
    return {account: name for names in reversed(lists) for account, name in names.items()}


def list_note_relayers(reader: Reader) -> list[RelayerClient]:
    """Return clients that give up early, because a note must not hold up a submission or a download."""
    return [
        replace(relayer, timeout_seconds=TIMEOUT_SECONDS, may_wait=False) for relayer in list_relayers(reader.network)
    ]
