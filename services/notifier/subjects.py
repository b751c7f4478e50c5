"""Looks up the project, submission and contributor of an event. Many events carry only a task id."""

import sqlite3
from collections.abc import Collection
from typing import Any, Final

from services.notifier.competitions import Competitions
from services.notifier.rules import Subject
from services.notifier.sealed_projects import SealedProjects
from services.notifier.states import build_claims
from zarathustra.core import events
from zarathustra.core.events import Fact
from zarathustra.core.messages import Message
from zarathustra.core.project import RewardRule
from zarathustra.core.types import Address, ProjectId

SCHEMA: Final = """
CREATE TABLE IF NOT EXISTS projects (id INTEGER PRIMARY KEY, token BLOB NOT NULL) STRICT;
CREATE TABLE IF NOT EXISTS evaluators (project_id INTEGER PRIMARY KEY, cid TEXT NOT NULL) STRICT;
CREATE TABLE IF NOT EXISTS caps (project_id INTEGER PRIMARY KEY, min_gain INTEGER) STRICT;
CREATE TABLE IF NOT EXISTS submissions (
    project_id  INTEGER NOT NULL,
    number      INTEGER NOT NULL,
    contributor BLOB    NOT NULL,
    PRIMARY KEY (project_id, number)
) STRICT, WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS tasks (
    id         BLOB    PRIMARY KEY,
    project_id INTEGER NOT NULL,
    number     INTEGER NOT NULL
) STRICT, WITHOUT ROWID;
"""
BASELINE: Final = 0
OF_CLAIM: Final = (
    events.ClaimPaidFor,
    events.ClaimMoved,
    events.BondAdded,
    events.ClaimRequeued,
    events.ClaimEnded,
    events.ClaimRefunded,
)


class Subjects:
    """A SQLite index from tasks to submissions and contributors, built from contract events."""

    def __init__(self, connection: sqlite3.Connection, *, sealing_markets: Collection[int] = ()) -> None:
        self._connection = connection
        self._sealed = SealedProjects(connection, sealing_markets)
        connection.executescript(SCHEMA)
        self.competitions = Competitions(connection)

    def learn(self, fact: Fact | Message) -> None:
        """Index an event that creates a project, submission or task.

        After a reorg, the new event overwrites the old.
        """
        self._sealed.learn(fact)
        match fact:
            case events.ProjectCreated():
                self._upsert("projects", id=fact.project_id, token=fact.params.token)
                self._upsert("evaluators", project_id=fact.project_id, cid=fact.params.evaluator_cid)
                is_capped = fact.params.reward_rule is RewardRule.CAPPED
                self._upsert("caps", project_id=fact.project_id, min_gain=fact.params.min_gain if is_capped else None)
                self._upsert("submissions", project_id=fact.project_id, number=BASELINE, contributor=fact.owner)
            case events.SubmissionCommitted():
                self._upsert("submissions", project_id=fact.project_id, number=fact.index, contributor=fact.contributor)
            case events.TaskOpened():
                self._upsert("tasks", id=fact.task_id, project_id=fact.project_id, number=fact.submission_index)

    def find(self, fact: Fact | Message) -> Subject:
        """Return the project, submission and people that an event concerns."""
        project_id, index = getattr(fact, "project_id", None), getattr(fact, "index", None)
        if project_id is None and hasattr(fact, "task_id"):
            task = self._query_first_row("SELECT project_id, number FROM tasks WHERE id = ?", fact.task_id)
            project_id, index = task or (None, None)
        operators = (getattr(fact, name, None) for name in ("operator", "performer"))
        cap = self._query_first_row("SELECT min_gain FROM caps WHERE project_id = ?", project_id)
        return Subject(
            project_id=None if project_id is None else ProjectId(project_id),
            index=index,
            contributor=self.find_contributor(project_id, index),
            operators=frozenset(Address(one) for one in operators if one is not None),
            people=self._find_people(fact),
            is_competition=self.competitions.has(project_id),
            has_check=self.competitions.has_check(project_id),
            is_check=self.competitions.is_check(project_id, index),
            is_class=self.competitions.is_class(project_id),
            payee=self._find_payee(fact),
            min_gain=cap[0] if cap else None,
            sealed_terms=self._sealed.find_terms(project_id),
            price=self._sealed.find_price(project_id, index),
        )

    def find_contributor(self, project_id: ProjectId | None, index: int | None) -> Address | None:
        """Return a submission's contributor, which for the baseline is the project owner."""
        found = self._query_first_row(
            "SELECT contributor FROM submissions WHERE (project_id, number) = (?, ?)", project_id, index
        )
        return Address(found[0]) if found else None

    def find_token(self, project_id: ProjectId | None) -> Address | None:
        """Return the address of the currency that a project pays in, or None if the project is unknown."""
        found = self._query_first_row("SELECT token FROM projects WHERE id = ?", project_id)
        return Address(found[0]) if found else None

    def find_evaluator(self, project_id: ProjectId | None) -> str:
        """Return the CID of a project's evaluator; empty if the project is unknown, or an earlier release saw it."""
        found = self._query_first_row("SELECT cid FROM evaluators WHERE project_id = ?", project_id)
        return str(found[0]) if found else ""

    def _find_people(self, fact: Fact | Message) -> frozenset[Address]:
        match fact:
            case events.MetadataChanged():
                rows = self._connection.execute(
                    "SELECT contributor FROM submissions WHERE project_id = ?", (fact.project_id,)
                )
                return self.competitions.list_entrants(fact.project_id) | {Address(row[0]) for row in rows}
            case events.HoldoutReleased() | events.DeadlineExtended():
                return self.competitions.list_entrants(fact.project_id)
            case events.CheckStarted() | events.PeriodProlonged() | events.CompetitionEnded():
                return self.competitions.list_entrants(fact.project_id) | self._find_owner(fact.project_id)
            case events.GuaranteeOffered() | events.InvitationsRequired() | events.CheckEnded():
                return self._find_owner(fact.project_id)
            case events.ModelRegistered() | events.EntrantJoined() | events.EntriesChosen() | events.PayeeSet():
                return frozenset([fact.author])
        return self._find_claimants(fact)

    def _find_claimants(self, fact: Fact | Message) -> frozenset[Address]:
        """Return the current author and the payer of the claim that an event concerns, and a winner's payee."""
        if isinstance(fact, events.ClaimMade):
            return frozenset([fact.author])
        if not isinstance(fact, OF_CLAIM):
            return frozenset()
        claim = build_claims(self.competitions.list_events(fact.project_id)).get(fact.number)
        people = [getattr(source, name, None) for source in (fact, claim) for name in ("author", "payer")]
        if isinstance(fact, events.ClaimMoved):  # the entries that have lost this bond
            people += self.competitions.list_authors(fact.project_id, fact.number)
        return frozenset(filter(None, [*people, self._find_payee(fact)]))

    def _find_payee(self, fact: Fact | Message) -> Address | None:
        if not (isinstance(fact, events.ClaimEnded) and fact.is_winner):
            return None
        payee = self.competitions.find_payee(fact.project_id, fact.author)
        return None if payee == fact.author else payee

    def _find_owner(self, project_id: ProjectId) -> frozenset[Address]:
        owner = self.find_contributor(project_id, BASELINE)
        return frozenset([owner] if owner else [])

    def _upsert(self, table: str, **values: object) -> None:
        """Insert or replace a row. Columns are named explicitly, because a newer release may have added some."""
        columns, places = ", ".join(values), ", ".join("?" * len(values))
        query = f"INSERT OR REPLACE INTO {table} ({columns}) VALUES ({places})"  # noqa: S608  our tables
        self._connection.execute(query, tuple(values.values()))

    def _query_first_row(self, query: str, *values: object) -> Any:
        """Run a query and return its first row, or None."""
        return self._connection.execute(query, values).fetchone()
