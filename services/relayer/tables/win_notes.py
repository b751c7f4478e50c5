"""The table `win_notes`."""

from services.relayer.database import Queries
from zarathustra.core.types import ProjectId, SubmissionIndex
from zarathustra.relaying.win_notes import MAX_LISTED_NOTES, WinNote
from zarathustra.relaying.write_ups import SignedWriteUp


class WinNoteTable(Queries):
    """The notes of continuous projects' submissions that have won, or still wait for their verdict."""

    def save(self, project_id: ProjectId, note: WinNote, *, has_won: bool) -> None:
        signed = note.write_up
        values = project_id, note.index, has_won, signed.account, signed.text, signed.time, signed.signature
        self._database.write("INSERT OR REPLACE INTO win_notes VALUES (?, ?, ?, ?, ?, ?, ?)", *values)

    def mark_won(self, project_id: ProjectId, index: SubmissionIndex) -> None:
        self._database.write("UPDATE win_notes SET has_won = 1 WHERE project = ? AND submission = ?", project_id, index)

    def delete(self, project_id: ProjectId, index: SubmissionIndex) -> None:
        self._database.write("DELETE FROM win_notes WHERE project = ? AND submission = ?", project_id, index)

    def find(self, project_id: ProjectId, index: SubmissionIndex) -> SignedWriteUp | None:
        query = "SELECT account, text, time, signature FROM win_notes WHERE project = ? AND submission = ?"
        row = self._database.read_row(query, project_id, index)
        return None if row is None else SignedWriteUp(*row)

    def list_won(self, project_id: ProjectId, only: SubmissionIndex | None) -> list[WinNote]:
        """Return the notes of a project's latest wins, or of `only` one."""
        query = (
            "SELECT submission, account, text, time, signature FROM win_notes"
            " WHERE has_won = 1 AND project = ?1 AND (?2 IS NULL OR submission = ?2) ORDER BY submission DESC LIMIT ?3"
        )
        rows = self._database.read(query, project_id, only, MAX_LISTED_NOTES)
        return [WinNote(index, SignedWriteUp(*signed)) for index, *signed in rows]

    def list_pending(self) -> list[tuple[ProjectId, SubmissionIndex]]:
        rows = self._database.read("SELECT project, submission FROM win_notes WHERE has_won = 0 ORDER BY 1, 2")
        return [(row["project"], row["submission"]) for row in rows]

    def list_projects(self) -> list[ProjectId]:
        return self._database.read_column("SELECT DISTINCT project FROM win_notes")
