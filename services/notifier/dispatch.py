"""Turns events into messages according to the notification rules, and delivers them to their channels."""

import json
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Final
from uuid import uuid5

from services.notifier.graded_classes import GradedClasses
from services.notifier.message_texts import WORDS, build_link, describe
from services.notifier.outbox import HOUR_MS, PATIENCE_MS, Message, Outbox
from services.notifier.project_metrics import ProjectMetrics
from services.notifier.reminders import Planned, ReleaseDue, Reminder, plan_reminders
from services.notifier.rules import Rules, Subject
from services.notifier.subjects import BASELINE, Subjects
from services.notifier.tokens import FetchToken, Tokens
from zarathustra.core import events
from zarathustra.core.errors import Retry
from zarathustra.core.events import RECORD_NAMESPACE, CheckEnded, Fact, HoldoutReleased, SubmissionReopened
from zarathustra.core.messages import Message as BusMessage
from zarathustra.core.types import ProjectId
from zarathustra.runtime.lifecycle import Job, Runtime
from zarathustra.runtime.notifications.announcements import describe_announcement
from zarathustra.runtime.notifications.webhook import Notification
from zarathustra.runtime.stopping import pause
from zarathustra.store.port import ArtefactReader
from zarathustra.wire.json_view import to_json_value

POLL_SECONDS: Final = 2.0
SECOND_MS: Final = 1_000
# Reminders pause this long after startup and after each old event, as the next records may show that the person has
# acted.
CATCH_UP_MS: Final = 30_000
# The market treats the check of a test set as a submission. `CheckStarted` and `CheckEnded` report it instead.
STEPS_OF_CHECK: Final = (events.SubmissionCommitted, events.SubmissionRevealed, events.SubmissionSettled)

Send = Callable[[Sequence[Message]], Awaitable[None]]
"""Sends a group of messages on one channel. Raises Retry(WEBHOOK_FAILED) if delivery fails."""


class NotificationDispatcher:
    """Queues a message in the outbox for each event or reminder, on every channel whose rules match it."""

    def __init__(
        self,
        rules: Rules,
        outbox: Outbox,
        subjects: Subjects,
        *,
        portal_url: str,
        now_ms: Callable[[], int],
        fetch_token: FetchToken | None = None,
        artefacts: ArtefactReader | None = None,
    ) -> None:
        self._tokens = Tokens(fetch_token, now_ms)
        self._graded = GradedClasses(subjects.competitions, artefacts, now_ms)
        self._metrics = ProjectMetrics(artefacts, now_ms)
        self._rules = rules
        self._outbox = outbox
        self._subjects = subjects
        self._competitions = subjects.competitions
        self._portal_url = portal_url
        self._now_ms = now_ms
        self._remind_from_ms = now_ms() + CATCH_UP_MS

    async def on_event(self, notification: Notification, fact: Fact | BusMessage, time_ms: int) -> None:
        """Read the token symbol, class's rule and metric that an event's messages need, and then queue those."""
        await self._learn_token(getattr(fact, "project_id", None))
        if isinstance(fact, CheckEnded | events.CompetitionEnded):
            await self._graded.learn(fact.project_id)
        if (
            isinstance(fact, events.SubmissionSettled | events.ModelImproved)
            and self._now_ms() - time_ms <= PATIENCE_MS
        ):
            await self._metrics.learn(self._subjects.find_evaluator(fact.project_id))
        self.hear(notification, fact, time_ms)

    async def on_tick(self) -> None:
        """Read the token symbols and rules that due reminders need, and then queue those. Raises Retry(STORE_FULL)."""
        for project_id in self._competitions.list_due(self._now_ms()):
            await self._learn_token(project_id)
            await self._graded.learn(project_id)
        self.remind()

    async def _learn_token(self, project_id: ProjectId | None) -> None:
        if address := self._subjects.find_token(project_id):
            await self._tokens.learn(address)

    def hear(self, notification: Notification, fact: Fact | BusMessage, time_ms: int) -> None:
        """Queue the messages for an event that happened at `time_ms`. Idempotent.

        Events older than a day are not announced, because a new notifier reads the network's whole history.
        """
        self._subjects.learn(fact)
        self._competitions.record(fact, time_ms // SECOND_MS, is_retracted=notification.is_retracted)
        now_ms = self._now_ms()
        if isinstance(fact, Fact) and now_ms - time_ms > HOUR_MS:
            self._remind_from_ms = now_ms + CATCH_UP_MS
        if type(fact) not in WORDS or now_ms - time_ms > PATIENCE_MS:
            return
        subject = self._subjects.find(fact)
        subject = replace(subject, is_graded_by_host=self._graded.has(subject.project_id))
        if subject.is_check and isinstance(fact, STEPS_OF_CHECK):
            return
        for channel, wanted_ms in self._rules.compute_due_times(notification.type, subject, now_ms).items():
            due_ms = wanted_ms
            if isinstance(fact, HoldoutReleased):
                due_ms = _limit_delay(wanted_ms, now_ms, fact.claims_until)
            elif isinstance(fact, CheckEnded) and fact.release_until:
                due_ms = _limit_delay(wanted_ms, now_ms, fact.release_until)
            elif isinstance(fact, SubmissionReopened) and not subject.has_check:
                due_ms = now_ms  # the author has only as long as one task lasts, often minutes
            self._outbox.add(channel, self._build_message(channel, notification, fact, subject), due_ms=due_ms)

    def remind(self) -> None:
        """Put the reminders that are due into the outbox. Idempotent. Raises Retry(STORE_FULL)."""
        now_ms = self._now_ms()
        if now_ms < self._remind_from_ms:
            return
        for project_id in self._competitions.list_due(now_ms):
            owner = self._subjects.find_contributor(project_id, BASELINE)
            plan = plan_reminders(project_id, self._competitions.list_events(project_id), owner)
            if self._graded.has(project_id):
                plan = [planned for planned in plan if not isinstance(planned.reminder, ReleaseDue)]
            later = [due_ms for planned in plan for due_ms in self._add_reminder(planned, now_ms)]
            self._competitions.set_wakeup(project_id, min(later, default=None))

    def _add_reminder(self, planned: Planned, now_ms: int) -> list[int]:
        """Queue a reminder on every channel where it is due now, and return the later due times of other channels.

        A reminder is not queued in advance, because it would then be sent even if its recipient has acted in the
        meantime.
        """
        reminder, start_ms = planned.reminder, planned.start_s * SECOND_MS
        if now_ms >= planned.end_s * SECOND_MS:
            return []
        name, data = type(reminder).__name__, to_json_value(reminder)
        key = uuid5(RECORD_NAMESPACE, json.dumps([name, data, planned.start_s], sort_keys=True))
        notification = Notification(str(key), name, is_retracted=False, data=data)
        subject = Subject(reminder.project_id, people=planned.people, is_competition=True)
        later = []
        for channel, wanted_ms in self._rules.compute_due_times(name, subject, start_ms).items():
            due_ms = _limit_delay(wanted_ms, start_ms, planned.end_s)
            if due_ms > now_ms:
                later.append(due_ms)
            else:
                self._outbox.add(channel, self._build_message(channel, notification, reminder, subject), due_ms=now_ms)
        return later

    def _build_message(
        self, channel: str, notification: Notification, fact: Fact | BusMessage | Reminder, subject: Subject
    ) -> Message:
        address = self._subjects.find_token(subject.project_id)
        token = None if address is None else self._tokens.get(address)
        measure = self._metrics.get(self._subjects.find_evaluator(subject.project_id))
        text = describe(fact, subject, token, is_retracted=notification.is_retracted, measure=measure)
        if subject.project_id and "announcement" in notification.data and not notification.is_retracted:
            text = describe_announcement(subject.project_id, notification.data["announcement"])
        if self._portal_url:
            text = f"{text}\n{build_link(self._portal_url, subject)}"
        # People get all due events in one message. Otherwise an attacker's cheap events could delay others for hours.
        return Message(notification, text, is_gathered=not self._rules.channels[channel].is_webhook)


async def run_reminder_loop(dispatcher: NotificationDispatcher, runtime: Runtime) -> None:
    """Check periodically for due reminders until the service stops."""
    while not runtime.stop.is_set():
        runtime.note_turn("reminders")
        with suppress(Retry):  # the disk is full, as `/readyz` says
            await dispatcher.on_tick()
        await pause(runtime.stop, POLL_SECONDS)


def _limit_delay(due_ms: int, start_ms: int, end_s: int) -> int:
    """Return when to send a reminder, so that its recipient keeps at least half of the time to act.

    Quiet hours or a digest interval could otherwise delay the reminder until after its deadline.
    """
    return min(due_ms, max(start_ms, (start_ms + end_s * SECOND_MS) // 2))


class OutboxSender:
    """Delivers the messages in the outbox, retrying each for up to a day. Channels do not block each other."""

    def __init__(self, channels: Mapping[str, Send], outbox: Outbox, runtime: Runtime) -> None:
        self._channels = channels
        self._outbox = outbox
        self._runtime = runtime
        self._ended = runtime.metrics.counter(
            "messages", "Messages sent by notification rules, by result", ["channel", "ending"]
        )

    def build_jobs(self) -> dict[str, Job]:
        """Build one delivery job per channel."""
        return {f"channel-{channel}": partial(self._run, channel) for channel in self._channels}

    async def _run(self, channel: str) -> None:
        while not self._runtime.stop.is_set():
            self._runtime.note_turn(f"channel-{channel}")
            with suppress(Retry):  # the disk is full, as `/readyz` says
                await self.send_due(channel)
            await pause(self._runtime.stop, POLL_SECONDS)

    async def send_due(self, channel: str) -> None:
        """Send a channel's due messages. Raises Retry(STORE_FULL) and stops sending if the outbox's disk is full."""
        self._outbox.delete_expired(self._runtime.now_ms())
        for messages in _group_messages(self._outbox.list_due(channel, self._runtime.now_ms())):
            self._runtime.note_turn(f"channel-{channel}")  # each send can take a minute to time out
            # Reschedule before sending. With a full disk, the message would otherwise be sent over and over.
            self._outbox.put_back(messages, self._runtime.now_ms())
            try:
                await self._channels[channel](messages)
            except Retry as error:
                self._give_up_old(channel, messages, error)
            else:
                self._outbox.end(messages)
                self._ended.labels(channel=channel, ending="told").inc(len(messages))

    def _give_up_old(self, channel: str, messages: Sequence[Message], error: Retry) -> None:
        """After a failed delivery, drop the messages that are more than a day old. Newer messages are retried."""
        now_ms = self._runtime.now_ms()
        old = [one for one in messages if now_ms - one.since_ms >= PATIENCE_MS]
        if old:
            self._outbox.end(old)
            self._ended.labels(channel=channel, ending=error.reason.code).inc(len(old))
            self._runtime.log.warning("Message given up", channel=channel, count=len(old), error=str(error))


def _group_messages(messages: Sequence[Message]) -> list[list[Message]]:
    """Split messages into groups that are each sent as one notification.

    All messages that may be combined share one group. Every other message is sent alone.
    """
    gathered = [one for one in messages if one.is_gathered]
    return [*([gathered] if gathered else []), *([one] for one in messages if not one.is_gathered)]
