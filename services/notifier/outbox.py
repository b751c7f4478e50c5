"""The notifier's durable outbox: a SQLite file of pending and delivered messages.

Kafka redelivers records after a restart, and a channel can be down for hours. Each message is therefore stored once per
channel before its record's offset is committed.
"""

import json
import sqlite3
from collections.abc import Sequence
from dataclasses import asdict, dataclass, fields
from pathlib import Path
from typing import Any, Final

from zarathustra.core.backoff import Backoff
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.runtime.notifications.webhook import Notification
from zarathustra.system.sqlite_errors import translate_sqlite_full_errors

HOUR_MS: Final = 3_600_000
PATIENCE_MS: Final = 24 * HOUR_MS
KEEP_MS: Final = 30 * PATIENCE_MS  # deduplication window for delivered messages
FIRST_DELAY_MS: Final = 10_000
MAX_DUE: Final = 100  # messages read per batch

# Stored in the file's `user_version`; an unversioned file has 0 and the first format. Raise it for a format that an
# earlier release would misread, but not for a new column with a default.
VERSION: Final = 1

# `due_ms` becomes NULL once a message is delivered or abandoned.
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
    """One notification for one channel. `is_gathered` means that it may be combined with others."""

    notification: Notification
    text: str
    is_gathered: bool = False
    sequence: int = 0
    since_ms: int = 0  # when it was first due
    tries: int = 0


class File(sqlite3.Connection):
    """SQLite connection to the outbox file that raises Retry(STORE_FULL) when the disk is full."""

    def execute(self, *arguments: Any) -> sqlite3.Cursor:
        with translate_sqlite_full_errors("OUTBOX_FILE"):
            return super().execute(*arguments)

    def executemany(self, *arguments: Any) -> sqlite3.Cursor:
        with translate_sqlite_full_errors("OUTBOX_FILE"):
            return super().executemany(*arguments)

    def check_free_space(self) -> None:
        """Check for free disk space by writing one page. Raises Retry(STORE_FULL)."""
        self.execute(f"PRAGMA user_version = {VERSION}")


def open_file(path: Path) -> File:
    """Open or create the outbox file. Raises Invalid(BAD_SETTING) if it is not writable or from a newer release."""
    try:
        connection = sqlite3.connect(path, isolation_level=None, factory=File)
        [(found,)] = connection.execute("PRAGMA user_version").fetchall()
        if found <= VERSION:
            connection.execute("PRAGMA journal_mode = WAL")
            connection.check_free_space()
            return connection
        connection.close()
    except (sqlite3.Error, Retry) as error:
        raise Invalid(Reason.BAD_SETTING, "open OUTBOX_FILE", path=path, cause=error) from error
    raise Invalid(
        Reason.BAD_SETTING,
        "a later release wrote OUTBOX_FILE. Start that release again, or use a new file, in which case the pending"
        " messages in the old one are not sent",
        path=path,
        version=found,
        known=VERSION,
    )


class Outbox:
    """The persistent queue of messages for all notification channels."""

    def __init__(self, connection: sqlite3.Connection) -> None:
        self._connection = connection
        connection.executescript(SCHEMA)

    def add(self, channel: str, message: Message, *, due_ms: int) -> None:
        """Queue a message, unless the channel already has or had one with the same id."""
        notification = message.notification
        fact = json.dumps([notification.type, notification.data])
        body = json.dumps(asdict(notification))
        self._connection.execute(
            "INSERT OR IGNORE INTO messages (channel, id, fact, notification, text, is_gathered, since_ms, due_ms)"
            " VALUES (?, ?, ?, ?, ?, ?, ?, ?)",
            (channel, notification.id, fact, body, message.text, message.is_gathered, due_ms, due_ms),
        )

    def list_due(self, channel: str, now_ms: int) -> list[Message]:
        """Return the messages that are due on a notification channel, oldest first.

        A message that retracts an event after a reorg waits until the event's own message has been delivered. In the
        opposite order, the recipient would believe that the event still holds.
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
        """Mark messages as delivered or abandoned."""
        self._set_due(messages, None)

    def put_back(self, messages: Sequence[Message], now_ms: int) -> None:
        """Reschedule messages with exponential backoff, capped at one hour."""
        tries = max(one.tries for one in messages)
        self._set_due(messages, now_ms + int(Backoff(FIRST_DELAY_MS, HOUR_MS).compute_delay(tries + 1)))

    def delete_expired(self, now_ms: int) -> None:
        """Delete finished messages that are older than the deduplication window."""
        self._connection.execute("DELETE FROM messages WHERE due_ms IS NULL AND since_ms < ?", (now_ms - KEEP_MS,))

    def _set_due(self, messages: Sequence[Message], due_ms: int | None) -> None:
        self._connection.executemany(
            "UPDATE messages SET due_ms = ?, tries = tries + 1 WHERE sequence = ?",
            [(due_ms, one.sequence) for one in messages],
        )


def _parse_notification(body: str) -> Notification:
    """Parse a stored notification, ignoring any fields that a newer release added."""
    values = json.loads(body)
    return Notification(**{one.name: values[one.name] for one in fields(Notification)})
