"""Tests of the limit on a public port's connections."""

import asyncio
from contextlib import AsyncExitStack, suppress

from aiohttp import web

from tests.kit.waiting import within
from zarathustra.runtime.http import serve_http


async def is_served(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> bool:
    with suppress(ConnectionError, asyncio.IncompleteReadError):
        writer.write(b"HEAD / HTTP/1.1\r\nHost: test\r\n\r\n")
        return bool(await within(reader.readuntil(b"\r\n\r\n")))
    return False


async def test_newcomer_replaces_the_least_recently_used_connection_of_the_address_with_the_most() -> None:
    async def connect(address: str) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        reader, writer = await asyncio.open_connection("127.0.0.1", port, local_addr=(address, 0))
        stack.callback(writer.close)
        assert await is_served(reader, writer)
        return reader, writer

    async with serve_http(web.Application(), "127.0.0.1:0", max_connections=3) as port, AsyncExitStack() as stack:
        modest, active, idle = [await connect(f"127.0.0.{number}") for number in (2, 3, 3)]
        assert await is_served(*active)
        await connect("127.0.0.3")
        assert [await is_served(*one) for one in (modest, active, idle)] == [True, True, False]
