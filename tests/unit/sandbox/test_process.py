"""Tests for the parent's end of the socket to a sandboxed process. The test itself holds the other end."""

import asyncio
import socket
import threading
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import pytest

from tests.kit.waiting import let_others_run, until, within
from zarathustra.sandbox.frames import read_answer, write_answer
from zarathustra.sandbox.process import Link, run_in_thread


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


async def test_link_returns_to_the_event_loop_after_an_exchange_in_a_thread() -> None:
    large, threads = bytes(range(256)) * 9000, set()
    async with open_link() as (link, theirs):

        async def exchange() -> None:
            threads.add(threading.get_ident())
            await link.answer(large, b"!")
            assert await link.read_answer(max_bytes=2 * len(large)) == large + b"!"

        for running in (run_in_thread(exchange, [link]), exchange()):
            echoing = asyncio.to_thread(lambda: write_answer(theirs.fileno(), read_answer(theirs.fileno())))
            await within(asyncio.gather(running, echoing))
    assert len(threads) == 2


@pytest.mark.parametrize("is_sending", [False, True])
@pytest.mark.parametrize("stuck", [0, 1])
async def test_cancellation_ends_a_thread_that_waits_for_any_link(stuck: int, is_sending: bool) -> None:
    async with open_link() as (first, _), open_link() as (second, _):
        link, threads = (first, second)[stuck], []

        async def exchange() -> None:
            threads.append(threading.current_thread())
            await (link.send([bytes(1 << 23)]) if is_sending else link.read_answer(max_bytes=1))

        running = asyncio.create_task(run_in_thread(exchange, [first, second]))
        await until(lambda: bool(threads))
        running.cancel()
        with pytest.raises(asyncio.CancelledError):
            await running
        assert not threads[0].is_alive()
