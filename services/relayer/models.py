"""The store of entrants' models, with their signed claims."""

import asyncio
from typing import Final

from services.relayer.competitions import Snapshot
from services.relayer.context import Context
from services.relayer.model import Model
from services.relayer.policy import compute_retry_delay
from zarathustra.core.types import Address, ProjectId
from zarathustra.formats.release_key import decrypt_entry

UNSCORED: Final = "gain IS NULL AND problem = ''"
# A client of 0.4.0 does not say that it is private, but then it sends neither predictions nor scores.
HAS_SHOWN_SCORE: Final = """SELECT 1 FROM board WHERE project = ?1 AND account = ?2
    UNION ALL SELECT 1 FROM reports WHERE project = ?1 AND account = ?2"""
# An account that has sent a model or a score after the release has picked its best.
ABSENT: Final = """SELECT account FROM (
        SELECT account, commitment FROM entries WHERE project = ?1 AND state != 'missed'
        EXCEPT SELECT account, commitment FROM models WHERE project = ?1)
    UNION SELECT account FROM board
        WHERE project = ?1 AND account NOT IN (SELECT account FROM models WHERE project = ?1)
    EXCEPT SELECT account FROM models WHERE project = ?1 AND NOT is_early
    EXCEPT SELECT account FROM reports WHERE project = ?1"""


class Models:
    """Reads and writes the table `models`, and the models' files."""

    def __init__(self, context: Context) -> None:
        self._database = context.database

    def select(self, project_id: ProjectId, condition: str, *values: object) -> list[Model]:
        """Return a competition's models that match an SQL condition, which may end with an order and a limit."""
        query = f"SELECT * FROM models WHERE project = ? AND {condition}"  # noqa: S608  (conditions are literals)
        rows = [dict(row) for row in self._database.read(query, project_id, *values)]
        for row in rows:
            if row["is_private"] is None:
                row["is_private"] = not self._database.read(HAS_SHOWN_SCORE, project_id, row["account"])
        return [Model(**row) for row in rows]

    def find(self, project_id: ProjectId, account: Address, commitment: bytes) -> Model | None:
        return next(iter(self.select(project_id, "account = ? AND commitment = ?", account, commitment)), None)

    def list_scored(self, project_id: ProjectId) -> list[Model]:
        """Return the scored models whose files are kept, because they could win. The best comes first."""
        return self.select(project_id, "file != '' AND gain IS NOT NULL ORDER BY gain DESC, registered_at, rowid")

    def list_absent(self, project_id: ProjectId) -> set[Address]:
        """Return the accounts that have kept a model at home, and have not come back since the release."""
        return {row[0] for row in self._database.read(ABSENT, project_id)}

    def add(self, model: Model, content: bytes) -> None:
        """Store a model, in place of any earlier upload of the same entry. Call it inside a transaction."""
        if known := self.find(*model.key):
            self._database.delete_file(known.project, known.file)
        self._database.write_file(model.project, model.file, content)
        row = vars(model)
        statement = f"INSERT OR REPLACE INTO models ({', '.join(row)}) VALUES ({', '.join('?' * len(row))})"  # noqa: S608
        self._database.write(statement, *row.values())

    def update(self, model: Model, **changes: object) -> None:
        """Change a model's columns, unless an upload has replaced its file meanwhile."""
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
        key = self._database.read_value("SELECT private FROM release_keys WHERE project = ?", model.project)
        return await asyncio.to_thread(decrypt_entry, key, content)
