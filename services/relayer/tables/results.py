"""The tables `reports`, `code_links` and `write_ups`."""

from services.relayer.database import Queries
from zarathustra.core.types import Address, Micro, ProjectId
from zarathustra.relaying.messages import CodeRequest, ScoreRequest
from zarathustra.relaying.write_ups import SignedWriteUp


class ResultTables(Queries):
    """The self-reported scores, links to code and write-ups that entrants send after the release."""

    def add_report(self, project_id: ProjectId, request: ScoreRequest) -> None:
        values = project_id, request.account, request.commitment, request.score
        self._database.write("INSERT INTO reports VALUES (?, ?, ?, ?)", *values)

    def list_reports(self, project_id: ProjectId) -> list[tuple[Address, Micro]]:
        rows = self._database.read("SELECT account, score FROM reports WHERE project = ?", project_id)
        return [(row["account"], row["score"]) for row in rows]

    def count_reports(self, project_id: ProjectId) -> int:
        return int(self._database.read_value("SELECT count(*) FROM reports WHERE project = ?", project_id))

    def list_reported(self, project_id: ProjectId, account: Address) -> list[bytes]:
        query = "SELECT commitment FROM reports WHERE project = ? AND account = ?"
        return self._database.read_column(query, project_id, account)

    def save_code_link(self, project_id: ProjectId, request: CodeRequest) -> None:
        values = project_id, request.account, request.url, request.time, request.signature
        self._database.write("INSERT OR REPLACE INTO code_links VALUES (?, ?, ?, ?, ?)", *values)

    def list_code_links(self, project_id: ProjectId) -> dict[Address, CodeRequest]:
        query = "SELECT account, url, time, signature FROM code_links WHERE project = ?"
        return {row["account"]: CodeRequest(*row) for row in self._database.read(query, project_id)}

    def save_write_up(self, project_id: ProjectId, request: SignedWriteUp) -> None:
        values = project_id, request.account, request.text, request.time, request.signature
        self._database.write("INSERT OR REPLACE INTO write_ups VALUES (?, ?, ?, ?, ?)", *values)

    def find_write_up(self, project_id: ProjectId) -> SignedWriteUp | None:
        query = "SELECT account, text, time, signature FROM write_ups WHERE project = ?"
        row = self._database.read_row(query, project_id)
        return None if row is None else SignedWriteUp(*row)
