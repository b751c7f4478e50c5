"""Tests for which events the notifier sends to the webhook or only logs, and for notification IDs."""

import dataclasses
import io
import json
from dataclasses import dataclass, field, replace
from typing import Any, get_args

import pytest

from services.notifier.handlers import TELLING_MS, TOLD_FACTS, Notifier
from services.notifier.settings import Settings
from services.notifier.wiring import open_webhook
from tests.golden.make_wire import EXAMPLES
from tests.kit.bus.records import deliver
from tests.kit.chain.deployment import DOMAIN
from tests.kit.metrics import count
from tests.kit.signing.operators import make_keys
from tests.kit.waiting import within
from zarathustra.bus.records import Delivery, Header, Record
from zarathustra.core import events, messages
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.events import ChainEvent, Fact, Retracted, chain_record_id
from zarathustra.core.messages import Message, TaskStalled
from zarathustra.core.outcomes import Outcome
from zarathustra.core.reasons import Reason
from zarathustra.core.types import (
    ZERO32,
    Attempt,
    BlockHash,
    BlockNumber,
    Micro,
    OperatorId,
    ProjectId,
    SubmissionIndex,
    TaskId,
    Topic,
)
from zarathustra.runtime.lifecycle import now_ms
from zarathustra.runtime.notifications.webhook import Notification
from zarathustra.runtime.records import build_record
from zarathustra.runtime.settings import load_settings
from zarathustra.signing.signer import EcdsaSigner
from zarathustra.telemetry.log import configure_logging
from zarathustra.telemetry.metrics import Metrics
from zarathustra.wire.codec import encode

SIGNER = EcdsaSigner(make_keys(0).ecdsa, DOMAIN)
TASK = TaskId(b"\x11" * 32)
SETTLED = events.SubmissionSettled(
    ProjectId(1), SubmissionIndex(2), TASK, Outcome.IMPROVED, Micro(-1), Micro(900_000), Micro(2**60)
)
EVENTS = {name: value for name, value in EXAMPLES.items() if isinstance(value, ChainEvent)}


@dataclass
class Receiver:
    """Fake webhook receiver that accepts notifications while `is_up` is set."""

    taken: list[Notification] = field(default_factory=list)
    is_up: bool = True

    async def deliver(self, notification: Notification) -> None:
        if not self.is_up:
            raise Retry(Reason.WEBHOOK_FAILED, "receiver refused", status=500)
        self.taken.append(notification)


@dataclass
class Site:
    receiver: Receiver
    metrics: Metrics
    notifier: Notifier


def open_site(*, has_webhook: bool = True, trusted: OperatorId | None = SIGNER.operator_id) -> Site:
    receiver, metrics = Receiver(), Metrics("notifier")
    deliver = receiver.deliver if has_webhook else None
    trusted_operators = frozenset({trusted} if trusted else ())
    return Site(receiver, metrics, Notifier(deliver, DOMAIN, metrics, trusted_operators=trusted_operators))


def event_of(fact: Fact) -> ChainEvent:
    return ChainEvent(31_337, BlockNumber(7), BlockHash(b"\xb1" * 32), ZERO32, 3, ProjectId(1), fact)


def event_delivery(value: ChainEvent | Retracted) -> Delivery:
    headers: dict[str, bytes] = {
        Header.TYPE: type(value).__name__.encode(),
        Header.ID: str(chain_record_id(value)).encode(),
    }
    return deliver(Record(Topic.CHAIN_EVENTS, b"\x01", encode(value), headers))


def certificate_delivery(message: Message) -> Delivery:
    return deliver(build_record(Topic.CERTIFICATES, message, signer=SIGNER, time_ms=1))


async def tell(site: Site, value: ChainEvent | Retracted | Message) -> None:
    """Deliver an event or message to the notifier's handler, and assert that it produces no records."""
    if isinstance(value, ChainEvent | Retracted):
        assert await within(site.notifier.on_chain_event(event_delivery(value))) == ()
    else:
        assert await within(site.notifier.on_certificate(certificate_delivery(value))) == ()


@pytest.mark.parametrize("name", sorted(EVENTS))
async def test_every_chain_event_is_logged_and_actionable_ones_are_sent(name: str) -> None:
    site, event = open_site(), EVENTS[name]
    await tell(site, event)
    is_told = type(event.fact) in TOLD_FACTS
    assert [one.type for one in site.receiver.taken] == ([name] if is_told else [])
    assert count(site.metrics, "notifications_total", channel="log", type=name) == 1
    assert count(site.metrics, "notifications_total", channel="webhook", type=name) == is_told


@pytest.mark.parametrize("name", sorted(kind.__name__ for kind in get_args(messages.Message)), ids=str)
async def test_every_operator_message_is_logged_and_actionable_ones_are_sent(name: str) -> None:
    site = open_site()
    await tell(site, EXAMPLES[name])
    assert [one.type for one in site.receiver.taken] == ([name] if name == "TaskStalled" else [])
    assert count(site.metrics, "notifications_total", channel="log", type=name) == 1


async def test_message_from_an_untrusted_operator_is_logged_but_not_sent() -> None:
    site = open_site(trusted=None)
    await tell(site, TaskStalled(TASK, Attempt(0), Reason.QUORUM_UNREACHABLE.code))
    assert site.receiver.taken == []
    assert count(site.metrics, "notifications_total", channel="log", type="TaskStalled") == 1


async def test_notifier_without_a_webhook_only_logs() -> None:
    site = open_site(has_webhook=False)
    await tell(site, event_of(SETTLED))
    assert count(site.metrics, "notifications_total", channel="log", type="SubmissionSettled") == 1


async def test_event_is_sent_as_readable_json() -> None:
    site = open_site()
    await tell(site, event_of(SETTLED))
    (notification,) = site.receiver.taken
    assert notification.data == {
        "project_id": 1,
        "index": 2,
        "task_id": "0x" + TASK.hex(),
        "outcome": "IMPROVED",
        "champion_score": -1,
        "challenger_score": 900_000,
        "gain_lower_bound": str(2**60),  # a number would lose digits in JavaScript
    }
    json.dumps(dataclasses.asdict(notification))


async def test_retraction_is_flagged_and_has_its_own_id() -> None:
    site, event = open_site(), event_of(SETTLED)
    await tell(site, event)
    await tell(site, Retracted(event))
    told, retracted = site.receiver.taken
    assert (told.is_retracted, retracted.is_retracted) == (False, True)
    assert (told.type, told.data) == (retracted.type, retracted.data)
    assert told.id != retracted.id


async def test_redelivered_record_keeps_its_notification_id() -> None:
    site = open_site()
    for _ in range(2):
        await tell(site, event_of(SETTLED))
    first, second = site.receiver.taken
    assert first == second
    assert first.id == str(chain_record_id(event_of(SETTLED)))


@pytest.mark.parametrize("header", [b"", b"\xff\xfe", b"a\r\nwebhook-id: b", b"x" * 10_000])
async def test_copy_with_a_forged_id_header_is_deduplicated_by_content(header: bytes) -> None:
    """Headers are not signed, so an attacker could reuse an ID header to suppress a real notification."""
    site = open_site()
    stalled = TaskStalled(TASK, Attempt(0), Reason.QUORUM_UNREACHABLE.code)
    honest = certificate_delivery(stalled)
    forged = replace(honest, record=replace(honest.record, headers={**honest.record.headers, Header.ID: header}))
    for delivery in (forged, honest, forged):
        await within(site.notifier.on_certificate(delivery))
    assert [one.id for one in site.receiver.taken] == [honest.record.headers[Header.ID].decode()]


async def test_notification_is_retried_when_the_receiver_is_down() -> None:
    site = open_site()
    site.receiver.is_up = False
    with pytest.raises(Retry, match=r"^webhook_failed:"):
        await tell(site, event_of(SETTLED))
    assert count(site.metrics, "notifications_total", channel="webhook", type="SubmissionSettled") == 0
    site.receiver.is_up = True
    await tell(site, event_of(SETTLED))
    assert len(site.receiver.taken) == 1


@pytest.mark.parametrize(
    ("header", "time_ms"), [(b"5", 5), (b"9" * 15, 10**15 - 1), (b"9" * 16, 0), (b"-5", 0), (b"soon", 0), (b"", 0)]
)
async def test_invalid_time_header_is_read_as_zero(header: bytes, time_ms: int) -> None:
    heard: list[tuple[str, int]] = []

    async def hear(notification: Notification, _fact: object, time: int) -> None:
        heard.append((notification.type, time))

    notifier = Notifier(None, DOMAIN, Metrics("notifier"), trusted_operators=frozenset(), hear=hear)
    honest = event_delivery(event_of(SETTLED))
    headers = {**honest.record.headers, Header.TIME: header}
    await notifier.on_chain_event(replace(honest, record=replace(honest.record, headers=headers)))
    # Not from a trusted operator.
    await notifier.on_certificate(certificate_delivery(TaskStalled(TASK, Attempt(0), "x")))
    assert heard == [("SubmissionSettled", time_ms)]


async def test_log_line_omits_the_nested_fields_of_an_event() -> None:
    log = io.StringIO()
    configure_logging("notifier", stream=log)
    for name in ("ProjectCreated", "CertificateIssued"):
        await tell(open_site(), EXAMPLES[name])
    created, issued = map(json.loads, log.getvalue().splitlines())
    assert created["project_id"] == 1
    assert created.keys().isdisjoint({"params"})
    assert issued.keys().isdisjoint({"proposal", "signature"})


async def test_certificate_with_an_invalid_envelope_is_rejected() -> None:
    site = open_site()
    delivery = certificate_delivery(TaskStalled(TASK, Attempt(0), "x"))
    tampered = replace(delivery, record=replace(delivery.record, value=delivery.record.value + b"\x00"))
    with pytest.raises(Invalid, match=r"^bad_envelope:"):
        await within(site.notifier.on_certificate(tampered))
    assert site.receiver.taken == []


async def test_operator_message_is_rejected_by_the_chain_event_handler() -> None:
    site = open_site()
    with pytest.raises(Invalid, match=r"^unknown_type:"):
        await within(site.notifier.on_chain_event(certificate_delivery(TaskStalled(TASK, Attempt(0), "x"))))


# ---- settings

GOOD_SECRET = "whsec_" + "QUFB" * 8
ENVIRON = {"KAFKA_BOOTSTRAP_SERVERS": "127.0.0.1:9092", "DEPLOYMENT_FILE": "/deployment.json"}


def settings_with(**extra: str) -> Settings:
    return load_settings(Settings, {**ENVIRON, **extra})


async def test_webhook_is_disabled_without_a_url() -> None:
    async with open_webhook(settings_with()) as deliver_to:
        assert deliver_to is None


async def test_webhook_with_a_url_and_secret_delivers_to_that_url() -> None:
    settings = settings_with(WEBHOOK_URL="https://example.org/hook", WEBHOOK_SECRET=GOOD_SECRET)
    assert await open_it(settings) is not None


@pytest.mark.parametrize(
    "extra",
    [
        {},
        {"WEBHOOK_SECRET": "hunter2"},
        {"WEBHOOK_SECRET": "QUFB" * 8},
        {"WEBHOOK_SECRET": "whsec_QUFB"},
        {"WEBHOOK_SECRET": "whsec_" + "!" * 40},
        {"WEBHOOK_SECRET": "whsec_" + "ü" * 40},
        {"WEBHOOK_SECRET": GOOD_SECRET + "!"},
    ],
    ids=["none", "no prefix", "only base64", "too short", "no base64", "no ascii", "more than base64"],
)
async def test_missing_or_invalid_webhook_secret_is_rejected_without_leaking_it(extra: dict[str, str]) -> None:
    with pytest.raises(Invalid) as caught:
        await open_it(settings_with(WEBHOOK_URL="http://127.0.0.1:1/", **extra))
    assert caught.value.reason is Reason.BAD_SETTING
    assert extra.get("WEBHOOK_SECRET", "?") not in str(caught.value)


@pytest.mark.parametrize("url", ["not a url", "ftp://example.org/x", "http://", "http://[", "//example.org"])
async def test_malformed_webhook_url_is_rejected(url: str) -> None:
    """A bad URL must fail at startup. Otherwise it would look like a receiver that never responds."""
    with pytest.raises(Invalid, match=r"^bad_setting:"):
        await open_it(settings_with(WEBHOOK_URL=url, WEBHOOK_SECRET=GOOD_SECRET))


async def open_it(settings: Settings) -> Any:
    async with open_webhook(settings) as deliver_to:
        return deliver_to


@pytest.mark.parametrize(("age_ms", "told"), [(TELLING_MS - 60_000, 1), (TELLING_MS + 60_000, 0)])
async def test_old_record_is_not_sent_to_the_webhook(age_ms: int, told: int) -> None:
    """A consumer group that was down for a week rereads the topic, and receivers do not remember every ID."""
    site, delivery = open_site(), event_delivery(event_of(SETTLED))
    headers = {**delivery.record.headers, Header.TIME: str(now_ms() - age_ms).encode()}
    await site.notifier.on_chain_event(replace(delivery, record=replace(delivery.record, headers=headers)))
    assert len(site.receiver.taken) == told
