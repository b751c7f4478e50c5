"""The events of each competition, stored in the notifier's file. Reminders are derived from them."""

import sqlite3
from typing import Final, NamedTuple, TypeVar, get_args

from zarathustra.core import events
from zarathustra.core.events import Fact
from zarathustra.core.messages import Message
from zarathustra.core.types import Address, ProjectId
from zarathustra.wire.codec import decode_as, encode

# `wakeups` says when a competition's reminders must next be derived, so that idle competitions cost nothing.
SCHEMA: Final = """
CREATE TABLE IF NOT EXISTS competition_events (
    project_id INTEGER NOT NULL,
    type       TEXT    NOT NULL,
    fact       BLOB    NOT NULL,
    time_s     INTEGER NOT NULL,
    PRIMARY KEY (project_id, type, fact, time_s)
) STRICT, WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS wakeups (project_id INTEGER PRIMARY KEY, due_ms INTEGER NOT NULL) STRICT;
"""
ENDINGS: Final = (events.ProjectClosed, events.ProjectSuspended, events.ProjectCancelled)
# The market's events that are stored if their project is a competition.
OF_MARKET: Final = (*ENDINGS, events.SubmissionReopened, events.SubmissionExtended, events.SubmissionSettled)
STORED: Final[dict[str, type[events.Fact]]] = {
    kind.__name__: kind for kind in (*get_args(events.HoldoutFact), *OF_MARKET, events.ProjectCreated)
}
# These cost only gas, and only the first registration changes a reminder that is planned before the release.
OF_ENTRIES: Final = (events.ModelRegistered, events.EntrantJoined, events.EntriesChosen, events.PayeeSet)

F = TypeVar("F")


class TimedFact(NamedTuple):
    """An event and the time of its block, in Unix seconds."""

    fact: Fact
    time_s: int


class Competitions:
    """Stores events as a set, so a redelivered record changes nothing and a retraction undoes its event."""

    def __init__(self, connection: sqlite3.Connection) -> None:
        self._connection = connection
        connection.executescript(SCHEMA)

    def record(self, fact: Fact | Message, time_s: int, *, is_retracted: bool) -> None:
        """Add or remove an event that concerns a competition; ignore all others."""
        if not (
            isinstance(fact, events.HoldoutFact)
            or (isinstance(fact, OF_MARKET) and self.has(fact.project_id))
            or (isinstance(fact, events.ProjectCreated) and not fact.params.max_reward)
        ):
            return
        query = (
            "DELETE FROM competition_events WHERE (project_id, type, fact, time_s) = (?, ?, ?, ?)"
            if is_retracted
            else "INSERT OR IGNORE INTO competition_events (project_id, type, fact, time_s) VALUES (?, ?, ?, ?)"
        )
        self._connection.execute(query, (fact.project_id, type(fact).__name__, encode(fact), time_s))
        if not isinstance(fact, OF_ENTRIES) or not self._has_wakeup(fact.project_id):
            self.set_wakeup(fact.project_id, 0)

    def has(self, project_id: ProjectId | None) -> bool:
        """Return whether a project is a competition."""
        query = "SELECT 1 FROM competition_events WHERE project_id = ? AND type = 'CompetitionOpened'"
        return self._connection.execute(query, (project_id,)).fetchone() is not None

    def list_events(self, project_id: ProjectId) -> list[TimedFact]:
        """Return a competition's events, oldest first. Types that only a later release knows are left out."""
        query = "SELECT type, fact, time_s FROM competition_events WHERE project_id = ? ORDER BY time_s"
        rows = self._connection.execute(query, (project_id,))
        return [TimedFact(decode_as(STORED[name], data), time_s) for name, data, time_s in rows if name in STORED]

    def list_facts(self, project_id: ProjectId | None, kind: type[F]) -> list[F]:
        """Return a competition's events of one type, oldest first."""
        query = "SELECT fact FROM competition_events WHERE project_id = ? AND type = ? ORDER BY time_s"
        return [decode_as(kind, data) for (data,) in self._connection.execute(query, (project_id, kind.__name__))]

    def list_entrants(self, project_id: ProjectId) -> frozenset[Address]:
        """Return the authors of all registered models."""
        return frozenset(fact.author for fact in self.list_facts(project_id, events.ModelRegistered))

    def list_authors(self, project_id: ProjectId, number: int) -> list[Address]:
        """Return the authors of all entries that a claim's bond has ever backed."""
        first = [fact.author for fact in self.list_facts(project_id, events.ClaimMade) if fact.number == number]
        return first + [fact.author for fact in self.list_facts(project_id, events.ClaimMoved) if fact.number == number]

    def is_class(self, project_id: ProjectId | None) -> bool:
        """Return whether a project has no prize. Only then is its creation stored."""
        return bool(self.list_facts(project_id, events.ProjectCreated))

    def find_payee(self, project_id: ProjectId, author: Address) -> Address:
        """Return the address to which an entrant's prize is credited."""
        named = [
            (one.sequence, one.payee) for one in self.list_facts(project_id, events.PayeeSet) if one.author == author
        ]
        return max(named, default=(0, author))[1]

    def has_check(self, project_id: ProjectId | None) -> bool:
        """Return whether a project is a competition whose test set is checked, unlike those of release 0.3.0."""
        return bool(self.list_facts(project_id, events.GuaranteeOffered))

    def is_check(self, project_id: ProjectId | None, index: int | None) -> bool:
        """Return whether a submission checks a test set. Before claims open, every one after the baseline does."""
        if not index or not self.has_check(project_id):
            return False
        checks = [fact.index for fact in self.list_facts(project_id, events.CheckStarted)]
        return index in checks or not self.list_facts(project_id, events.HoldoutReleased)

    def list_due(self, now_ms: int) -> list[ProjectId]:
        """Return the competitions that may need a reminder now."""
        rows = self._connection.execute("SELECT project_id FROM wakeups WHERE due_ms <= ?", (now_ms,))
        return [ProjectId(project_id) for (project_id,) in rows]

    def set_wakeup(self, project_id: ProjectId, due_ms: int | None) -> None:
        """Set when to check a competition for reminders next. With None, it is checked only after another event."""
        if due_ms is None:
            self._connection.execute("DELETE FROM wakeups WHERE project_id = ?", (project_id,))
        else:
            query = "INSERT OR REPLACE INTO wakeups (project_id, due_ms) VALUES (?, ?)"
            self._connection.execute(query, (project_id, due_ms))

    def _has_wakeup(self, project_id: ProjectId) -> bool:
        query = "SELECT 1 FROM wakeups WHERE project_id = ?"
        return self._connection.execute(query, (project_id,)).fetchone() is not None
