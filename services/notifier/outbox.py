"""What is still to be told, and what was told: an SQLite file that survives restarts.

The bus delivers records again after a restart, and a channel may be away for hours. So a message is kept here before
its record's offset is committed, once for each channel.
"""

import json
import sqlite3
from collections.abc import Sequence
from dataclasses import asdict, dataclass, fields
from pathlib import Path
from typing import Any, Final

from services.notifier.handlers import Notification
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.sqlite_errors import noticing_full_disk

HOUR_MS: Final = 3_600_000
PATIENCE_MS: Final = 24 * HOUR_MS
KEEP_MS: Final = 30 * PATIENCE_MS  # a record that comes again later is told again
FIRST_DELAY_MS: Final = 10_000
MAX_DUE: Final = 100  # messages that are read at one time

# Kept in the file's `user_version`; 0 is a file from before there were versions, and has the first format. Raise it for
# a format that an earlier release would misread. A new column with a default is no such one.
VERSION: Final = 1

# A message is due until it is told or given up; then `due_ms` is NULL.
SCHEMA: Final = """
CREATE TABLE IF NOT EXISTS messages (
    sequence     INTEGER PRIMARY KEY,
    channel      TEXT    NOT NULL,
    id           TEXT    NOT NULL,
    fact         TEXT    NOT NULL,
    notification TEXT    NOT NULL,
    text         TEXT    NOT NULL,
    is_gathered  INTEGER NOT NULL,
    since_ms     INTEGER NOT NULL,
    due_ms       INTEGER,
    tries        INTEGER NOT NULL DEFAULT 0,
    UNIQUE (channel, id)
) STRICT;
CREATE INDEX IF NOT EXISTS waiting_messages ON messages (channel, sequence) WHERE due_ms IS NOT NULL;
CREATE INDEX IF NOT EXISTS waiting_facts ON messages (channel, fact, sequence) WHERE due_ms IS NOT NULL;
CREATE INDEX IF NOT EXISTS told_messages ON messages (since_ms) WHERE due_ms IS NULL;
"""


@dataclass(frozen=True)
class Message:
    """One fact for one channel. `is_gathered`: it may be told together with others."""

    notification: Notification
    text: str
    is_gathered: bool = False
    sequence: int = 0
    since_ms: int = 0  # when it was first due
    tries: int = 0


class File(sqlite3.Connection):
    """The notifier's file. Raises Retry(STORE_FULL) when its disk does not take what is written."""

    def execute(self, *arguments: Any) -> sqlite3.Cursor:
        with noticing_full_disk("OUTBOX_FILE"):
            return super().execute(*arguments)

    def executemany(self, *arguments: Any) -> sqlite3.Cursor:
        with noticing_full_disk("OUTBOX_FILE"):
            return super().executemany(*arguments)

    def check_room(self) -> None:
        """Write a page. Raises Retry(STORE_FULL)."""
        self.execute(f"PRAGMA user_version = {VERSION}")


def open_file(path: Path) -> File:
    """Open or create the notifier's file.

    Raises Invalid(BAD_SETTING) when it cannot be written, or has a later release's format.
    """
    try:
        connection = sqlite3.connect(path, isolation_level=None, factory=File)
        [(found,)] = connection.execute("PRAGMA user_version").fetchall()
        if found <= VERSION:
            connection.execute("PRAGMA journal_mode = WAL")
            connection.check_room()
            return connection
        connection.close()
    except (sqlite3.Error, Retry) as error:
        raise Invalid(Reason.BAD_SETTING, "open OUTBOX_FILE", path=path, cause=error) from error
    raise Invalid(
        Reason.BAD_SETTING,
        "a later release wrote OUTBOX_FILE. Start that release again; or name a new file, and what the old one still"
        " had to tell stays untold",
        path=path,
        version=found,
        known=VERSION,
    )


class Outbox:
    """The messages of all channels."""

    def __init__(self, connection: sqlite3.Connection) -> None:
        self._connection = connection
        connection.executescript(SCHEMA)

    def add(self, channel: str, message: Message, *, due_ms: int) -> None:
        """Keep a message, unless the channel has or had one with its id."""
        notification = message.notification
        fact = json.dumps([notification.type, notification.data])
        body = json.dumps(asdict(notification))
        self._connection.execute(
            "INSERT OR IGNORE INTO messages (channel, id, fact, notification, text, is_gathered, since_ms, due_ms)"
            " VALUES (?, ?, ?, ?, ?, ?, ?, ?)",
            (channel, notification.id, fact, body, message.text, message.is_gathered, due_ms, due_ms),
        )

    def list_due(self, channel: str, now_ms: int) -> list[Message]:
        """Return the messages that are to be told now, in the order in which they were kept.

        A retraction waits until its fact was told: the other way round, people would believe the fact.
        """
        rows = self._connection.execute(
            "SELECT notification, text, is_gathered, sequence, since_ms, tries FROM messages AS one"
            " WHERE channel = ? AND due_ms IS NOT NULL AND +due_ms <= ? AND NOT EXISTS ("
            "  SELECT 1 FROM messages AS earlier WHERE earlier.channel = one.channel AND earlier.fact = one.fact"
            "  AND earlier.due_ms IS NOT NULL AND earlier.sequence < one.sequence)"
            " ORDER BY sequence LIMIT ?",
            (channel, now_ms, MAX_DUE),
        )
        return [Message(_parse_notification(body), text, bool(flag), *rest) for body, text, flag, *rest in rows]

    def end(self, messages: Sequence[Message]) -> None:
        """Note that messages were told or given up."""
        self._set_due(messages, None)

    def put_back(self, messages: Sequence[Message], now_ms: int) -> None:
        """Note that messages could not be told: the next time is after a delay that doubles, up to an hour."""
        tries = max(one.tries for one in messages)
        self._set_due(messages, now_ms + min(FIRST_DELAY_MS << min(tries, 20), HOUR_MS))

    def forget_old(self, now_ms: int) -> None:
        """Remove what was told long ago."""
        self._connection.execute("DELETE FROM messages WHERE due_ms IS NULL AND since_ms < ?", (now_ms - KEEP_MS,))

    def _set_due(self, messages: Sequence[Message], due_ms: int | None) -> None:
        self._connection.executemany(
            "UPDATE messages SET due_ms = ?, tries = tries + 1 WHERE sequence = ?",
            [(due_ms, one.sequence) for one in messages],
        )


def _parse_notification(body: str) -> Notification:
    """Return the notification in a row. What a later release added to it is left out."""
    values = json.loads(body)
    return Notification(**{one.name: values[one.name] for one in fields(Notification)})
