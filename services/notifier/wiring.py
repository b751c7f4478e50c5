"""Builds and starts the notifier service: its Kafka consumer, webhook, rules and outbox."""

import time
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager, closing, nullcontext
from functools import partial
from uuid import uuid4

from services.notifier.announcements import Announcements
from services.notifier.apprise_channel import AppriseChannel
from services.notifier.dispatch import NotificationDispatcher, OutboxSender, Send, run_reminder_loop
from services.notifier.handlers import TOLD_FACTS, Deliver, Hear, Notifier
from services.notifier.history import IterHistory, restore_history
from services.notifier.message_texts import NAMES, REMINDER_NAMES
from services.notifier.outbox import File, Message, Outbox, open_file
from services.notifier.rules import Channel, load_rules
from services.notifier.settings import Settings
from services.notifier.subjects import Subjects
from services.notifier.tokens import FetchToken
from zarathustra.bus.kafka.reading import iter_topic
from zarathustra.chain.deployments.deployment import load_deployment
from zarathustra.chain.nodes.rpc import HttpRpc
from zarathustra.chain.port import Deployment
from zarathustra.chain.token_reader import TokenReader
from zarathustra.core.digests import Domain
from zarathustra.core.errors import Invalid
from zarathustra.core.events import MetadataChanged
from zarathustra.core.reasons import Reason
from zarathustra.core.types import OperatorId, Topic
from zarathustra.runtime.consumer_loop.bounds import ConsumerLoopSettings
from zarathustra.runtime.consumer_loop.routes import Route, Routes, lane_by_key
from zarathustra.runtime.consumer_loop.service import Bus, build_consumer_loop, open_kafka
from zarathustra.runtime.denylist import open_denylist
from zarathustra.runtime.lifecycle import Job, Runtime, serve
from zarathustra.runtime.notifications.webhook import Notification, Webhook, build_webhook_client
from zarathustra.runtime.probes import Probe, probe_bus, run_probe_loop
from zarathustra.runtime.settings import Secret
from zarathustra.store.endpoints import list_endpoints
from zarathustra.store.fetch import Fetcher
from zarathustra.system.http_client import AddressGuard, HttpClient

TOPICS = (Topic.CHAIN_EVENTS, Topic.CERTIFICATES)
KNOWN_NAMES = NAMES | REMINDER_NAMES
TOLD_NAMES = frozenset(kind.__name__ for kind in (*TOLD_FACTS, MetadataChanged)) | REMINDER_NAMES


async def start(settings: Settings, runtime: Runtime) -> None:
    """Run the notifier until it is stopped."""
    deployment = load_deployment(settings.deployment_file)
    domain = Domain(deployment.chain_id, deployment.attestation_center)
    iter_history = partial(iter_topic, settings.bus_access, Topic.CHAIN_EVENTS)
    async with (
        open_webhook(settings) as deliver,
        open_erc20_lookup(settings, deployment.chain_id) as fetch_token,
        open_rules(settings, runtime, deployment, fetch_token, iter_history) as (hear, couriers),
        open_kafka(settings, runtime, group=settings.group, topics=TOPICS) as bus,
    ):
        jobs = {**build_jobs(settings, runtime, bus, deliver, domain, hear), **couriers}
        await serve(runtime, settings.http_listen, jobs)


def build_jobs(
    settings: Settings, runtime: Runtime, bus: Bus, deliver: Deliver | None, domain: Domain, hear: Hear | None = None
) -> dict[str, Job]:
    """Build the notifier's consumer loop and health check jobs on open clients."""
    trusted = frozenset(OperatorId(address) for address in settings.trusted_operators)
    notifier = Notifier(deliver, domain, runtime.metrics, trusted_operators=trusted, hear=hear, now_ms=runtime.now_ms)
    handlers: Routes = {
        Topic.CHAIN_EVENTS: Route(notifier.on_chain_event),
        Topic.CERTIFICATES: Route(notifier.on_certificate, lane_by_key, has_foreign_writers=True),
    }
    bounds = ConsumerLoopSettings(bus.group, first_delay_ms=settings.retry_delay_ms)
    run_loop = build_consumer_loop(bus, handlers, runtime, bounds)
    return {
        "map-loop": lambda: run_loop(runtime.stop),
        "probes": lambda: run_probe_loop({"bus": probe_bus(bus.consumer)}, runtime),
    }


@asynccontextmanager
async def open_webhook(settings: Settings) -> AsyncIterator[Deliver | None]:
    """Yield the send function of the configured webhook, or None without one. Raises Invalid(BAD_SETTING)."""
    if settings.webhook_url is None or settings.webhook_secret is None:
        yield None
        return
    async with open_session(settings) as session:
        yield build_webhook(session, settings.webhook_url, settings.webhook_secret).send


@asynccontextmanager
async def open_erc20_lookup(settings: Settings, chain_id: int) -> AsyncIterator[FetchToken | None]:
    """Yield the function that reads a token's symbol, or None without RPC nodes. They need not be up at the start."""
    if settings.eth_rpc_urls is None or settings.rules_file is None:
        yield None
        return
    async with HttpRpc(settings.eth_rpc_urls.reveal_list(), chain_id=chain_id) as rpc:
        yield TokenReader(rpc).fetch


@asynccontextmanager
async def open_rules(
    settings: Settings,
    runtime: Runtime,
    deployment: Deployment,
    fetch_token: FetchToken | None = None,
    iter_history: IterHistory | None = None,
) -> AsyncIterator[tuple[Hear | None, Mapping[str, Job]]]:
    """Load the rules and open the outbox. Yield the event callback and the delivery jobs.

    A new file is filled from `iter_history` first. Raises Invalid(BAD_SETTING), and Retry if that fails.
    """
    if settings.rules_file is None:
        yield None, {}
        return
    rules = load_rules(settings.rules_file, known=KNOWN_NAMES, default=TOLD_NAMES)
    store = Fetcher(list_endpoints(settings.ipfs_api_url)) if settings.ipfs_api_url else nullcontext()
    async with open_session(settings) as session, store as artefacts:
        channels = {name: await open_channel(settings, session, one) for name, one in rules.channels.items()}
        with closing(open_file(settings.outbox_file)) as connection:
            outbox, subjects = Outbox(connection), Subjects(connection, sealing_markets=deployment.sealing_markets)
            if iter_history is not None:
                await restore_history(connection, subjects, iter_history)
            dispatcher = NotificationDispatcher(
                rules,
                outbox,
                subjects,
                portal_url=settings.portal_url,
                now_ms=runtime.now_ms,
                fetch_token=fetch_token,
                artefacts=artefacts,
            )
            probes = {"outbox": probe_file(connection)}
            jobs = OutboxSender(channels, outbox, runtime).build_jobs()
            jobs["outbox"] = lambda: run_probe_loop(probes, runtime)
            jobs["reminders"] = lambda: run_reminder_loop(dispatcher, runtime)
            hear: Hear = dispatcher.on_event
            if artefacts is not None:
                posts = Announcements(connection, artefacts, open_denylist(settings, runtime.metrics), hear, runtime)
                hear, jobs["announcements"] = posts.on_event, posts.run
            yield hear, jobs


def probe_file(file: File) -> Probe:
    """Build a health check for free space on the outbox file's disk."""

    async def check_disk_space() -> None:
        file.check_free_space()

    return Probe(check_disk_space, Reason.STORE_FULL)


async def open_channel(settings: Settings, session: HttpClient, channel: Channel) -> Send:
    """Return the send function of a channel. Raises Invalid(BAD_SETTING) if its URL is invalid."""
    if channel.secret is None:
        people = AppriseChannel(channel, may_be_private=settings.allow_private_receivers)
        await people.check()
        return people.send
    webhook = build_webhook(session, channel.url, channel.secret)

    async def send(messages: Sequence[Message]) -> None:
        for message in messages:
            await webhook.send(message.notification)

    return send


def open_session(settings: Settings) -> HttpClient:
    """Open a session for webhooks, which reaches public addresses only, unless the settings allow all."""
    return build_webhook_client(None if settings.allow_private_receivers else AddressGuard())


def build_webhook(session: HttpClient, url: Secret, secret: Secret) -> Webhook:
    """Build a sender of signed webhooks. Raises Invalid(BAD_SETTING) if the URL or the secret is malformed."""
    return Webhook(session, url.reveal(), secret, get_time_s=lambda: int(time.time()))


async def test_rule(settings: Settings, name: str) -> None:
    """Send a test message on a rule's channel. Raises Invalid(BAD_SETTING), and Retry(WEBHOOK_FAILED)."""
    if settings.rules_file is None:
        raise Invalid(Reason.BAD_SETTING, "RULES_FILE is missing")
    rules = load_rules(settings.rules_file, known=KNOWN_NAMES, default=TOLD_NAMES)
    if name not in rules.rules:
        raise Invalid(Reason.BAD_SETTING, f"there is no rule {name!r}", rules=" ".join(rules.rules))
    channel = rules.channels[rules.rules[name].channel]
    text = f"This is a test of the rule {name}. Nothing has happened."
    async with open_session(settings) as session:
        send = await open_channel(settings, session, channel)
        await send([Message(Notification(str(uuid4()), "Test", is_retracted=False, data={"text": text}), text)])
