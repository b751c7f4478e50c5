"""Tests that verdicts are announced in the owner's unit."""

from contextlib import closing
from types import SimpleNamespace

import pytest

from services.notifier.dispatch import NotificationDispatcher
from services.notifier.message_texts import NAMES
from services.notifier.outbox import open_file
from services.notifier.rules import Channel, Rule, Rules
from services.notifier.subjects import Subjects
from tests.kit.chain.projects import OWNER, build_params
from tests.kit.goals import score, write_evaluator
from zarathustra.core import events
from zarathustra.core.outcomes import Outcome
from zarathustra.core.project import RewardRule
from zarathustra.runtime.notifications.webhook import Notification
from zarathustra.runtime.settings import Secret
from zarathustra.store.memory import MemoryStore


@pytest.mark.parametrize("is_served", [True, False])
async def test_verdicts_have_the_owners_numbers_or_none(tmp_path, is_served):
    store, texts = MemoryStore(), []
    outbox = SimpleNamespace(add=lambda _, message, **__: texts.append(message.text))
    rules = Rules({"team": Channel("team", Secret("json://team"))}, {"all": Rule("all", "team", NAMES)})
    facts = [
        events.ProjectCreated(
            1, OWNER, build_params(evaluator_cid=await store.add(write_evaluator()), reward_rule=RewardRule.CAPPED)
        ),
        events.SubmissionSettled(1, 1, bytes(32), Outcome.IMPROVED, score(0.8), score(0.3), 693_147),
        events.ModelImproved(1, 1, 693_147),
        events.SubmissionSettled(1, 2, bytes(32), Outcome.NOT_IMPROVED, score(0.3), score(0.2), 0),
        events.SubmissionSettled(1, 3, bytes(32), Outcome.NOT_IMPROVED, score(0.9), score(0.3), 693_147),
    ]
    with closing(open_file(tmp_path / "outbox.sqlite")) as connection:
        dispatcher = NotificationDispatcher(
            rules,
            outbox,
            Subjects(connection),
            portal_url="",
            now_ms=lambda: 0,
            artefacts=store if is_served else MemoryStore(),
        )
        for fact in facts:
            await dispatcher.on_event(Notification("id", type(fact).__name__, is_retracted=False, data={}), fact, 0)

    _, won, improved, missed, capped = texts
    assert "already paid" in capped
    assert ("loss 0.8000 → 0.3000" in won) == is_served
    assert improved.endswith("champion, and is paid for a gain of 50% in loss." if is_served else "champion.")
    assert "better on average" in missed
    assert ("rare failure" in missed) == is_served
