"""The tables `uploads`, `links`, `board`, `baselines`, `thresholds` and `rescalings`."""

from typing import Final, NamedTuple

from services.relayer.database import Queries
from zarathustra.core.types import Address, EcdsaSignature, Micro, ProjectId
from zarathustra.relaying.responses import Baseline, BoardPlace, BoardRow

BASELINE_FILE: Final = b""  # stands for a hash in `rescalings`, because the relayer never gets the baseline's file


class Upload(NamedTuple):
    """A scored file of predictions. `signature` is None once the file is deleted."""

    file_hash: bytes
    score: Micro
    time: int
    signature: EcdsaSignature | None


class Link(NamedTuple):
    """The predictions of an entry. If it `is_left` with relayers, they count only once it is stored."""

    commitment: bytes
    file_hash: bytes
    is_left: bool


class LeaderboardTables(Queries):
    """Uploaded predictions, the entries that they belong to, and each account's row on the public leaderboard."""

    def save_upload(self, project_id: ProjectId, account: Address, upload: Upload) -> None:
        self._database.write("INSERT OR REPLACE INTO uploads VALUES (?, ?, ?, ?, ?, ?)", project_id, account, *upload)

    def mark_deleted(self, project_id: ProjectId, account: Address, file_hash: bytes) -> None:
        statement = "UPDATE uploads SET signature = NULL WHERE (project, account, file_hash) = (?, ?, ?)"
        self._database.write(statement, project_id, account, file_hash)

    def find_upload(self, project_id: ProjectId, account: Address, file_hash: bytes) -> Upload | None:
        return next((one for one in self.list_uploads(project_id, account) if one.file_hash == file_hash), None)

    def list_uploads(self, project_id: ProjectId, account: Address) -> list[Upload]:
        query = "SELECT file_hash, score, time, signature FROM uploads WHERE project = ? AND account = ? ORDER BY rowid"
        return [Upload(*row) for row in self._database.read(query, project_id, account)]

    def count_uploads(self, project_id: ProjectId) -> dict[Address, int]:
        query = "SELECT account, count(*) FROM uploads WHERE project = ? GROUP BY account"
        return self._database.read_pairs(query, project_id)

    def add_link(self, project_id: ProjectId, account: Address, link: Link, time: int) -> None:
        self._database.write("INSERT OR IGNORE INTO links VALUES (?, ?, ?, ?, ?, ?)", project_id, account, *link, time)

    def list_links(self, project_id: ProjectId, account: Address) -> list[Link]:
        query = "SELECT commitment, file_hash, is_left FROM links WHERE project = ? AND account = ?"
        return [Link(*row) for row in self._database.read(query, project_id, account)]

    def save_row(self, project_id: ProjectId, account: Address, best: Upload) -> None:
        values = project_id, account, best.score, best.time, best.file_hash, best.signature
        self._database.write("INSERT OR REPLACE INTO board VALUES (?, ?, ?, ?, ?, ?)", *values)

    def delete_row(self, project_id: ProjectId, account: Address) -> None:
        self._database.write("DELETE FROM board WHERE project = ? AND account = ?", project_id, account)

    def list_rows(self, project_id: ProjectId) -> list[BoardRow]:
        """Return a leaderboard's rows, without places and names."""
        query = """SELECT account, score, time, file_hash, signature, coalesce(gain, 0)
            FROM board LEFT JOIN rescalings USING (project, file_hash) WHERE project = ?"""
        rows, uploads = self._database.read(query, project_id), self.count_uploads(project_id)
        return [BoardRow(0, account, "", score, uploads.get(account, 0), *rest) for account, score, *rest in rows]

    def list_ranked(self, project_id: ProjectId) -> list[Address]:
        return self._database.read_column("SELECT account FROM board WHERE project = ?", project_id)

    def find_best_score(self, project_id: ProjectId, account: Address) -> Micro | None:
        row = self._database.read_row("SELECT score FROM board WHERE project = ? AND account = ?", project_id, account)
        return None if row is None else Micro(row["score"])

    def find_file_hash(self, project_id: ProjectId, account: Address) -> bytes:
        """Return the hash of the predictions in an account's row, which is empty if it has none."""
        query = "SELECT file_hash FROM board WHERE project = ? AND account = ?"
        return self._database.read_value(query, project_id, account) or b""

    def compute_place(self, project_id: ProjectId, account: Address, score: Micro) -> BoardPlace:
        query = "SELECT count(*), total(score > ?) FROM board WHERE project = ? AND account != ?"
        ((others, better),) = self._database.read(query, score, project_id, account)
        return BoardPlace(score, int(better) + 1, others + 1)

    def add_baseline(self, project_id: ProjectId, baseline: Baseline) -> None:
        self._database.write(
            "INSERT OR IGNORE INTO baselines VALUES (?, ?, ?)", project_id, baseline.score, baseline.step
        )
        self.add_rescaling_gain(project_id, BASELINE_FILE, baseline.rescaling_gain)

    def add_rescaling_gain(self, project_id: ProjectId, file_hash: bytes, gain: int) -> None:
        self._database.write("INSERT OR IGNORE INTO rescalings VALUES (?, ?, ?)", project_id, file_hash, gain)

    def get_rescaling_gain(self, project_id: ProjectId, file_hash: bytes) -> int:
        query = "SELECT gain FROM rescalings WHERE project = ? AND file_hash = ?"
        return self._database.read_value(query, project_id, file_hash) or 0

    def add_threshold(self, project_id: ProjectId, threshold: Micro | None) -> None:
        self._database.write("INSERT OR IGNORE INTO thresholds VALUES (?, ?)", project_id, threshold)

    def get_baseline(self, project_id: ProjectId, *, whole: bool = False) -> Baseline | None:
        """Return the baseline's score and step. Only the `whole` one has the secret threshold."""
        row = self._database.read_row("SELECT score, step FROM baselines WHERE project = ?", project_id)
        threshold = self._database.read_value("SELECT score FROM thresholds WHERE project = ?", project_id)
        if row is None:
            return None
        rescaling_gain = self.get_rescaling_gain(project_id, BASELINE_FILE)
        return Baseline(row["score"], row["step"], threshold if whole else None, rescaling_gain)
