"""Recognizes the SQLite errors that a full disk, a quota or a file size limit causes."""

import sqlite3
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason

_DISK_FULL_CODES: Final = frozenset({sqlite3.SQLITE_FULL, sqlite3.SQLITE_IOERR})


@contextmanager
def translate_sqlite_full_errors(file: str) -> Iterator[None]:
    """Convert SQLite's disk-full errors into Retry(STORE_FULL). The failed write is rolled back."""
    try:
        yield
    except sqlite3.OperationalError as error:
        if not is_full(error):
            raise
        raise Retry(Reason.STORE_FULL, f"write {file}: is its disk full?", sqlite=error) from error


def is_full(error: BaseException | None) -> bool:
    """Return whether an exception is SQLite's disk-full or I/O error."""
    # The higher bits of the code say which call failed.
    return isinstance(error, sqlite3.OperationalError) and error.sqlite_errorcode & 0xFF in _DISK_FULL_CODES
