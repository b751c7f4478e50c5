"""What SQLite says when the disk does not take a page: no room, or a quota or limit that only the system knows."""

import sqlite3
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason

_NO_ROOM: Final = frozenset({sqlite3.SQLITE_FULL, sqlite3.SQLITE_IOERR})


@contextmanager
def noticing_full_disk(file: str) -> Iterator[None]:
    """Turn SQLite's errors of a full disk into Retry(STORE_FULL). What it was about to write is undone."""
    try:
        yield
    except sqlite3.OperationalError as error:
        if not is_full(error):
            raise
        raise Retry(Reason.STORE_FULL, f"write {file}: is its disk full?", sqlite=error) from error


def is_full(error: BaseException | None) -> bool:
    """Return whether this is SQLite's error of a full disk."""
    # The higher bits of the code say which call failed.
    return isinstance(error, sqlite3.OperationalError) and error.sqlite_errorcode & 0xFF in _NO_ROOM
