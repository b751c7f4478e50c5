"""Tests for the text of notifications and for their links to the portal."""

import pytest

from services.notifier.message_texts import build_link, describe
from services.notifier.rules import Subject
from tests.golden.make_wire import EXAMPLES
from zarathustra.core import events
from zarathustra.core.events import Fact
from zarathustra.core.formatting.amounts import Token
from zarathustra.core.messages import TaskStalled
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, Attempt, Micro, ProjectId, SubmissionIndex, TaskId, Wei

ALICE, TOKEN = Address(b"\xa1" * 20), Token(Address(b"\x05" * 20), "USDC", 6)
PROJECT, INDEX = ProjectId(1), SubmissionIndex(2)
SUBMISSION = Subject(PROJECT, INDEX)
AMOUNT = Wei(2_500 * 10**6)


@pytest.mark.parametrize(
    ("fact", "subject", "text"),
    [
        (events.Paused(ALICE, 1_700_000_000), Subject(), "New work is paused until 2023-11-14 22:13 UTC."),
        (
            events.ModelImproved(PROJECT, INDEX, Micro(250_000)),
            SUBMISSION,
            "Submission 2 of project 1 is the new champion.",
        ),
        (events.ProjectClosed(PROJECT), Subject(PROJECT), "Project 1 is closed."),
        (
            events.RewardWithheld(PROJECT, INDEX, AMOUNT, 4),
            SUBMISSION,
            "Submission 2 of project 1: the reward of 2,500 USDC is withheld until block 4.",
        ),
        (
            TaskStalled(TaskId(bytes(32)), Attempt(1), "strangers_words"),
            Subject(),
            "A submission: an attempt failed.",
        ),
        (
            TaskStalled(TaskId(bytes(32)), Attempt(1), Reason.NO_SEED.code),
            Subject(),
            f"A submission: an attempt failed. {Reason.NO_SEED.long}",
        ),
    ],
    ids=lambda value: type(value).__name__,
)
def test_event_is_described_in_readable_text(fact: Fact | TaskStalled, subject: Subject, text: str) -> None:
    assert describe(fact, subject, TOKEN, is_retracted=False) == text


def test_operator_is_identified_by_its_address() -> None:
    slashed = EXAMPLES["OperatorSlashed"].fact  # type: ignore[union-attr]
    text = describe(slashed, Subject(), None, is_retracted=False)  # type: ignore[arg-type]
    assert text.lower() == f"operator 0x{'01' * 20} was slashed."


@pytest.mark.parametrize(
    ("subject", "page"),
    [
        (Subject(), "network"),
        (Subject(operators=frozenset({ALICE})), "operators"),
        (Subject(PROJECT, operators=frozenset({ALICE})), "projects/1"),
        (SUBMISSION, "projects/1/submissions/2"),
    ],
)
def test_link_points_to_the_page_of_the_events_subject(subject: Subject, page: str) -> None:
    assert build_link("http://portal/", subject) == f"http://portal/{page}"
