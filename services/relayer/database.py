"""The relayer's SQLite database. It also holds the uploaded files, so that a row and its file are saved together."""

import shutil
import sqlite3
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final

from services.relayer.policy import Usage, compute_room, decline
from services.relayer.reservations import Reservations
from services.relayer.schema import VERSION, upgrade
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ProjectId
from zarathustra.system.sqlite_errors import translate_sqlite_full_errors

FILE_NAME: Final = "relayer.sqlite"
LABELS: Final = "labels"  # the name of a leaderboard's file
SPARE_BYTES: Final = 512 << 20  # of the disk, for the journal and for uploads in progress


class Database:
    """One connection, used from the event loop only. A write is on disk when it returns, or raises Retry(STORE_FULL).

    The file stays locked while it is open, because two relayers with one key would lend and spend twice.
    """

    def __init__(self, folder: Path, identity: bytes, *, max_stored_bytes: int) -> None:
        """Open or create the database. `identity` names the key and the deployment. Raises Invalid(BAD_SETTING)."""
        self._max_stored_bytes = max_stored_bytes
        self._folder = folder
        self.reservations = Reservations()
        try:
            folder.mkdir(mode=0o700, parents=True, exist_ok=True)
            (folder / FILE_NAME).touch(mode=0o600)
            self._connection = sqlite3.connect(folder / FILE_NAME, isolation_level=None, timeout=0)
            self._connection.row_factory = sqlite3.Row
            self._connection.executescript(
                "PRAGMA locking_mode = EXCLUSIVE; PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL;"
                "PRAGMA secure_delete = ON; PRAGMA journal_size_limit = 0;"
            )
            self._migrate(identity)
        except (OSError, sqlite3.DatabaseError) as error:
            raise Invalid(Reason.BAD_SETTING, f"DATA_DIR cannot be used, or another relayer has it: {error}") from error

    def _migrate(self, identity: bytes) -> None:
        if (version := self.read_value("PRAGMA user_version")) > VERSION:
            raise Invalid(Reason.BAD_SETTING, "the database in DATA_DIR was written by a later release")
        if version and self.read_value("SELECT value FROM identity") not in (None, identity):
            self.close()
            raise Invalid(Reason.BAD_SETTING, "the database in DATA_DIR belongs to another key or network")
        with self._connection:
            upgrade(self._connection, version)
            self.write("INSERT INTO identity SELECT ? WHERE NOT EXISTS (SELECT 1 FROM identity)", identity)

    def close(self) -> None:
        self._connection.close()

    @property
    def changes(self) -> int:
        """A counter that grows with every changed row, for invalidating caches."""
        return self._connection.total_changes

    def read(self, query: str, *values: object) -> list[sqlite3.Row]:
        return self._connection.execute(query, values).fetchall()

    def read_row(self, query: str, *values: object) -> sqlite3.Row | None:
        return next(iter(self.read(query, *values)), None)

    def read_value(self, query: str, *values: object) -> Any:
        """Return the first column of the first row, or None if there is no row."""
        row = self.read_row(query, *values)
        return None if row is None else row[0]

    def read_column(self, query: str, *values: object) -> list[Any]:
        return [row[0] for row in self.read(query, *values)]

    def read_pairs(self, query: str, *values: object) -> dict[Any, Any]:
        """Return a mapping from the first column to the second."""
        return {row[0]: row[1] for row in self.read(query, *values)}

    def has_row(self, query: str, *values: object) -> bool:
        return bool(self.read_value(f"SELECT EXISTS ({query})", *values))

    def write(self, statement: str, *values: object) -> None:
        with translate_sqlite_full_errors(FILE_NAME):
            self._connection.execute(statement, values)

    @contextmanager
    def transaction(self) -> Iterator[None]:
        """Make the writes in the block atomic. The block must not await, because all jobs share the connection."""
        with translate_sqlite_full_errors(FILE_NAME), self._connection:
            self._connection.execute("BEGIN")
            yield

    # ---- files

    def validate_room(self, project_id: ProjectId, size: int, *, is_claim: bool) -> None:
        """Raise Invalid(RELAYER_DECLINED) unless a file fits. `is_claim` means a model after the release."""
        if size > self.measure_room(project_id, is_claim=is_claim):
            raise decline("the relayer has no room for more files of this competition")

    def measure_room(self, project_id: ProjectId | None, *, is_claim: bool = False) -> int:
        """Return how many more bytes a competition can store. None stands for a new one."""
        rows = self.read("SELECT project, sum(stored), sum(reserved) FROM storage GROUP BY project")
        usages = {project: Usage(stored, reserved) for project, stored, reserved in rows}
        reusable = self.read_value("PRAGMA freelist_count") * self.read_value("PRAGMA page_size")
        free = shutil.disk_usage(self._folder).free + reusable - (0 if is_claim else SPARE_BYTES)
        for one in self.reservations.list_active():
            stored, reserved = usages.get(one.project, Usage(0, 0))
            usages[one.project] = Usage(stored + one.manifest.size, reserved)
            free -= 2 * one.manifest.size  # for its blocks, and for their copy in the database
        # Early files stop at half of the limit, so that they cannot crowd out the models that arrive after the release.
        limit = self._max_stored_bytes if is_claim else self._max_stored_bytes // 2
        return compute_room(usages.pop(project_id, Usage(0, 0)), usages.values(), limit=limit, free=free)

    def count_stored_bytes(self) -> int:
        return int(self.read_value("SELECT coalesce(sum(size), 0) FROM files"))

    def measure_file(self, project_id: ProjectId, name: str) -> int:
        return self.read_value("SELECT size FROM files WHERE project = ? AND name = ?", project_id, name) or 0

    def write_file(self, project_id: ProjectId, name: str, content: bytes) -> None:
        self.write("INSERT OR REPLACE INTO files VALUES (?, ?, ?, ?)", project_id, name, len(content), content)

    def read_file(self, project_id: ProjectId, name: str) -> bytes:
        """Return a stored file. Raises Invalid(NOT_FOUND)."""
        content = self.read_value("SELECT content FROM files WHERE project = ? AND name = ?", project_id, name)
        if content is None:
            raise Invalid(Reason.NOT_FOUND, "the relayer does not have this file, or no longer keeps it")
        return bytes(content)

    def delete_file(self, project_id: ProjectId, name: str) -> None:
        self.write("DELETE FROM files WHERE project = ? AND name = ?", project_id, name)

    def delete_leaderboard_files(self, project_id: ProjectId) -> None:
        self.write(
            "DELETE FROM files WHERE project = ? AND (name = ? OR name LIKE 'predictions/%')", project_id, LABELS
        )

    def delete_files_except_models(self, project_id: ProjectId) -> None:
        self.write("DELETE FROM files WHERE project = ? AND name NOT LIKE 'models/%'", project_id)


class Queries:
    """The base class of the queries in `services.relayer.tables`."""

    def __init__(self, database: Database) -> None:
        self._database = database
