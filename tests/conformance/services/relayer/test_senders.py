"""Tests of the relayer's e-mail and webhook clients, against servers on loopback."""

import asyncio
from email import message_from_bytes

import pytest
from aiohttp import web

from services.relayer.wiring import open_mail, open_webhook_session
from zarathustra.runtime.http import serve_http
from zarathustra.runtime.settings import Secret
from zarathustra.system.http_client import HttpError


async def test_mail_goes_to_the_one_address():
    recipients, bodies = [], []

    async def talk_smtp(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(b"220 ready\r\n")
        while line := await reader.readline():
            if line.upper().startswith(b"RCPT"):
                recipients.append(line.partition(b":")[2].strip())
            elif line.upper().startswith(b"DATA"):
                writer.write(b"354 go on\r\n")
                bodies.append(await reader.readuntil(b"\r\n.\r\n"))
            writer.write(b"250 ok\r\n")
        writer.close()

    async with await asyncio.start_server(talk_smtp, "127.0.0.1", 0) as server:
        port = server.sockets[0].getsockname()[1]
        send_mail = await open_mail(Secret(f"mailto://127.0.0.1:{port}?from=relayer@example.org"))
        await send_mail("ada+ml@example.org", "You won", "Congratulations.")
    message = message_from_bytes(bodies[0])
    assert (recipients, message["Subject"]) == ([b"<ada+ml@example.org>"], "You won")
    assert message.get_payload(decode=True).startswith(b"Congratulations.")


async def test_webhook_whose_name_resolves_to_loopback_is_not_called():
    async with serve_http(web.Application(), "127.0.0.1:0") as port:
        async with open_webhook_session(["127.0.0.1/32"]) as http:
            assert (await http.request("POST", f"http://localhost:{port}", max_bytes=0)).status == 404
        async with open_webhook_session([]) as http:
            with pytest.raises(HttpError) as caught:
                await http.request("POST", f"http://localhost:{port}", max_bytes=0)
        assert "not a public address" in caught.value.cause
