"""The tables `notes` and `picks`."""

from typing import NamedTuple

from services.relayer.database import Queries
from zarathustra.core.types import Address, ProjectId
from zarathustra.relaying.codec import decode, encode
from zarathustra.relaying.messages import NoteRequest, PicksRequest


class Note(NamedTuple):
    """An entry's signed note, and the hash of its predictions, which a later message may have added."""

    file_hash: bytes
    request: NoteRequest


class NoteTables(Queries):
    """An entrant's statements about its own entries: their notes, and the ones that it has picked."""

    def save(self, project_id: ProjectId, note: Note, time: int) -> None:
        """Add or replace a note. An entry keeps the time of its first one."""
        request = note.request
        self._database.write(
            "INSERT INTO notes VALUES (?, ?, ?, ?, ?, ?)"
            " ON CONFLICT (project, account, commitment) DO UPDATE SET file_hash = ?5, request = ?6",
            *(project_id, request.account, request.commitments[0], time, note.file_hash, encode(request)),
        )

    def find(self, project_id: ProjectId, account: Address, commitment: bytes) -> Note | None:
        query = "SELECT file_hash, request FROM notes WHERE (project, account, commitment) = (?, ?, ?)"
        row = self._database.read_row(query, project_id, account, commitment)
        return None if row is None else Note(row["file_hash"], decode(NoteRequest, row["request"]))

    def list_requests(self, project_id: ProjectId, account: Address) -> dict[bytes, NoteRequest]:
        query = "SELECT commitment, request FROM notes WHERE project = ? AND account = ?"
        return {one: decode(NoteRequest, text) for one, text in self._database.read(query, project_id, account)}

    def list_file_hashes(self, project_id: ProjectId, account: Address) -> dict[bytes, bytes]:
        """Return the hash of the predictions of each commitment that has a note. It is zero if there are none."""
        query = "SELECT commitment, file_hash FROM notes WHERE project = ? AND account = ?"
        return self._database.read_pairs(query, project_id, account)

    def count(self, project_id: ProjectId) -> int:
        return int(self._database.read_value("SELECT count(*) FROM notes WHERE project = ?", project_id))

    def has_any(self, project_id: ProjectId, account: Address) -> bool:
        return self._database.has_row("SELECT 1 FROM notes WHERE project = ? AND account = ?", project_id, account)

    def save_picks(self, project_id: ProjectId, request: PicksRequest) -> None:
        self._database.write(
            "INSERT OR REPLACE INTO picks VALUES (?, ?, ?)", project_id, request.account, encode(request)
        )

    def find_picks(self, project_id: ProjectId, account: Address) -> PicksRequest | None:
        query = "SELECT request FROM picks WHERE project = ? AND account = ?"
        text = self._database.read_value(query, project_id, account)
        return None if text is None else decode(PicksRequest, text)
