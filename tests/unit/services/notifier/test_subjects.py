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


def test_find__baseline_of_a_project__is_its_owner_s_and_paid_in_its_token(subjects: Subjects) -> None:
    created = take("ProjectCreated")
    assert isinstance(created, events.ProjectCreated)
    paid = events.BondSlashed(created.project_id, SubmissionIndex(BASELINE), Wei(5))
    assert subjects.find(paid) == Subject(created.project_id, BASELINE)
    assert subjects.find_token(created.project_id) is None

    subjects.learn(created)
    assert subjects.find(paid) == Subject(created.project_id, BASELINE, created.owner)
    assert subjects.find_token(created.project_id) == created.params.token


def test_learn__a_later_release_added_columns__goes_on() -> None:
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


def test_find__fact_of_a_task__is_about_its_submission_once_the_task_is_known(subjects: Subjects) -> None:
    opened, rejected = take("TaskOpened"), take("TaskRejected")
    assert isinstance(opened, events.TaskOpened)
    assert isinstance(rejected, events.TaskRejected)
    performer = frozenset({rejected.performer})
    assert opened.task_id == rejected.task_id
    assert subjects.find(rejected) == Subject(operators=performer)

    subjects.learn(opened)
    assert subjects.find(rejected) == Subject(opened.project_id, opened.submission_index, operators=performer)


def test_find__fact_of_the_whole_network__is_about_nobody(subjects: Subjects) -> None:
    assert subjects.find(take("Paused")) == Subject()
    assert subjects.find(take("ProjectClosed")) == Subject(ProjectId(1))
