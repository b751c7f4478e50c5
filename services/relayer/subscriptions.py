"""Subscribers' e-mail addresses and webhooks, and the delivery of their messages from the outbox.

An e-mail address gets nothing but one request for confirmation until its holder agrees. Delivery is at least once.
"""

import asyncio
import base64
import json
import re
import secrets
from collections.abc import Awaitable, Callable
from ipaddress import ip_network
from typing import Any, Final
from urllib.parse import urlsplit

from services.relayer.context import Context, DailyQuota
from services.relayer.hosts import Hosts
from services.relayer.policy import decline
from services.relayer.revisions import Revision, replacing
from services.relayer.tables.subscriptions import Message, Subscription
from zarathustra.core.backoff import Backoff
from zarathustra.core.errors import Invalid, ZarathustraError
from zarathustra.core.keccak import keccak
from zarathustra.core.reasons import Reason
from zarathustra.core.ssrf import is_allowed_host
from zarathustra.core.types import Address, ProjectId
from zarathustra.relaying.messages import SubscriptionRequest, require_signer
from zarathustra.relaying.responses import Subscribed
from zarathustra.runtime.notifications.webhook import SECRET_PREFIX, Notification, Webhook
from zarathustra.runtime.settings import Secret
from zarathustra.system.http_client import HttpClient

# One plain address. Commas, spaces and brackets could add recipients or headers.
EMAIL: Final = re.compile(r"([A-Za-z0-9][A-Za-z0-9._+-]{0,63})@((?:[A-Za-z0-9-]{1,63}\.){1,8}[A-Za-z]{2,24})")
MAX_TARGET: Final = 500  # characters
CONFIRMATION: Final = "Confirmation"
NO_PROJECT: Final = ProjectId(0)
# These keep the relayer from being used to send spam.
CONFIRMATIONS_PER_MAILBOX: Final = 3  # a day
CONFIRMATIONS_PER_DAY: Final = 2_000
MAX_ATTEMPTS: Final = 12
BACKOFF: Final = Backoff(60)  # seconds; the attempts take 34 hours in all
MAX_SENDING: Final = 8

SendMail = Callable[[str, str, str], Awaitable[None]]
"""Sends an e-mail, given its address, subject and text. Raises Retry if the server does not take it."""


class Subscriptions:
    """The subscriptions of all accounts. `session` must guard against SSRF."""

    def __init__(self, context: Context, session: HttpClient, send_mail: SendMail | None) -> None:
        self.has_email = send_mail is not None
        self._context = context
        self._tables = context.tables
        self._hosts = Hosts(context)
        self._session = session
        self._send_mail = send_mail
        self._clients = DailyQuota(context.settings.entries_per_client, "subscriptions")
        self._mailboxes = DailyQuota(CONFIRMATIONS_PER_MAILBOX, "subscriptions")
        self._all_mail = DailyQuota(CONFIRMATIONS_PER_DAY, "e-mail subscriptions")
        self._sent = context.runtime.metrics.counter("messages", "Attempts to send a message", ["result"])

    async def accept(self, request: SubscriptionRequest, client: str) -> Subscribed:
        """Replace an account's subscription. Raises Invalid if the target is malformed or not allowed."""
        account, target = request.account, request.target
        require_signer(account, self._context.digests.subscription(target, request.time), request.signature)
        is_host = await self._hosts.track(account)
        known = self._tables.subscriptions.find(account)
        if not (is_host or self._tables.entrants.has_entered_any(account) or (known and not target)):
            raise decline("the relayer sends messages only to its entrants, and to the hosts that it serves")
        is_email = bool(target) and self._validate_target(target)
        earlier = Revision(known.target, known.time) if known else None
        with replacing(self._context, f"subscription {account.hex()}", earlier, Revision(target, request.time)):
            if known and known.target == target and (known.is_confirmed or known.time == request.time):
                self._tables.subscriptions.save(known._replace(time=request.time))
                return _describe(known.secret, is_confirmed=known.is_confirmed or not target)
            self._clients.take(client)
            return self._save(request, is_email=is_email)

    def _save(self, request: SubscriptionRequest, *, is_email: bool) -> Subscribed:
        account, target = request.account, request.target
        if is_email:
            self._mailboxes.take(re.sub(r"\+[^@]*|\.", "", target.lower()))
            self._all_mail.take("all")
        is_webhook = bool(target) and not is_email
        secret = (
            SECRET_PREFIX + base64.b64encode(secrets.token_bytes(32)).decode() if is_webhook else secrets.token_hex(24)
        )
        self._tables.subscriptions.save(Subscription(account, target, request.time, secret, is_confirmed=is_webhook))
        self._tables.subscriptions.delete_messages(account, CONFIRMATION)
        if is_email:
            text = f"Somebody asked for news about the competitions of the account 0x{account.hex()} at this address."
            self.enqueue(account, NO_PROJECT, CONFIRMATION, {"subject": "Confirm your address", "text": text})
        return _describe(secret, is_confirmed=not is_email)

    def _validate_target(self, target: str) -> bool:
        """Return whether a target is an e-mail address rather than a webhook. Raises Invalid if it is neither."""
        if EMAIL.fullmatch(target):
            if not self.has_email:
                raise decline("this relayer sends no e-mail, but it takes a webhook")
            return True
        validate_webhook(target, self._context.settings.webhook_networks)
        return False

    def set_confirmed(self, token: str, *, is_confirmed: bool) -> None:
        """Confirm or delete the e-mail address that was sent this token. Raises Invalid(NOT_FOUND)."""
        if (known := self._tables.subscriptions.find_by_email_token(token)) is None:
            raise Invalid(Reason.NOT_FOUND, "this link is no longer valid")
        target = known.target if is_confirmed else ""
        self._tables.subscriptions.save(known._replace(target=target, is_confirmed=is_confirmed))

    def enqueue(self, account: Address, project_id: ProjectId, kind: str, data: dict[str, Any]) -> None:
        """Put a message into the outbox, unless the account has had one of this kind for this competition.

        A kind that can recur has an identifier after a space.
        """
        self._tables.subscriptions.add_message(account, project_id, kind, data, self._context.now)

    async def step(self) -> None:
        """Send the messages that are due."""
        while not self._context.runtime.stop.is_set() and (
            due := self._tables.subscriptions.list_due(self._context.now, MAX_SENDING)
        ):
            await asyncio.gather(*map(self._attempt, due))

    async def _attempt(self, message: Message) -> None:
        attempts, due, result = message.attempts + 1, None, "sent"
        try:
            await self._deliver(message)
        except ZarathustraError, ValueError:  # the latter from a URL; not logged, because that is personal data
            result = "failed"
            due = self._context.now + int(BACKOFF.compute_delay(attempts)) if attempts < MAX_ATTEMPTS else None
        self._sent.labels(result=result).inc()
        self._tables.subscriptions.save_attempt(message, attempts, due)

    async def _deliver(self, message: Message) -> None:
        kind, target, data = message.kind, message.target, json.loads(message.data)
        if not target or not (message.is_confirmed or kind == CONFIRMATION):
            return
        if message.secret.startswith(SECRET_PREFIX):
            identifier = keccak(message.account + f"{message.project} {kind}".encode()).hex()[:32]
            webhook = Webhook(self._session, target, Secret(message.secret), get_time_s=lambda: self._context.now)
            await webhook.send(Notification(identifier, kind.split()[0], is_retracted=False, data=data))
        elif self._send_mail is not None:
            link = f"{(self._context.settings.public_url or '').rstrip('/')}/v1/subscriptions/{message.secret}"
            action = "If that was you, confirm it here" if kind == CONFIRMATION else "To stop these messages"
            await self._send_mail(target, data["subject"], f"{data['text']}\n\n{action}: {link}")


def validate_webhook(url: str, networks: tuple[str, ...]) -> None:
    """Raise Invalid(BAD_ARGUMENT) unless a webhook's URL may be called. Host names are checked at each connection."""
    try:
        parts = urlsplit(url)
        host, _port = parts.hostname or "", parts.port
        host.encode("idna")
    except ValueError:
        host = ""
    if not host or len(url) > MAX_TARGET or not (url.isascii() and url.isprintable()) or " " in url or parts.username:
        raise Invalid(Reason.BAD_ARGUMENT, "the target is neither an e-mail address nor a URL")
    if parts.scheme not in (("https", "http") if networks else ("https",)):
        raise Invalid(Reason.BAD_ARGUMENT, "a webhook must start with https://")
    is_address = ":" in host or host.replace(".", "").isdigit()
    if is_address and not is_allowed_host(host, may_be_local=False, networks=map(ip_network, networks)):
        raise Invalid(Reason.BAD_ARGUMENT, "a webhook must be at a public address")


def _describe(secret: str, *, is_confirmed: bool) -> Subscribed:
    return Subscribed(not is_confirmed, secret if secret.startswith(SECRET_PREFIX) else "")
