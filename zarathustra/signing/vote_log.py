"""The slashing-protection database (vote log), which stops an operator from signing conflicting votes.

It allows one vote per task, attempt and input hash. Each vote is synced to disk *before* it is signed, so after a crash
only the same vote can be signed. The database is append-only, and one process can open it at a time.

Protect the file like the key. A stale copy lacks recent votes, so the operator could contradict them.
"""

import sqlite3
import threading
from collections.abc import Iterable
from pathlib import Path
from typing import Final, Self

from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Attempt, BlsPublicKey, TaskId, validate_length
from zarathustra.core.vote import Vote
from zarathustra.system.sqlite_errors import translate_sqlite_full_errors

# The format version, stored in SQLite's `user_version`. Files with 0 predate versioning and have format 1. Increase it
# if an older release could miss or contradict a vote in the new format. A new column with a default is safe.
VERSION: Final = 1

_INSERT: Final = (  # names its columns, because a newer release may add some
    "INSERT OR IGNORE INTO votes (task_id, attempt, input_hash, evaluation_hash, approved) VALUES (?, ?, ?, ?, ?)"
)

# The triggers ensure that a bug in this program cannot change or delete a vote.
_SCHEMA = """
CREATE TABLE IF NOT EXISTS owner (
    only_row   INTEGER PRIMARY KEY CHECK (only_row = 1),
    public_key BLOB NOT NULL
) STRICT;
CREATE TABLE IF NOT EXISTS votes (
    task_id         BLOB    NOT NULL,
    attempt         INTEGER NOT NULL,
    input_hash      BLOB    NOT NULL,
    evaluation_hash BLOB    NOT NULL,
    approved        INTEGER NOT NULL,
    PRIMARY KEY (task_id, attempt, input_hash)
) STRICT, WITHOUT ROWID;
CREATE TRIGGER IF NOT EXISTS votes_are_final BEFORE UPDATE ON votes
    BEGIN SELECT RAISE(ABORT, 'the vote log is append-only'); END;
CREATE TRIGGER IF NOT EXISTS votes_stay BEFORE DELETE ON votes
    BEGIN SELECT RAISE(ABORT, 'the vote log is append-only'); END;
"""


class VoteLog:
    """Slashing-protection database: an append-only SQLite file of votes. Thread-safe, and locked while open."""

    def __init__(self, path: Path, public_key: BlsPublicKey) -> None:
        """Open or create the slashing-protection database for a BLS key.

        Raises Invalid(BAD_SETTING) if another process has it open, if a newer release wrote it in an unknown format, or
        if it belongs to another key and so lacks this key's votes.
        """
        path.touch(mode=0o600)
        self._lock = threading.Lock()  # not every build of SQLite lets threads share a connection
        self._connection = sqlite3.connect(path, timeout=0, isolation_level=None, check_same_thread=False)
        try:
            self._lock_and_bind_to_key(path, public_key)
        except BaseException:
            self._connection.close()
            raise

    def record(self, vote: Vote, input_hash: bytes) -> None:
        """Durably store a vote as the only one for its task, attempt and input hash.

        Storing the same vote again has no effect, and a conflicting vote raises Invalid(ALREADY_VOTED). Raises
        Retry(STORE_FULL) if the disk is full, in which case the vote must not be signed.
        """
        validate_length("input_hash", input_hash, 32)
        key = (vote.task_id, vote.attempt, input_hash)
        choice = (vote.evaluation_hash, int(vote.approved))
        with self._lock, translate_sqlite_full_errors("the vote log"):
            self._connection.execute(_INSERT, key + choice)
            recorded = self._connection.execute(
                "SELECT evaluation_hash, approved FROM votes WHERE (task_id, attempt, input_hash) = (?, ?, ?)", key
            ).fetchone()
        if recorded != choice:
            raise Invalid(
                Reason.ALREADY_VOTED,
                "the vote log has another vote on this attempt",
                task_id=vote.task_id.hex(),
                attempt=vote.attempt,
            )

    def learn(self, votes: Iterable[tuple[Vote, bytes]]) -> None:
        """Import (vote, input hash) pairs that other processes signed. Existing votes are never overwritten.

        Raises Retry(STORE_FULL) if the disk is full, and then imports none.
        """
        rows = [
            (vote.task_id, vote.attempt, input_hash, vote.evaluation_hash, int(vote.approved))
            for vote, input_hash in votes
        ]
        with self._lock, translate_sqlite_full_errors("the vote log"), self._connection:  # one transaction and one sync
            self._connection.execute("BEGIN")
            self._connection.executemany(_INSERT, rows)

    def list_votes(self) -> list[tuple[Vote, bytes]]:
        """Return every vote with its input hash."""
        with self._lock:
            rows = self._connection.execute(
                "SELECT task_id, attempt, evaluation_hash, approved, input_hash FROM votes ORDER BY task_id, attempt"
            ).fetchall()
        return [(Vote(row[0], row[1], row[2], bool(row[3])), row[4]) for row in rows]

    def find(self, task_id: TaskId, attempt: Attempt, input_hash: bytes) -> Vote | None:
        """Return the recorded vote for this task, attempt and input hash, or None."""
        with self._lock:
            row = self._connection.execute(
                "SELECT evaluation_hash, approved FROM votes WHERE (task_id, attempt, input_hash) = (?, ?, ?)",
                (task_id, attempt, input_hash),
            ).fetchone()
        return None if row is None else Vote(task_id, attempt, row[0], bool(row[1]))

    def close(self) -> None:
        with self._lock:
            self._connection.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _lock_and_bind_to_key(self, path: Path, public_key: BlsPublicKey) -> None:
        try:
            with translate_sqlite_full_errors("the vote log"):
                self._lock_file()
                self._check_version(path)
                self._connection.executescript(_SCHEMA)
        except Retry as error:  # the signer cannot start without it
            raise Invalid(Reason.BAD_SETTING, "cannot open the vote log: is its disk full?", path=path) from error
        except sqlite3.OperationalError as error:
            raise Invalid(
                Reason.BAD_SETTING,
                "cannot open the vote log: is another signer running with it? Run one signer per operator, "
                "and stop the validator or signer before you export or import votes",
                path=path,
                sqlite=error,
            ) from error
        except sqlite3.DatabaseError as error:
            raise Invalid(Reason.BAD_SETTING, "the vote log is not a database", path=path) from error
        self._connection.execute("INSERT OR IGNORE INTO owner (only_row, public_key) VALUES (1, ?)", (public_key,))
        [(owner,)] = self._connection.execute("SELECT public_key FROM owner").fetchall()
        if owner != public_key:
            raise Invalid(Reason.BAD_SETTING, "the vote log belongs to another BLS key", path=path, owner=owner.hex())

    def _check_version(self, path: Path) -> None:
        """Reject a database in a newer format, and mark an older database with the current format version."""
        [(found,)] = self._connection.execute("PRAGMA user_version").fetchall()
        if found > VERSION:
            raise Invalid(
                Reason.BAD_SETTING,
                "a later release wrote the vote log. Run that release again, or export the votes with its"
                " `zarathustra operator export-votes`, and load them into a new log with `import-votes`",
                path=path,
                version=found,
                known=VERSION,
            )
        if found < VERSION:
            self._connection.execute(f"PRAGMA user_version = {VERSION}")

    def _lock_file(self) -> None:
        """Lock the file until `close` or the end of the process; the kernel releases the lock even after kill -9."""
        self._connection.execute("PRAGMA locking_mode = EXCLUSIVE")
        self._connection.execute("PRAGMA journal_mode = WAL")
        self._connection.execute("PRAGMA synchronous = FULL")  # sync the WAL at each commit, not at checkpoints
        self._connection.execute("BEGIN EXCLUSIVE")
        self._connection.execute("COMMIT")
