"""Tests for looking up the context of an event that names only a task, a submission or an operator."""

import sqlite3

import pytest

from services.notifier.rules import Subject
from services.notifier.subjects import BASELINE, Subjects
from tests.golden.make_wire import EXAMPLES
from zarathustra.core import events
from zarathustra.core.events import ChainEvent
from zarathustra.core.types import ProjectId, SubmissionIndex, Wei


@pytest.fixture
def subjects() -> Subjects:
    return Subjects(sqlite3.connect(":memory:"))


def take(name: str) -> events.Fact:
    example = EXAMPLES[name]
    assert isinstance(example, ChainEvent)
    return example.fact


def test_baseline_is_attributed_to_the_project_owner_and_uses_the_projects_token(subjects: Subjects) -> None:
    created = take("ProjectCreated")
    assert isinstance(created, events.ProjectCreated)
    paid = events.BondSlashed(created.project_id, SubmissionIndex(BASELINE), Wei(5))
    assert subjects.find(paid) == Subject(created.project_id, BASELINE)
    assert subjects.find_token(created.project_id) is None

    subjects.learn(created)
    assert subjects.find(paid) == Subject(created.project_id, BASELINE, created.owner)
    assert subjects.find_token(created.project_id) == created.params.token


def test_columns_added_by_a_newer_release_are_tolerated() -> None:
    connection = sqlite3.connect(":memory:")
    subjects = Subjects(connection)
    for table in ("projects", "submissions", "tasks"):
        connection.execute(f"ALTER TABLE {table} ADD COLUMN later TEXT")
    created, opened = take("ProjectCreated"), take("TaskOpened")
    assert isinstance(created, events.ProjectCreated)
    assert isinstance(opened, events.TaskOpened)
    subjects.learn(created)
    subjects.learn(opened)
    assert subjects.find_token(created.project_id) == created.params.token
    assert subjects.find(events.TaskExpired(opened.task_id)).project_id == opened.project_id


def test_task_event_resolves_to_its_submission_once_the_task_is_known(subjects: Subjects) -> None:
    opened, rejected = take("TaskOpened"), take("TaskRejected")
    assert isinstance(opened, events.TaskOpened)
    assert isinstance(rejected, events.TaskRejected)
    performer = frozenset({rejected.performer})
    assert opened.task_id == rejected.task_id
    assert subjects.find(rejected) == Subject(operators=performer)

    subjects.learn(opened)
    assert subjects.find(rejected) == Subject(opened.project_id, opened.submission_index, operators=performer)


def test_network_wide_event_has_no_subject(subjects: Subjects) -> None:
    assert subjects.find(take("Paused")) == Subject()
    assert subjects.find(take("ProjectClosed")) == Subject(ProjectId(1))
