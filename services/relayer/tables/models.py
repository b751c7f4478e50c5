"""The table `models`: entrants' uploads with their signed claims, and their files."""

import asyncio
from sqlite3 import Row
from typing import Final, NamedTuple

from services.relayer.competitions import Snapshot
from services.relayer.database import Queries
from services.relayer.model import Model
from services.relayer.policy import compute_retry_delay
from services.relayer.tables.competitions import CompetitionTables
from services.relayer.tables.entries import EntryTable
from services.relayer.tables.leaderboards import LeaderboardTables
from services.relayer.tables.results import ResultTables
from zarathustra.core.types import Address, ProjectId
from zarathustra.formats.release_key import decrypt_entry
from zarathustra.relaying.codes import Problem

# Keys and stated gains cost nothing, so IP addresses take turns. Within a round, the highest stated gain comes first.
# Models that were left early state none, and follow by their public scores. Anybody can sign any score, so the
# leaderboard caps it, and accounts that are on the leaderboard come first.
_NEXT: Final = """SELECT account, commitment FROM unscored
    JOIN (SELECT sender, sum(attempts) AS turns FROM models WHERE project = ?1 GROUP BY sender) USING (sender)
    WHERE project = ?1 AND retry_at <= ?2 AND is_early = ?3
    ORDER BY turns, attempts, iif(is_early, 0, min_gain) DESC,
        min(board_score, coalesce(public_score, board_score)) DESC, public_score DESC,
        iif(board_score IS NULL, arrival, -arrival)
    LIMIT 1"""


class Queue(NamedTuple):
    """A competition's unscored models from before the release, or from after it."""

    project: ProjectId
    is_early: bool


class Models(Queries):
    """The uploaded models. A model's row stays when its file is deleted."""

    # ---- one competition's models

    def find(self, project_id: ProjectId, account: Address, commitment: bytes) -> Model | None:
        return next(iter(self._select(project_id, "account = ? AND commitment = ?", account, commitment)), None)

    def has_any(self, project_id: ProjectId) -> bool:
        return self._database.has_row("SELECT 1 FROM models WHERE project = ?", project_id)

    def list_of_account(self, project_id: ProjectId, account: Address) -> list[Model]:
        """Return an account's models in the order of their arrival."""
        return self._select(project_id, "account = ? ORDER BY rowid", account)

    def list_stored(self, project_id: ProjectId) -> list[Model]:
        return self._select(project_id, "file != ''")

    def list_scored(self, project_id: ProjectId) -> list[Model]:
        """Return the scored models whose files are kept. The best comes first."""
        return self._select(project_id, "file != '' AND gain IS NOT NULL ORDER BY gain DESC, registered_at, rowid")

    def list_for_ranking(self, project_id: ProjectId) -> list[Model]:
        return self._select(project_id, "score IS NOT NULL")

    def list_unclaimable(self, project_id: ProjectId) -> list[Model]:
        """Return the models that have a problem or an obstacle, or gain less than their authors have signed for."""
        return self._select(project_id, "(problem != '' OR obstacle != '' OR gain < min_gain)")

    def list_absent(self, project_id: ProjectId) -> set[Address]:
        """Return the accounts that have kept a model at home, and have not come back since the release."""
        rows = self._database.read("SELECT account, commitment, is_early FROM models WHERE project = ?", project_id)
        uploaded = {(row["account"], row["commitment"]) for row in rows}
        absent = {account for account, _ in EntryTable(self._database).list_accepted(project_id) - uploaded}
        absent |= set(LeaderboardTables(self._database).list_ranked(project_id)) - {row["account"] for row in rows}
        # An account that has sent a model or a score after the release has picked its best.
        returned = {row["account"] for row in rows if not row["is_early"]}
        returned |= {account for account, _ in ResultTables(self._database).list_reports(project_id)}
        return absent - returned

    # ---- the queues for scoring

    def has_unscored(self, project_id: ProjectId) -> bool:
        return self._database.has_row("SELECT 1 FROM unscored WHERE project = ?", project_id)

    def has_unscored_early(self, project_id: ProjectId) -> bool:
        return self._database.has_row("SELECT 1 FROM unscored WHERE project = ? AND is_early", project_id)

    def list_unscored_encrypted(self, project_id: ProjectId) -> list[Model]:
        return [one for one in self.list_stored(project_id) if one.is_encrypted and one.is_unscored]

    def count_unscored(self) -> int:
        return int(self._database.read_value("SELECT count(*) FROM unscored WHERE project IN running"))

    def list_queues(self) -> dict[Queue, int]:
        """Return the chain's time from which each queue has a model to score."""
        query = "SELECT project, is_early, min(retry_at) FROM unscored WHERE project IN running GROUP BY 1, 2"
        return {Queue(project, bool(is_early)): due for project, is_early, due in self._database.read(query)}

    def find_next(self, queue: Queue, now: int) -> Model | None:
        row = self._database.read_row(_NEXT, queue.project, now, queue.is_early)
        return None if row is None else self.find(queue.project, *row)

    def has_retry_between(self, start: int, end: int) -> bool:
        query = "SELECT 1 FROM models WHERE project IN running AND retry_at BETWEEN ? AND ?"
        return self._database.has_row(query, start, end)

    # ---- totals for limits, without the replaced models

    def count_others(self, model: Model) -> tuple[int, int]:
        """Count the other accounts, and this account's other models, on a model's side of the release."""
        ((accounts, own),) = self._database.read(
            "SELECT count(DISTINCT nullif(account, ?2)), total(account = ?2 AND commitment != ?3) FROM models"
            " WHERE project = ?1 AND is_early = ?4 AND problem != ?5",
            *(*model.key, model.is_early, Problem.REPLACED),
        )
        return accounts, int(own)

    def sum_early_seconds(self) -> dict[ProjectId, int]:
        """Return the scoring time that is booked for each running competition's early models."""
        query = (
            "SELECT project, sum(seconds) FROM models WHERE is_early AND problem != ? AND project IN running GROUP BY 1"
        )
        return self._database.read_pairs(query, Problem.REPLACED)

    def sum_other_early_seconds(self, model: Model, replaced: Model | None) -> int:
        """Return the scoring time of a competition's early models, without this one and the one that it replaces."""
        query = (
            "SELECT total(seconds) FROM models WHERE project = ? AND NOT (account = ? AND commitment IN (?, ?))"
            " AND is_early AND problem != ?"
        )
        return int(self._database.read_value(query, *model.key, (replaced or model).commitment, Problem.REPLACED))

    def sum_late_seconds(self) -> dict[ProjectId, int]:
        """Return the scoring time that each running competition's late models still need."""
        query = "SELECT project, sum(seconds) FROM unscored WHERE project IN running AND NOT is_early GROUP BY project"
        return self._database.read_pairs(query)

    # ---- changes and files

    def add(self, model: Model, content: bytes) -> None:
        """Store a model, in place of any earlier upload of the same entry. Call it inside a transaction."""
        if known := self.find(*model.key):
            self._database.delete_file(known.project, known.file)
        self._database.write_file(model.project, model.file, content)
        row = vars(model)
        statement = f"INSERT OR REPLACE INTO models ({', '.join(row)}) VALUES ({', '.join('?' * len(row))})"  # noqa: S608
        self._database.write(statement, *row.values())

    def update(self, model: Model, **changes: object) -> None:
        """Change a model's attributes, unless an upload has replaced its file meanwhile."""
        columns = ", ".join(f"{name} = ?" for name in changes)
        statement = f"UPDATE models SET {columns} WHERE (project, account, commitment, file) = (?, ?, ?, ?)"  # noqa: S608
        self._database.write(statement, *changes.values(), *model.key, model.file)

    def set_delay_reason(self, model: Model, reason: str) -> None:
        """Record why an entry cannot be scored or claimed for now, which its author sees. An empty reason clears it."""
        if reason != model.obstacle:
            self.update(model, obstacle=reason)

    def postpone(self, snapshot: Snapshot, model: Model, obstacle: str) -> None:
        """Record a failed attempt to score or claim a model, and let the others go first for a while."""
        attempts = model.attempts + 1
        self.update(model, obstacle=obstacle, attempts=attempts, retry_at=snapshot.now + compute_retry_delay(attempts))

    def discard(self, model: Model, **changes: object) -> None:
        """Delete a model's file, and keep its row with these changes."""
        with self._database.transaction():
            self._database.delete_file(model.project, model.file)
            self.update(model, file="", obstacle="", **changes)

    async def discard_all(self, models: list[Model], **changes: object) -> None:
        """Discard models one at a time, so that neither the journal grows nor requests wait."""
        for model in models:
            self.discard(model, **changes)
            await asyncio.sleep(0)

    async def read(self, model: Model) -> tuple[bytes, bytes]:
        """Return a model's file and salt. Raises Invalid if the released key does not decrypt it."""
        content = self._database.read_file(model.project, model.file)
        if not model.is_encrypted:
            return content, model.salt
        key = CompetitionTables(self._database).get_private_key(model.project)
        return await asyncio.to_thread(decrypt_entry, key, content)

    def _select(self, project_id: ProjectId, condition: str, *values: object) -> list[Model]:
        query = f"SELECT * FROM models WHERE project = ? AND {condition}"  # noqa: S608  (conditions are literals)
        return [self._parse(row) for row in self._database.read(query, project_id, *values)]

    def _parse(self, row: Row) -> Model:
        values = dict(row)
        values["problem"] = Problem(row["problem"])
        # Rows from clients of 0.4.0 lack this flag. A private entrant sent neither predictions nor scores.
        if row["is_private"] is None:
            key = row["project"], row["account"]
            is_on_board = LeaderboardTables(self._database).find_best_score(*key) is not None
            values["is_private"] = not (is_on_board or ResultTables(self._database).list_reported(*key))
        return Model(**values)
