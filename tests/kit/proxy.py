"""A company's forward proxy on loopback, and a fake resolver with a firewall that lets nothing leave this machine."""

import asyncio
import os
import socket
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field
from typing import Any

import pytest

from zarathustra.system.tasks import cancel_all

LOOPBACK = "127.0.0.1"


def confine_to_loopback(monkeypatch: pytest.MonkeyPatch) -> dict[str, str]:
    """Unset the proxy variables, and fail connections to other addresses. Returns the resolver's table of names."""
    names, resolve, connect = {LOOPBACK: LOOPBACK}, socket.getaddrinfo, socket.socket.connect

    def resolve_from_table(host: str, *arguments: Any, **options: Any) -> Any:
        if host not in names:
            raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")
        return resolve(names[host], *arguments, **options)

    def connect_to_loopback(opened: socket.socket, address: Any) -> None:
        assert address[0] == LOOPBACK, address
        connect(opened, address)

    monkeypatch.setattr(socket, "getaddrinfo", resolve_from_table)
    monkeypatch.setattr(socket.socket, "connect", connect_to_loopback)
    for variable in [name for name in os.environ if name.lower().endswith("_proxy")]:
        monkeypatch.delenv(variable)
    return names


@dataclass
class ForwardProxy:
    """Passes every connection to one port on loopback, whatever host it names. `heads` has each one's first request.

    While there are `refusals`, it answers with the first of them, such as "407 Proxy Authentication Required".
    """

    port: int
    address: str = ""
    heads: list[str] = field(default_factory=list)
    refusals: list[str] = field(default_factory=list)

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            head = await reader.readuntil(b"\r\n\r\n")
            self.heads.append(head.decode())
            if self.refusals:
                writer.write(
                    f"HTTP/1.1 {self.refusals.pop(0)}\r\nConnection: close\r\nContent-Length: 0\r\n\r\n".encode()
                )
                return
            from_server, to_server = await asyncio.open_connection(LOOPBACK, self.port)
            if head.startswith(b"CONNECT"):
                writer.write(b"HTTP/1.1 200 OK\r\n\r\n")
            else:
                to_server.write(head)
            await asyncio.gather(_copy(reader, to_server), _copy(from_server, writer))
        finally:
            writer.close()


async def _copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    try:
        with suppress(ConnectionError):
            while piece := await reader.read(1 << 16):
                writer.write(piece)
    finally:
        writer.close()


@asynccontextmanager
async def serve_proxy(port: int) -> AsyncIterator[ForwardProxy]:
    proxy, tasks = ForwardProxy(port), []

    def accept(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        tasks.append(asyncio.create_task(proxy.serve(reader, writer)))

    async with await asyncio.start_server(accept, LOOPBACK, 0) as server:
        proxy.address = f"{LOOPBACK}:{server.sockets[0].getsockname()[1]}"
        try:
            yield proxy
        finally:
            await cancel_all(tasks)
