"""The relayer's SQLite database. It also holds the uploaded files, so that a row and its file are saved together."""

import sqlite3
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final

from services.relayer.policy import decline
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, ProjectId
from zarathustra.system.sqlite_errors import translate_sqlite_full_errors

FILE_NAME: Final = "relayer.sqlite"
VERSION: Final = 1
# Token amounts are text, because they can exceed 64 bits. Times are Unix seconds.
SCHEMA: Final = """
CREATE TABLE IF NOT EXISTS identity (value BLOB NOT NULL);
CREATE TABLE IF NOT EXISTS competitions (
    project INTEGER PRIMARY KEY, split_rows INTEGER NOT NULL DEFAULT 0,
    over_at_block INTEGER, is_closed INTEGER NOT NULL DEFAULT 0);
CREATE TABLE IF NOT EXISTS files (
    project INTEGER, name TEXT, size INTEGER NOT NULL, content BLOB NOT NULL, PRIMARY KEY (project, name));
CREATE INDEX IF NOT EXISTS file_sizes ON files (project, size);
CREATE TABLE IF NOT EXISTS gas (
    nonce INTEGER PRIMARY KEY, time INTEGER NOT NULL, purpose TEXT NOT NULL, project INTEGER NOT NULL,
    gwei INTEGER NOT NULL);
CREATE INDEX IF NOT EXISTS gas_times ON gas (time);
CREATE TABLE IF NOT EXISTS entries (
    project INTEGER, account BLOB, commitment BLOB, state TEXT NOT NULL, queued_at REAL NOT NULL,
    check_at_block INTEGER, PRIMARY KEY (project, account, commitment));
CREATE INDEX IF NOT EXISTS entry_states ON entries (state, project);
CREATE TABLE IF NOT EXISTS uploads (
    project INTEGER, account BLOB, file_hash BLOB, score INTEGER NOT NULL, time INTEGER NOT NULL,
    PRIMARY KEY (project, account, file_hash));
CREATE TABLE IF NOT EXISTS board (
    project INTEGER, account BLOB, score INTEGER NOT NULL, time INTEGER NOT NULL, file_hash BLOB NOT NULL,
    signature BLOB NOT NULL, PRIMARY KEY (project, account));
CREATE TABLE IF NOT EXISTS models (
    project INTEGER, commitment BLOB, account BLOB NOT NULL, cid TEXT NOT NULL, salt BLOB NOT NULL,
    min_gain INTEGER NOT NULL, signature BLOB NOT NULL, is_early INTEGER NOT NULL,
    registered_at INTEGER, score INTEGER, gain INTEGER, problem TEXT NOT NULL DEFAULT '',
    obstacle TEXT NOT NULL DEFAULT '', sender BLOB NOT NULL, attempts INTEGER NOT NULL DEFAULT 0,
    PRIMARY KEY (project, commitment));
CREATE TABLE IF NOT EXISTS bonds (
    project INTEGER, commitment BLOB, token BLOB NOT NULL, amount TEXT NOT NULL, fees TEXT NOT NULL DEFAULT '0',
    extended_in INTEGER NOT NULL DEFAULT 0, state TEXT NOT NULL, ended_at INTEGER, PRIMARY KEY (project, commitment));
CREATE TABLE IF NOT EXISTS reports (
    project INTEGER, account BLOB, commitment BLOB, score INTEGER NOT NULL, PRIMARY KEY (project, account, commitment));
CREATE TABLE IF NOT EXISTS code_links (
    project INTEGER, account BLOB, url TEXT NOT NULL, time INTEGER NOT NULL, signature BLOB NOT NULL,
    PRIMARY KEY (project, account));
CREATE TABLE IF NOT EXISTS withdrawals (
    project INTEGER, account BLOB, request TEXT NOT NULL, state TEXT NOT NULL, detail TEXT NOT NULL DEFAULT '',
    transactions INTEGER NOT NULL DEFAULT 0, PRIMARY KEY (project, account));
CREATE TABLE IF NOT EXISTS names (
    account BLOB PRIMARY KEY, name TEXT NOT NULL, normalized TEXT UNIQUE, time INTEGER NOT NULL,
    signature BLOB NOT NULL);
CREATE TABLE IF NOT EXISTS subscriptions (
    account BLOB PRIMARY KEY, target TEXT NOT NULL, time INTEGER NOT NULL, secret TEXT NOT NULL UNIQUE,
    is_confirmed INTEGER NOT NULL);
CREATE TABLE IF NOT EXISTS outbox (
    account BLOB, project INTEGER, kind TEXT, data TEXT NOT NULL, attempts INTEGER NOT NULL DEFAULT 0, due INTEGER,
    PRIMARY KEY (account, project, kind));
CREATE INDEX IF NOT EXISTS outbox_due ON outbox (due);
CREATE VIEW IF NOT EXISTS entrants AS
    SELECT project, account FROM entries WHERE state != 'missed' UNION SELECT project, account FROM board
    UNION SELECT project, account FROM models UNION SELECT project, account FROM reports;
"""


class Database:
    """One connection, used from the event loop only. A write is on disk when it returns, or raises Retry(STORE_FULL).

    The file stays locked while it is open, because two relayers with one key would lend and spend twice.
    """

    def __init__(self, folder: Path, identity: bytes, *, max_stored_bytes: int) -> None:
        """Open or create the database. `identity` names the key and the deployment. Raises Invalid(BAD_SETTING)."""
        self._max_stored_bytes = max_stored_bytes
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
        if self.read_value("PRAGMA user_version") > VERSION:
            raise Invalid(Reason.BAD_SETTING, "the database in DATA_DIR was written by a later release")
        self._connection.executescript(f"BEGIN; {SCHEMA} PRAGMA user_version = {VERSION}; COMMIT;")
        self.write("INSERT INTO identity SELECT ? WHERE NOT EXISTS (SELECT 1 FROM identity)", identity)
        if self.read_value("SELECT value FROM identity") != identity:
            self.close()
            raise Invalid(Reason.BAD_SETTING, "the database in DATA_DIR belongs to another key or network")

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

    def write(self, statement: str, *values: object) -> None:
        with translate_sqlite_full_errors(FILE_NAME):
            self._connection.execute(statement, values)

    @contextmanager
    def transaction(self) -> Iterator[None]:
        """Make the writes in the block atomic. The block must not await, because all jobs share the connection."""
        with translate_sqlite_full_errors(FILE_NAME), self._connection:
            self._connection.execute("BEGIN")
            yield

    # ---- queries that several jobs share

    def track(self, project_id: ProjectId) -> None:
        """Have the background jobs follow a competition."""
        self.write("INSERT OR IGNORE INTO competitions (project) VALUES (?)", project_id)

    def list_open(self) -> list[ProjectId]:
        return [row[0] for row in self.read("SELECT project FROM competitions WHERE NOT is_closed")]

    def is_entrant(self, account: Address) -> bool:
        return self.read_row("SELECT 1 FROM entrants WHERE account = ?", account) is not None

    # ---- files

    def validate_room(self, project_id: ProjectId, size: int, *, is_claim: bool) -> None:
        """Raise Invalid(RELAYER_DECLINED) unless a file fits.

        One competition gets a quarter of the space. Leaderboards and models that are left early stop at half of that,
        so that they cannot crowd out the claims that arrive after the release.
        """
        limit = self._max_stored_bytes if is_claim else self._max_stored_bytes // 2
        of_project = self.read_value("SELECT coalesce(sum(size), 0) FROM files WHERE project = ?", project_id)
        if self.count_stored_bytes() + size > limit or of_project + size > limit // 4:
            raise decline("the relayer has no room for more files of this competition")

    def count_stored_bytes(self) -> int:
        return int(self.read_value("SELECT coalesce(sum(size), 0) FROM files"))

    def write_file(self, project_id: ProjectId, name: str, content: bytes) -> None:
        self.write("INSERT OR REPLACE INTO files VALUES (?, ?, ?, ?)", project_id, name, len(content), content)

    def read_file(self, project_id: ProjectId, name: str) -> bytes:
        """Return a stored file. Raises Invalid(NOT_FOUND)."""
        content = self.read_value("SELECT content FROM files WHERE project = ? AND name = ?", project_id, name)
        if content is None:
            raise Invalid(Reason.NOT_FOUND, "the relayer does not have this file, or no longer keeps it")
        return bytes(content)

    def delete_files(self, project_id: ProjectId, pattern: str) -> None:
        self.write("DELETE FROM files WHERE project = ? AND name GLOB ?", project_id, pattern)
