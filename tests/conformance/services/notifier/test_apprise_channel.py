"""Tests that send notifications through the real Apprise subprocess to a receiver on loopback."""

import asyncio
import json
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field

import psutil
import pytest
from aiohttp import web

from services.notifier.apprise_channel import MAX_TEXT, AppriseChannel, join_texts
from services.notifier.outbox import Message
from services.notifier.rules import Channel
from tests.kit.nginx import serve_nginx
from tests.kit.signing.certificates import make_certificates
from tests.kit.waiting import within
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.runtime.http import serve_http
from zarathustra.runtime.notifications.announce import BAD_URL, NO_APPRISE, REFUSED, announce
from zarathustra.runtime.notifications.webhook import Notification
from zarathustra.runtime.settings import Secret

MESSAGE = Message(Notification("1", "Test", is_retracted=False, data={}), "Submission 2 is settled: IMPROVED. ✓")


@dataclass
class Receiver:
    """HTTP receiver that records the messages sent to Apprise's `json://` scheme."""

    texts: list[str] = field(default_factory=list)

    async def on_post(self, request: web.Request) -> web.Response:
        self.texts.append(json.loads(await request.read())["message"])
        return web.Response()


@asynccontextmanager
async def receiving() -> AsyncIterator[tuple[str, Receiver]]:
    receiver, app = Receiver(), web.Application()
    app.add_routes([web.post("/", receiver.on_post)])
    async with serve_http(app, "127.0.0.1:0") as port:
        yield f"json://localhost:{port}/", receiver


def open_channel(url: str, *, may_be_private: bool) -> AppriseChannel:
    return AppriseChannel(Channel("team", Secret(url)), may_be_private=may_be_private)


async def test_message_is_delivered_when_private_addresses_are_allowed() -> None:
    async with receiving() as (url, receiver):
        await within(open_channel(url, may_be_private=True).send([MESSAGE, MESSAGE]))
    assert receiver.texts == [f"{MESSAGE.text}\n\n{MESSAGE.text}"]


async def test_server_with_an_organizations_certificate_is_trusted_only_through_ssl_cert_file(tmp_path, monkeypatch):
    tls = make_certificates(tmp_path, "127.0.0.1")
    monkeypatch.delenv("REQUESTS_CA_BUNDLE", raising=False)
    async with receiving() as (url, receiver), serve_nginx(url.replace("json", "http"), tls=tls) as secure:
        channel = open_channel(secure.replace("https", "jsons"), may_be_private=True)
        with pytest.raises(Retry):
            await channel.send([MESSAGE])
        monkeypatch.setenv("SSL_CERT_FILE", str(tls.ca_file))
        await channel.send([MESSAGE])
    assert receiver.texts == [MESSAGE.text]


async def test_many_messages_of_one_kind_do_not_hide_another_kind():
    important = Message(Notification("2", "OperatorSlashed", is_retracted=False, data={}), "Operator 0x… was slashed.")
    async with receiving() as (url, receiver):
        await within(open_channel(url, may_be_private=True).send([*[MESSAGE] * 99, important]))
    assert important.text in receiver.texts[0]


async def test_send_never_connects_to_a_hostname_that_resolves_to_localhost() -> None:
    async with receiving() as (url, receiver):
        with pytest.raises(Retry) as caught:
            await within(open_channel(url, may_be_private=False).send([MESSAGE]))
    assert caught.value.reason is Reason.WEBHOOK_FAILED
    assert receiver.texts == []


async def test_announce_status_distinguishes_delivery_rejection_and_a_bad_url() -> None:
    async with receiving() as (url, receiver):
        for text in ("", "text"):
            request = {"url": url, "text": text, "may_be_private": True}
            assert await within(asyncio.to_thread(announce, request)) == 0
    assert receiver.texts == ["text"]
    assert await within(asyncio.to_thread(announce, request)) == REFUSED
    assert announce({**request, "url": "slak://token"}) == BAD_URL


async def test_send_times_out_when_the_service_does_not_respond() -> None:
    channel = AppriseChannel(Channel("team", Secret("json://team")), may_be_private=True, timeout_seconds=0.01)
    before = psutil.Process().children()  # other tests may have started a broker
    with pytest.raises(Retry, match="did not answer"):
        await within(channel.send([MESSAGE]))
    assert psutil.Process().children() == before


def test_missing_apprise_error_says_what_to_install() -> None:
    with pytest.raises(Invalid, match=r"pip install .*\[notifier\]"):
        open_channel("json://team", may_be_private=True)._check_exit_status(NO_APPRISE)


async def test_invalid_apprise_url_is_a_configuration_error_and_is_not_echoed() -> None:
    with pytest.raises(Invalid) as caught:
        await within(open_channel("slak://token", may_be_private=False).check())
    assert caught.value.reason is Reason.BAD_SETTING
    assert "token" not in str(caught.value)


def test_join_texts_replaces_excess_texts_with_a_count() -> None:
    joined = join_texts(["x" * 100] * 50)
    assert len(joined) <= MAX_TEXT
    shown = joined.count("x" * 100)
    assert joined.endswith(f"… and {50 - shown} more")


def test_join_texts_keeps_texts_that_just_fit_or_a_single_long_text() -> None:
    for texts in (["x" * (MAX_TEXT // 2 - 1)] * 2, ["x" * 2 * MAX_TEXT]):
        assert join_texts(texts) == "\n\n".join(texts)
