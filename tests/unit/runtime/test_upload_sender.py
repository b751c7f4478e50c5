"""Tests of the upload client against slow links, outages and hostile servers, in simulated time."""

import asyncio
import json
from dataclasses import dataclass, field
from typing import Any

import pytest

from tests.kit.simulated_time import simulate
from zarathustra.core.errors import Retry
from zarathustra.core.limits import MAX_TEST_SET_BYTES
from zarathustra.core.reasons import Reason
from zarathustra.runtime.uploads.sender import MAX_COPIES, STALL_SECONDS, upload_blocks
from zarathustra.store.unixfs import CHUNK_BYTES
from zarathustra.system.http_client import Response

COUNT = 8


@dataclass
class Server:
    """A server behind a link that carries one block at a time. `fault` occurs once three blocks have arrived."""

    block_seconds: float = 0.1
    fault: str = ""
    outage_seconds: float = 300
    key: str = "a" * 64
    count: int = COUNT
    sent: int = 0
    blocks: set[int] = field(default_factory=set)
    link: asyncio.Lock = field(default_factory=asyncio.Lock)
    up_at: float = 0

    async def post(self, path: str, **_options: Any) -> Response:
        if (now := asyncio.get_running_loop().time()) < self.up_at:
            if self.fault == "cut":
                raise Retry(Reason.GATEWAY_FAILED, "the link is down")
            self.blocks.clear()
            return Response(502, b"<html>")
        if path.endswith("/blocks"):
            missing = sorted(set(range(self.count)) - (set() if self.fault == "forgetful" else self.blocks))
            return Response(202 if missing else 201, json.dumps({"upload": self.key, "missing": missing}).encode())
        async with asyncio.timeout(STALL_SECONDS), self.link:
            await asyncio.sleep(self.block_seconds)
        self.blocks.add(int(path.rpartition("/")[2]))
        self.sent += 1
        if self.sent == 3 and self.fault in {"cut", "restart"}:
            self.up_at = now + self.outage_seconds
        return Response(200, b"{}")

    def upload(self) -> int:
        return simulate(upload_blocks(self.post, "/file", bytes(self.count * CHUNK_BYTES))).status


@pytest.mark.parametrize(
    ("changes", "repeated"), [({"block_seconds": 100}, 0), ({"fault": "cut"}, 0), ({"fault": "restart"}, 3)]
)
def test_only_lost_blocks_are_sent_again(changes: dict[str, Any], repeated: int) -> None:
    server = Server(**changes)
    assert (server.upload(), server.sent) == (201, COUNT + repeated)


def test_largest_test_set_gets_through_10_megabits_and_an_outage() -> None:
    server = Server(block_seconds=8 * CHUNK_BYTES / 1e7, fault="cut", count=MAX_TEST_SET_BYTES // CHUNK_BYTES)
    assert (server.upload(), server.sent) == (201, server.count)


@pytest.mark.parametrize(
    ("changes", "message"),
    [
        ({"fault": "cut", "outage_seconds": 1e6}, "interrupted"),
        ({"fault": "forgetful"}, "keeps losing"),
        ({"key": "../admin"}, "malformed"),
    ],
)
def test_hopeless_upload_ends_with_its_cause(changes: dict[str, Any], message: str) -> None:
    server = Server(**changes)
    with pytest.raises(Retry, match=message):
        server.upload()
    assert server.sent <= MAX_COPIES * COUNT


@pytest.mark.parametrize("status", [429, 502])
def test_server_that_is_too_busy_for_the_probe_is_not_called_too_old(status: int) -> None:
    async def post(path: str, **_options: Any) -> Response:
        return Response(404 if path.endswith("/blocks") else status, b"")

    assert simulate(upload_blocks(post, "/file", bytes(2 * CHUNK_BYTES))).status == status
