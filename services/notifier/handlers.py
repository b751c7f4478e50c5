"""The notifier's handlers: log every fact, send those that people act on to the webhook, and pass all to the rules."""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from typing import Any, Final
from uuid import UUID

from zarathustra.bus.records import Delivery, Header, Record
from zarathustra.core.bounded_dict import BoundedDict
from zarathustra.core.digests import Domain
from zarathustra.core.facts import events, messages
from zarathustra.core.facts.events import chain_record_id
from zarathustra.core.facts.messages import message_record_id
from zarathustra.core.types import OperatorId
from zarathustra.runtime.lifecycle import now_ms
from zarathustra.runtime.rate_limits.dead_letters import DeadLetterQuota
from zarathustra.runtime.records import read_chain_event, read_message
from zarathustra.telemetry.log import get_logger
from zarathustra.telemetry.metrics import Metrics
from zarathustra.wire.json_view import to_json_value

# Facts that move money or need a person to act; the others are only logged.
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
        events.SubmissionSettled,
        events.ModelImproved,
        events.ChampionRestored,
        events.RewardWithheld,
        events.RewardPaid,
        events.RewardReturned,
        events.BondSlashed,
        events.HoldoutReleased,
        events.ClaimRequeued,
        events.ClaimEnded,
        events.ClaimRefunded,
        messages.TaskStalled,
    }
)

MAX_TIME_DIGITS = 15
MAX_REMEMBERED: Final = 10_000  # anyone can send an operator's records again, and receivers may take only so many
# Kafka forgets how far a group has read after it was away for as long, by default. Then everything comes again, and a
# receiver cannot remember every id for ever.
TELLING_MS: Final = 7 * 86_400_000
FIRST_MS: Final = 1_735_689_600_000  # 2025: no network is older, so an earlier time says nothing


@dataclass(frozen=True)
class Notification:
    """One fact as a receiver gets it. The receiver drops an `id` that it has seen.

    The id is computed from the content. The record's header `id` is not signed: a stranger could copy another record's
    id into its own record, and receivers would drop the other one.
    """

    id: str
    type: str
    is_retracted: bool
    data: dict[str, Any]


Deliver = Callable[[Notification], Awaitable[None]]
Hear = Callable[[Notification, events.Fact | messages.Message, int], None]
"""Take a fact and its time, in milliseconds since the epoch."""


class Notifier:
    """Reports each fact at least once. A repeated notification has the same id."""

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
        """`deliver` is None where no webhook is configured, and `hear` where there are no rules.

        Anyone that can write to the bus can sign a message, so only those of `trusted_operators` reach either.
        """
        self._deliver = deliver
        self._hear = hear
        self._trusted = trusted_operators
        self._domain = domain
        self._now_ms = now_ms
        self._strangers = DeadLetterQuota()
        self._told_messages = BoundedDict[str, None](MAX_REMEMBERED)
        self._log = get_logger(component="notifier")
        self._told = metrics.counter("notifications", "Facts reported", ["channel", "type"])

    async def on_chain_event(self, delivery: Delivery) -> Sequence[Record]:
        """Handle a record of `chain-events.v1`."""
        value = read_chain_event(delivery)
        event = value.event if isinstance(value, events.Retracted) else value
        is_retracted = isinstance(value, events.Retracted)
        notification = _build_notification(chain_record_id(value), event.fact, is_retracted=is_retracted)
        await self._tell(notification, event.fact, _read_time(delivery), is_trusted=True)
        return ()

    async def on_certificate(self, delivery: Delivery) -> Sequence[Record]:
        """Handle a record of `certificates.v1`. Of a stranger only a few a minute are read, for the log."""
        claimed = delivery.record.headers.get(Header.OPERATOR, b"")
        if claimed not in self._trusted and not self._strangers.admit(delivery.record, self._now_ms()):
            return ()
        sender, message = read_message(delivery, self._domain)
        notification = _build_notification(message_record_id(message, delivery.record.value), message)
        if notification.id not in self._told_messages:
            await self._tell(notification, message, _read_time(delivery), is_trusted=sender in self._trusted)
            self._told_messages[notification.id] = None
        return ()

    async def _tell(
        self, notification: Notification, fact: events.Fact | messages.Message, time_ms: int, *, is_trusted: bool
    ) -> None:
        if self._hear is not None and is_trusted:
            self._hear(notification, fact, time_ms)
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


def _read_time(delivery: Delivery) -> int:
    """Return the time that a record names. No signature covers it: what is no time stands for long ago."""
    text = delivery.record.headers.get(Header.TIME, b"")
    return int(text) if text.isdigit() and len(text) <= MAX_TIME_DIGITS else 0


def _flatten(data: dict[str, Any]) -> dict[str, Any]:
    """Return the fields for a log line, without nested values and signatures."""
    return {name: value for name, value in data.items() if not isinstance(value, dict) and name != "signature"}
