"""Tests for the parent's end of the socket to a sandboxed process. The test itself holds the other end."""

import asyncio
import socket
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import pytest

from tests.kit.waiting import let_others_run, within
from zarathustra.sandbox.frames import read_answer, write_answer
from zarathustra.sandbox.process import Link


@asynccontextmanager
async def open_link() -> AsyncIterator[tuple[Link, socket.socket]]:
    ours, theirs = socket.socketpair()
    with theirs, Link(await asyncio.open_unix_connection(sock=ours)) as link:
        yield link, theirs


async def test_link_closes_its_socket_on_context_exit() -> None:
    async with open_link() as (link, theirs):
        with link:
            theirs.setblocking(False)
        assert await within(asyncio.get_running_loop().sock_recv(theirs, 1)) == b""


async def test_response_sent_in_two_parts_arrives_as_one() -> None:
    async with open_link() as (link, theirs):
        await link.answer(b"ab", b"cde")
        assert read_answer(theirs.fileno()) == b"abcde"


async def test_send_blocks_instead_of_buffering_when_the_peer_does_not_read() -> None:
    async with open_link() as (link, _):
        sending = asyncio.create_task(link.send([bytes(1 << 20)]))
        await let_others_run()
        assert not sending.done()
        sending.cancel()


async def test_response_over_the_size_limit_is_rejected() -> None:
    async with open_link() as (link, theirs):
        for _ in range(2):
            write_answer(theirs.fileno(), b"abc")
        assert await link.read_answer(max_bytes=3) == b"abc"
        with pytest.raises(OSError, match="too long"):
            await link.read_answer(max_bytes=2)
