"""Remembers which projects take sealed models, and the prices of their offers, so that verdicts are worded right."""

import sqlite3
from collections.abc import Collection
from typing import Final

from zarathustra.core import events
from zarathustra.core.events import Fact
from zarathustra.core.messages import Message
from zarathustra.core.project import RewardRule, market_of
from zarathustra.core.rewards import RewardSchedule
from zarathustra.core.types import ProjectId

# Amounts are text, because SQLite's integers have only 64 bits.
SCHEMA: Final = """
CREATE TABLE IF NOT EXISTS sealed_projects (
    project_id  INTEGER PRIMARY KEY,
    reward_rule INTEGER NOT NULL,
    reward_rate TEXT    NOT NULL,
    max_reward  TEXT    NOT NULL,
    min_gain    INTEGER NOT NULL
) STRICT;
CREATE TABLE IF NOT EXISTS offers (
    project_id INTEGER NOT NULL,
    number     INTEGER NOT NULL,
    price      TEXT    NOT NULL,
    PRIMARY KEY (project_id, number)
) STRICT, WITHOUT ROWID;
"""


class SealedProjects:
    """A SQLite index of the projects without a gate in `markets`, which are the markets that seal models."""

    def __init__(self, connection: sqlite3.Connection, markets: Collection[int]) -> None:
        self._connection = connection
        self._markets = markets
        connection.executescript(SCHEMA)

    def learn(self, fact: Fact | Message) -> None:
        """Index an event. After a reorg, the new events overwrite the old."""
        match fact:
            case events.ProjectCreated(project_id=project_id, params=terms) if market_of(project_id) in self._markets:
                self._connection.execute(
                    "INSERT OR REPLACE INTO sealed_projects (project_id, reward_rule, reward_rate, max_reward,"
                    " min_gain) VALUES (?, ?, ?, ?, ?)",
                    (project_id, terms.reward_rule, str(terms.reward_rate), str(terms.max_reward), terms.min_gain),
                )
            case events.GateNamed():
                self._connection.execute("DELETE FROM sealed_projects WHERE project_id = ?", (fact.project_id,))
            case events.SubmissionRevealed():  # an offer's own event follows
                query = "DELETE FROM offers WHERE (project_id, number) = (?, ?)"
                self._connection.execute(query, (fact.project_id, fact.index))
            case events.SubmissionOffered():
                query = "INSERT OR REPLACE INTO offers (project_id, number, price) VALUES (?, ?, ?)"
                self._connection.execute(query, (fact.project_id, fact.index, str(fact.price)))

    def find_terms(self, project_id: ProjectId | None) -> RewardSchedule | None:
        """Return the reward terms of a project that takes sealed models, or None for any other."""
        query = "SELECT reward_rule, reward_rate, max_reward, min_gain FROM sealed_projects WHERE project_id = ?"
        if (row := self._connection.execute(query, (project_id,)).fetchone()) is None:
            return None
        rule, rate, max_reward, min_gain = row
        return RewardSchedule(RewardRule(rule), int(rate), int(max_reward), min_gain)

    def find_price(self, project_id: ProjectId | None, index: int | None) -> int | None:
        """Return the price of a submission's offer, or None if it has none."""
        query = "SELECT price FROM offers WHERE (project_id, number) = (?, ?)"
        row = self._connection.execute(query, (project_id, index)).fetchone()
        return int(row[0]) if row else None
