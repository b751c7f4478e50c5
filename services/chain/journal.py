"""Write-ahead log of a chain's blocks. It is the chain's durable copy, and geth's database can be rebuilt from it."""

import json
import sqlite3
import zlib
from pathlib import Path
from typing import Any

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.system.sqlite_errors import translate_sqlite_full_errors

VERSION = 1
Document = dict[str, Any]


class Journal:
    """A SQLite file with the genesis at number 0, and then each block in the Engine API's form.

    Raises Invalid(BAD_SETTING) if another process has the file open, or if a newer release wrote it.
    """

    def __init__(self, path: Path) -> None:
        self._database = sqlite3.connect(path, isolation_level=None, timeout=0, check_same_thread=False)
        try:
            self._database.executescript(
                "PRAGMA locking_mode = EXCLUSIVE; PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL;"
            )
            if self._database.execute("PRAGMA user_version").fetchone()[0] > VERSION:
                raise sqlite3.DatabaseError("a newer release has written it")
            self._database.executescript(
                "CREATE TABLE IF NOT EXISTS blocks (number INTEGER PRIMARY KEY, content BLOB NOT NULL);"
                f"PRAGMA user_version = {VERSION};"
            )
        except sqlite3.DatabaseError as error:
            self.close()
            raise Invalid(Reason.BAD_SETTING, "cannot open the chain's journal", path=path, cause=error) from error

    def __len__(self) -> int:
        return int(self._database.execute("SELECT coalesce(max(number) + 1, 0) FROM blocks").fetchone()[0])

    def append(self, number: int, block: Document) -> None:
        """Add a block, and return once it is on disk. Raises Retry(STORE_FULL)."""
        with translate_sqlite_full_errors("the chain's journal"):
            self._database.execute(
                "INSERT INTO blocks VALUES (?, ?)", (number, zlib.compress(json.dumps(block).encode()))
            )

    def read(self, number: int) -> Document:
        (content,) = self._database.execute("SELECT content FROM blocks WHERE number = ?", (number,)).fetchone()
        return dict(json.loads(zlib.decompress(content)))

    def close(self) -> None:
        self._database.close()
