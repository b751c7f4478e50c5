"""Tests for routing events to notification channels: recipients, order, deduplication and retries."""

import asyncio
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest

from services.notifier.dispatch import POLL_SECONDS, NotificationDispatcher, OutboxSender
from services.notifier.message_texts import NAMES
from services.notifier.outbox import HOUR_MS, KEEP_MS, PATIENCE_MS, Message, Outbox, open_file
from services.notifier.rules import Channel, Rule, Rules
from services.notifier.subjects import Subjects
from services.notifier.wiring import TOLD_NAMES
from tests.golden.make_wire import EXAMPLES
from tests.kit.full_disk import limit_files
from tests.kit.metrics import count
from tests.kit.runbooks import run_section
from tests.kit.simulated_time import simulate
from zarathustra.core import events
from zarathustra.core.errors import Retry
from zarathustra.core.events import ChainEvent, Fact
from zarathustra.core.messages import TaskStalled
from zarathustra.core.outcomes import Outcome
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, Attempt, Micro, ProjectId, SubmissionIndex, TaskId, Wei
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.runtime.notifications.webhook import Notification
from zarathustra.runtime.settings import Secret

NOW_MS = 1_700_000_000_000
ALICE, BOB = Address(b"\xa1" * 20), Address(b"\xb0" * 20)
PROJECT, INDEX, TASK = ProjectId(1), SubmissionIndex(2), TaskId(b"\x11" * 32)
COMMITTED = events.SubmissionCommitted(PROJECT, INDEX, ALICE, bytes(32))
SETTLED = events.SubmissionSettled(
    PROJECT, INDEX, TASK, Outcome.IMPROVED, Micro(500_000), Micro(900_000), Micro(300_000)
)
ALL = Rule("all", "team", NAMES)


@dataclass
class Desk:
    """A notifier with one rule, an outbox file, and a fake channel that accepts or rejects messages."""

    folder: Path
    rule: Rule = ALL
    channel: Channel = Channel("team", Secret("json://team"))  # noqa: RUF009  a constant
    portal_url: str = "http://portal/"
    now_ms: int = NOW_MS
    is_up: bool = True
    answer_ms: int = 0  # the channel's latency per message
    tried: int = 0
    told: list[str] = field(default_factory=list)

    @contextmanager
    def open(self) -> Iterator[tuple[NotificationDispatcher, OutboxSender]]:
        """Start the notifier on the same outbox file, as after a restart."""
        self.runtime = Runtime("notifier", now_ms=lambda: self.now_ms)
        with closing(open_file(self.folder / "outbox.sqlite")) as connection:
            outbox, rules = Outbox(connection), Rules({"team": self.channel}, {self.rule.name: self.rule})
            dispatcher = NotificationDispatcher(
                rules, outbox, Subjects(connection), portal_url=self.portal_url, now_ms=lambda: self.now_ms
            )
            yield dispatcher, OutboxSender({"team": self.send}, outbox, self.runtime)

    async def send(self, messages: Sequence[Message]) -> None:
        self.tried += 1
        self.now_ms += self.answer_ms
        if not self.is_up:
            raise Retry(Reason.WEBHOOK_FAILED, "service refused")
        self.told.append("; ".join(one.text for one in messages))

    def count(self, ending: str) -> float:
        return count(self.runtime.metrics, "messages_total", channel="team", ending=ending)


@pytest.fixture
def desk(tmp_path: Path) -> Desk:
    return Desk(tmp_path)


def hear(
    dispatcher: NotificationDispatcher,
    fact: Fact | TaskStalled,
    *,
    name: str = "",
    is_retracted: bool = False,
    at: int = NOW_MS,
) -> None:
    kind = type(fact).__name__
    dispatcher.hear(Notification(f"{name or kind}/{is_retracted}", kind, is_retracted, {"is": repr(fact)}), fact, at)


async def test_settlement_is_sent_as_readable_text_with_a_link(desk: Desk) -> None:
    with desk.open() as (dispatcher, courier):
        hear(dispatcher, SETTLED)
        await courier.send_due("team")
    [text] = desk.told
    assert text.startswith("Submission 2 of project 1 is settled: IMPROVED. The entry is the new champion.")
    assert text.endswith("\nhttp://portal/projects/1/submissions/2")


async def test_event_redelivered_after_a_restart_is_sent_once(desk: Desk) -> None:
    for _ in range(3):
        with desk.open() as (dispatcher, courier):
            hear(dispatcher, SETTLED)
            hear(dispatcher, SETTLED)
            await courier.send_due("team")
    assert len(desk.told) == 1


@pytest.mark.parametrize("has_crashed", [False, True])
async def test_restored_outbox_sends_its_pending_messages_and_repeats_none(tmp_path: Path, has_crashed: bool) -> None:
    old, new = Desk(tmp_path / "old"), Desk(tmp_path / "new")
    old.folder.mkdir()
    with ExitStack() as running:
        dispatcher, courier = running.enter_context(old.open())
        hear(dispatcher, COMMITTED)
        await courier.send_due("team")
        hear(dispatcher, SETTLED)
        if not has_crashed:
            running.close()
        run_section("Back up a data folder", tmp_path, DATA_DIR=old.folder)
    run_section("Restore a data folder", tmp_path, DATA_DIR=new.folder)
    with new.open() as (dispatcher, courier):
        hear(dispatcher, COMMITTED)
        await courier.send_due("team")
    [before], [after] = old.told, new.told
    assert after.startswith("Submission 2 of project 1 is settled")
    assert before not in after


async def test_task_events_are_sent_to_the_tasks_contributor(desk: Desk) -> None:
    desk.rule = Rule("mine", "team", NAMES, contributors=frozenset({ALICE}))
    opened = EXAMPLES["TaskOpened"]
    place = opened.fact.project_id, opened.fact.submission_index
    stalled = TaskStalled(opened.fact.task_id, Attempt(0), Reason.QUORUM_UNREACHABLE.code)
    for contributor in (BOB, ALICE):
        with desk.open() as (dispatcher, courier):
            hear(dispatcher, events.SubmissionCommitted(*place, contributor, bytes(32)), name=contributor.hex())
            hear(dispatcher, opened.fact)
            hear(dispatcher, stalled, name=f"stalled {contributor.hex()}")
            await courier.send_due("team")
    [text] = desk.told  # messages that are due together are merged
    committed, failed = text.split("; ")
    assert "is committed" in committed
    assert Reason.QUORUM_UNREACHABLE.long in failed
    assert f"Submission {place[1]} of project {place[0]}" in failed


async def test_author_is_prompted_at_once_to_prepay_when_a_task_has_no_verdict(desk: Desk) -> None:
    desk.rule = Rule("mine", "team", TOLD_NAMES, contributors=frozenset({ALICE}), digest_minutes=60)
    with desk.open() as (dispatcher, courier):
        hear(dispatcher, COMMITTED)
        hear(dispatcher, events.SubmissionReopened(PROJECT, INDEX))
        await courier.send_due("team")
    [text] = desk.told
    assert "prepay a further task" in text


async def test_historical_events_are_not_sent(desk: Desk) -> None:
    with desk.open() as (dispatcher, courier):
        hear(dispatcher, SETTLED, at=NOW_MS - PATIENCE_MS - 1)
        await courier.send_due("team")
        assert desk.told == []
        hear(dispatcher, SETTLED, at=NOW_MS - PATIENCE_MS)
        await courier.send_due("team")
    assert len(desk.told) == 1


async def test_message_has_no_link_without_a_portal(desk: Desk) -> None:
    desk.portal_url = ""
    with desk.open() as (dispatcher, courier):
        hear(dispatcher, events.ProjectClosed(PROJECT))
        await courier.send_due("team")
    assert desk.told == ["Project 1 is closed."]


async def test_retraction_is_sent_after_the_pending_message_it_retracts(desk: Desk) -> None:
    with desk.open() as (dispatcher, courier):
        desk.is_up = False
        hear(dispatcher, SETTLED)
        await courier.send_due("team")
        desk.is_up = True
        hear(dispatcher, SETTLED, is_retracted=True)
        await courier.send_due("team")
        assert desk.told == []  # sending the retraction first would leave the retracted event as the last word
        desk.now_ms += HOUR_MS
        await courier.send_due("team")
        await courier.send_due("team")
    first, second = desk.told
    assert second == f"No longer true, because the chain was reorganised: {first}"


async def test_unreachable_channel_is_retried_with_backoff_for_a_day(desk: Desk) -> None:
    desk.is_up = False
    with desk.open() as (dispatcher, courier):
        hear(dispatcher, SETTLED)
        while not desk.count("webhook_failed"):
            await courier.send_due("team")
            tried = desk.tried
            await courier.send_due("team")
            assert desk.tried == tried
            desk.now_ms += HOUR_MS
            assert desk.now_ms - NOW_MS <= PATIENCE_MS + 2 * HOUR_MS
        assert desk.now_ms - NOW_MS == PATIENCE_MS + HOUR_MS
        desk.is_up = True
        await courier.send_due("team")
    assert desk.told == []


async def test_slow_channel_updates_the_liveness_timestamp_for_each_message(desk: Desk) -> None:
    """Otherwise a slow chat service would fail the liveness check and get the whole notifier restarted."""
    desk.answer_ms = 60_000
    desk.channel = Channel("team", Secret("https://example.org/"), Secret("whsec_"))
    with desk.open() as (dispatcher, courier):
        for name in "abc":
            hear(dispatcher, SETTLED, name=name)
        await courier.send_due("team")
        turn_s = count(desk.runtime.metrics, "last_turn_timestamp_seconds", loop="channel-team")
    assert desk.now_ms - 1_000 * turn_s == desk.answer_ms


def test_delivery_job_sends_on_each_poll_and_forgets_messages_after_a_month(desk: Desk) -> None:
    async def play() -> None:
        with desk.open() as (dispatcher, courier):
            [job] = courier.build_jobs().values()
            running = asyncio.ensure_future(job())
            for sent in (1, 2):
                hear(dispatcher, SETTLED, at=desk.now_ms)
                await asyncio.sleep(1.5 * POLL_SECONDS)
                assert len(desk.told) == sent
                desk.now_ms += KEEP_MS + 1
                await asyncio.sleep(1.5 * POLL_SECONDS)
            assert count(desk.runtime.metrics, "last_turn_timestamp_seconds", loop="channel-team") > 0
            desk.runtime.stop.set()
            await running

    simulate(play())


async def test_digest_for_a_webhook_sends_one_message_per_event(desk: Desk) -> None:
    desk.rule = Rule("digest", "team", NAMES, digest_minutes=60)
    desk.channel = Channel("team", Secret("https://example.org/"), Secret("whsec_"))
    with desk.open() as (dispatcher, courier):
        hear(dispatcher, COMMITTED)
        hear(dispatcher, events.BondSlashed(PROJECT, INDEX, Wei(5)))
        desk.now_ms += HOUR_MS
        await courier.send_due("team")
    assert len(desk.told) == 2


async def test_digest_is_sent_as_one_message(desk: Desk) -> None:
    desk.rule = Rule("digest", "team", NAMES, digest_minutes=60)
    with desk.open() as (dispatcher, courier):
        hear(dispatcher, COMMITTED)
        hear(dispatcher, events.BondSlashed(PROJECT, INDEX, Wei(5)))
        await courier.send_due("team")
        assert desk.told == []
        desk.now_ms += HOUR_MS
        await courier.send_due("team")
    [text] = desk.told
    assert "is committed" in text
    assert "5 (smallest unit) of its bond" in text


async def test_failing_digest_drops_only_messages_older_than_a_day(desk: Desk) -> None:
    desk.rule = Rule("digest", "team", NAMES, digest_minutes=60)
    desk.is_up = False
    with desk.open() as (dispatcher, courier):
        hear(dispatcher, COMMITTED)
        desk.now_ms += PATIENCE_MS
        hear(dispatcher, events.BondSlashed(PROJECT, INDEX, Wei(5)), at=desk.now_ms)
        desk.now_ms += HOUR_MS
        await courier.send_due("team")
        desk.is_up = True
        desk.now_ms += HOUR_MS
        await courier.send_due("team")
        assert desk.count("webhook_failed") == 1
    [text] = desk.told
    assert "of its bond" in text
    assert "is committed" not in text


@pytest.mark.parametrize("name", sorted(NAMES))
async def test_every_event_with_a_template_is_rendered_and_sent(desk: Desk, name: str) -> None:
    example = EXAMPLES[name]
    fact = example.fact if isinstance(example, ChainEvent) else example
    with desk.open() as (dispatcher, courier):
        hear(dispatcher, fact)  # type: ignore[arg-type]
        await courier.send_due("team")
    [text] = desk.told
    assert "{" not in text


async def test_full_disk_stops_delivery_instead_of_sending_duplicates(desk: Desk) -> None:
    with desk.open() as (dispatcher, courier):
        hear(dispatcher, SETTLED)
        with limit_files(100):
            for _ in range(2):
                with pytest.raises(Retry, match="store_full"):
                    await courier.send_due("team")
        assert desk.told == []
        await courier.send_due("team")
    assert len(desk.told) == 1


@pytest.mark.parametrize("step", [1, -1], ids=["slow rule first", "slow rule last"])
@pytest.mark.parametrize(
    ("slow", "other", "minutes"),
    [
        ({"quiet_hours": (22 * 60, 7 * 60)}, {}, 0),
        ({"digest_minutes": 60}, {}, 0),
        ({"quiet_hours": (22 * 60, 7 * 60)}, {"digest_minutes": 60}, 47),
        ({"digest_minutes": 24 * 60}, {"quiet_hours": (22 * 60, 23 * 60)}, 47),
    ],
)
def test_earlier_due_time_wins_when_two_rules_share_a_channel(
    tmp_path: Path, step: int, slow: dict[str, Any], other: dict[str, Any], minutes: int
) -> None:
    """The expected delays are relative to NOW_MS, which is 22:13 UTC."""
    both = [Rule("slow", "team", NAMES, **slow), Rule("other", "team", NAMES, **other)][::step]
    rules = Rules({"team": Channel("team", Secret("json://team"))}, {rule.name: rule for rule in both})
    with closing(open_file(tmp_path / "outbox.sqlite")) as connection:
        outbox = Outbox(connection)
        hear(NotificationDispatcher(rules, outbox, Subjects(connection), portal_url="", now_ms=lambda: NOW_MS), SETTLED)
        assert not outbox.list_due("team", NOW_MS + (minutes - 1) * 60_000)
        assert len(outbox.list_due("team", NOW_MS + minutes * 60_000)) == 1
        assert len(outbox.list_due("team", NOW_MS + PATIENCE_MS)) == 1
