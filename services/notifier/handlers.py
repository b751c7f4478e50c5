"""The notifier's Kafka handlers, which log every event, send important ones to the webhook and apply the rules."""

from collections.abc import Awaitable, Callable, Sequence
from typing import Any, Final
from uuid import UUID

from zarathustra.bus.records import Delivery, Header, Record
from zarathustra.core import events, messages
from zarathustra.core.bounded_dict import BoundedDict
from zarathustra.core.digests import Domain
from zarathustra.core.events import chain_record_id
from zarathustra.core.messages import message_record_id
from zarathustra.core.types import OperatorId
from zarathustra.runtime.lifecycle import now_ms
from zarathustra.runtime.notifications.webhook import Notification
from zarathustra.runtime.rate_limits.dead_letters import DeadLetterQuota
from zarathustra.runtime.records import read_chain_event, read_message
from zarathustra.telemetry.log import get_logger
from zarathustra.telemetry.metrics import Metrics
from zarathustra.wire.json_view import to_json_value

# Events that move money or need a person to act. The others are only logged.
TOLD_FACTS = frozenset(
    {
        events.Paused,
        events.Unpaused,
        events.OperatorSlashed,
        events.OperatorJailed,
        events.OperatorEjected,
        events.PerformerGuilty,
        events.ConflictProven,
        events.TaskRejected,
        events.TaskExpired,
        events.TaskDisputed,
        events.DisputeResolved,
        events.ProjectOpened,
        events.ProjectSuspended,
        events.ProjectCancelled,
        events.SubmissionReopened,
        events.SubmissionReturned,
        events.SubmissionSettled,
        events.ModelImproved,
        events.KeyAwaited,
        events.KeyPublished,
        events.WinUndone,
        events.ChampionRestored,
        events.RewardWithheld,
        events.RewardPaid,
        events.RewardReturned,
        events.BondSlashed,
        events.CheckEnded,
        events.HoldoutReleased,
        events.PeriodProlonged,
        events.DeadlineExtended,
        events.CompetitionEnded,
        events.ClaimMoved,
        events.ClaimRequeued,
        events.ClaimEnded,
        events.ClaimRefunded,
        messages.TaskStalled,
    }
)

MAX_TIME_DIGITS = 15
MAX_REMEMBERED: Final = 10_000  # deduplication, as anyone can replay an operator's records to flood receivers
# Older events are not sent to the webhook. By default Kafka forgets a group's offsets after this long offline and then
# redelivers everything, while a receiver cannot remember every id forever.
TELLING_MS: Final = 7 * 86_400_000
FIRST_MS: Final = 1_735_689_600_000  # 2025: no network is older, so an earlier timestamp is meaningless

Deliver = Callable[[Notification], Awaitable[None]]
Hear = Callable[[Notification, events.Fact | messages.Message, int], Awaitable[None]]
"""Receives an event and its time, in milliseconds since the epoch."""


class Notifier:
    """Reports each event at least once to the webhook, the rules and the log. Repeats have the same id."""

    def __init__(
        self,
        deliver: Deliver | None,
        domain: Domain,
        metrics: Metrics,
        *,
        trusted_operators: frozenset[OperatorId],
        hear: Hear | None = None,
        now_ms: Callable[[], int] = now_ms,
    ) -> None:
        """Create a notifier.

        `deliver` sends to the webhook, and `hear` applies the notification rules. Each is None if it is not configured.
        Anyone who can write to Kafka can sign a message, so only messages from `trusted_operators` reach these
        callbacks.
        """
        self._deliver = deliver
        self._hear = hear
        self._trusted = trusted_operators
        self._domain = domain
        self._now_ms = now_ms
        self._untrusted_quota = DeadLetterQuota()
        self._told_messages = BoundedDict[str, None](MAX_REMEMBERED)
        self._log = get_logger(component="notifier")
        self._told = metrics.counter("notifications", "Events reported", ["channel", "type"])

    async def on_chain_event(self, delivery: Delivery) -> Sequence[Record]:
        """Handle a record of `chain-events.v1`."""
        value = read_chain_event(delivery)
        event = value.event if isinstance(value, events.Retracted) else value
        is_retracted = isinstance(value, events.Retracted)
        notification = _build_notification(chain_record_id(value), event.fact, is_retracted=is_retracted)
        await self._report(notification, event.fact, read_time(delivery), is_trusted=True)
        return ()

    async def on_certificate(self, delivery: Delivery) -> Sequence[Record]:
        """Report an aggregator's message from the Kafka topic `certificates.v1`.

        Messages from untrusted operators are rate-limited and only logged.
        """
        claimed = delivery.record.headers.get(Header.OPERATOR, b"")
        if claimed not in self._trusted and not self._untrusted_quota.admit(delivery.record, self._now_ms()):
            return ()
        sender, message = read_message(delivery, self._domain)
        notification = _build_notification(message_record_id(message, delivery.record.value), message)
        if notification.id not in self._told_messages:
            await self._report(notification, message, read_time(delivery), is_trusted=sender in self._trusted)
            self._told_messages[notification.id] = None
        return ()

    async def _report(
        self, notification: Notification, fact: events.Fact | messages.Message, time_ms: int, *, is_trusted: bool
    ) -> None:
        if self._hear is not None and is_trusted:
            await self._hear(notification, fact, time_ms)
        if self._deliver is not None and is_trusted and type(fact) in TOLD_FACTS and not self._is_old(time_ms):
            await self._deliver(notification)
            self._told.labels(channel="webhook", type=notification.type).inc()
        described = {"type": notification.type, "is_retracted": notification.is_retracted}
        self._log.info("Fact told", **described, **_flatten(notification.data))
        self._told.labels(channel="log", type=notification.type).inc()

    def _is_old(self, time_ms: int) -> bool:
        return FIRST_MS <= time_ms < self._now_ms() - TELLING_MS


def _build_notification(
    record_id: UUID, fact: events.Fact | messages.Message, *, is_retracted: bool = False
) -> Notification:
    return Notification(str(record_id), type(fact).__name__, is_retracted, to_json_value(fact))


def read_time(delivery: Delivery) -> int:
    """Return the time in a record's unsigned `time` header, or 0 if it is missing or malformed."""
    text = delivery.record.headers.get(Header.TIME, b"")
    return int(text) if text.isdigit() and len(text) <= MAX_TIME_DIGITS else 0


def _flatten(data: dict[str, Any]) -> dict[str, Any]:
    """Return the fields for a log line, without nested values and signatures."""
    return {name: value for name, value in data.items() if not isinstance(value, dict) and name != "signature"}
