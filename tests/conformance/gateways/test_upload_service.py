"""Tests for the contributor's client of an upload service whose address and responses are untrusted."""

import asyncio
import json

import pytest

from tests.kit.store.hostile import (
    Behaviour,
    answering,
    drip,
    gzip_bomb,
    hang_up,
    hostile_server,
    send_without_end,
    stay_silent,
    talk_nonsense,
)
from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ProjectId
from zarathustra.gateways.upload_service import FREE_BYTES, UploadService
from zarathustra.store.unixfs import compute_cid

CONTENT = b"parameters"
CID = compute_cid(CONTENT)
PROJECT = ProjectId(1)
GOOD = json.dumps({"cid": CID}).encode()
FAILURES: dict[str, Behaviour] = {
    "silence": stay_silent,
    "hang up": hang_up,
    "nonsense": talk_nonsense,
    "drip": drip,
    "flood": send_without_end,
    "gzip bomb": gzip_bomb,
    "another CID": answering("201 Created", json.dumps({"cid": compute_cid(b"other")}).encode()),
    "no object": answering("201 Created", b"[]"),
    "refusal": answering("429 No", b'{"reason": "\\u001b[2J"}'),
}


async def put(url: str, *, may_be_local: bool = True, seconds: float = 5) -> None:
    await UploadService(url, PROJECT, may_be_local=may_be_local, answer_seconds=seconds).put(CONTENT, CID)


async def test_upload_succeeds_on_a_valid_response() -> None:
    async with hostile_server(answering("201 Created", GOOD)) as box:
        await put(f"{box.url}/base/?query")
    assert box.requests[0].startswith("POST /base/v1/projects/1/submissions HTTP/1.1")


@pytest.mark.parametrize("behaviour", FAILURES.values(), ids=FAILURES.keys())
async def test_upload_fails_in_time_on_a_malicious_response(behaviour: Behaviour) -> None:
    async with hostile_server(behaviour) as box, asyncio.timeout(10):
        with pytest.raises(Retry) as caught:
            await put(box.url, seconds=0.3)
    assert caught.value.reason is Reason.DROP_BOX_FAILED
    assert "\x1b" not in str(caught.value)


@pytest.mark.parametrize("address", ["http://[x", "http://a:99999", "http://a..b", "http://nowhere.invalid"])
async def test_upload_to_an_unreachable_address_fails(address: str) -> None:
    with pytest.raises(Retry) as caught:
        await put(address, seconds=0.3)
    assert caught.value.reason is Reason.DROP_BOX_FAILED


async def test_upload_does_not_follow_redirects() -> None:
    async with hostile_server(answering("307 Go", b"{}", "Location: /elsewhere")) as box:
        with pytest.raises(Retry):
            await put(box.url)
    assert len(box.requests) == 1


async def test_probe_detects_a_proxy_size_limit_before_the_bond_is_paid() -> None:
    async with hostile_server(answering("200 OK", b"{}")) as server:
        await UploadService(server.url, PROJECT, may_be_local=True).probe(FREE_BYTES + 1)
    async with hostile_server(answering("413 Content Too Large", b"<html>")) as proxy:
        with pytest.raises(Retry, match="a proxy in front of the upload service"):
            await UploadService(proxy.url, PROJECT, may_be_local=True).probe(FREE_BYTES + 1)


@pytest.mark.parametrize("host", ["127.0.0.1", "localhost", "127.1", "2130706433", "0x7f000001", "[::ffff:127.0.0.1]"])
async def test_upload_never_connects_to_localhost_on_a_public_network(host: str) -> None:
    async with hostile_server(answering("201 Created", GOOD)) as box:
        with pytest.raises(Retry):
            await put(box.url.replace("127.0.0.1", host), may_be_local=False)
    assert not box.requests
