"""The tables `subscriptions` and `outbox`."""

import json
from typing import Any, NamedTuple

from services.relayer.database import Queries
from zarathustra.core.types import Address, ProjectId


class Subscription(NamedTuple):
    """An account's e-mail address or webhook. `secret` is the token in its links, or signs the webhook's calls."""

    account: Address
    target: str
    time: int
    secret: str
    is_confirmed: bool


class Message(NamedTuple):
    """A message in the outbox, with its recipient's subscription. `data` is JSON."""

    account: Address
    project: ProjectId
    kind: str
    data: str
    attempts: int
    target: str
    secret: str
    is_confirmed: bool


class SubscriptionTables(Queries):
    """Subscribers and their messages. A sent message stays in the outbox, so that it is not written again."""

    def save(self, subscription: Subscription) -> None:
        self._database.write("INSERT OR REPLACE INTO subscriptions VALUES (?, ?, ?, ?, ?)", *subscription)

    def find(self, account: Address) -> Subscription | None:
        row = self._database.read_row("SELECT * FROM subscriptions WHERE account = ?", account)
        return None if row is None else Subscription(*row)

    def find_by_email_token(self, token: str) -> Subscription | None:
        row = self._database.read_row("SELECT * FROM subscriptions WHERE secret = ? AND target LIKE '%@%'", token)
        return None if row is None else Subscription(*row)

    def is_waiting(self, account: Address, project_id: ProjectId, kind: str) -> bool:
        """Return whether an account has subscribed, and has had no message of this kind for a competition."""
        query = (
            "SELECT 1 FROM subscriptions WHERE is_confirmed AND account = ?1"
            " AND NOT EXISTS (SELECT 1 FROM outbox WHERE (account, project, kind) = (?1, ?2, ?3))"
        )
        return self._database.read_row(query, account, project_id, kind) is not None

    def list_waiting(self, project_id: ProjectId, kind: str) -> list[Address]:
        """Return the competition's subscribers who have had no message of this kind."""
        rows = self._database.read(
            "SELECT account FROM subscriptions WHERE is_confirmed"
            " AND account IN (SELECT account FROM entrants WHERE project = ?1)"
            " AND account NOT IN (SELECT account FROM outbox WHERE project = ?1 AND kind = ?2)",
            *(project_id, kind),
        )
        return [row[0] for row in rows]

    def add_message(self, account: Address, project_id: ProjectId, kind: str, data: dict[str, Any], due: int) -> None:
        values = account, project_id, kind, json.dumps(data), due
        self._database.write("INSERT OR IGNORE INTO outbox VALUES (?, ?, ?, ?, 0, ?)", *values)

    def delete_messages(self, account: Address, kind: str) -> None:
        self._database.write("DELETE FROM outbox WHERE account = ? AND kind = ?", account, kind)

    def list_due(self, now: int, limit: int) -> list[Message]:
        query = (
            "SELECT account, project, kind, data, attempts, target, secret, is_confirmed"
            " FROM outbox JOIN subscriptions USING (account) WHERE due <= ? ORDER BY attempts, due LIMIT ?"
        )
        return [Message(*row) for row in self._database.read(query, now, limit)]

    def save_attempt(self, message: Message, attempts: int, due: int | None) -> None:
        statement = "UPDATE outbox SET attempts = ?, due = ? WHERE (account, project, kind) = (?, ?, ?)"
        self._database.write(statement, attempts, due, message.account, message.project, message.kind)

    def count_other_announcements(self, project_id: ProjectId, kind: str, time: int) -> int:
        """Count a competition's other announcements of the same UTC day."""
        query = (
            "SELECT count(DISTINCT kind) FROM outbox WHERE project = ? AND kind != ?"
            " AND date(json_extract(data, '$.time'), 'unixepoch') = date(?, 'unixepoch')"
        )
        return int(self._database.read_value(query, project_id, kind, time))
