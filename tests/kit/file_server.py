"""A web server for a folder of hosted files, which can redirect, ignore ranges and cut connections."""

import asyncio
import ssl
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from pathlib import Path

from aiohttp import web
from aiohttp.test_utils import TestServer

SIGNATURE = "key=a%2Fb%3D"  # a client that quotes it again is refused


@dataclass
class FileServer:
    """Serves `folder` at `url`, through a redirect to a signed URL. `requests` has each file's name and range.

    While `cuts` is positive, a response ends after `cut_after` bytes, once `may_cut` is set. If `intercept` returns
    a response, it replaces the file's.
    """

    folder: Path
    url: str = ""
    has_ranges: bool = True
    cuts: int = 0
    cut_after: int = 1_000
    may_cut: asyncio.Event = field(default_factory=asyncio.Event)
    requests: list[tuple[str, str]] = field(default_factory=list)
    intercept: Callable[[web.Request, bytes], Awaitable[web.StreamResponse | None]] | None = None

    async def redirect(self, request: web.Request) -> web.Response:
        return web.Response(status=302, headers={"Location": f"/blobs/{request.match_info['name']}?{SIGNATURE}"})

    async def send(self, request: web.Request) -> web.StreamResponse:
        path = self.folder / request.match_info["name"]
        self.requests.append((path.name, request.headers.get("Range", "")))
        if not path.exists() or not request.raw_path.endswith(SIGNATURE):
            return web.Response(status=404)
        content, response = path.read_bytes(), web.StreamResponse()
        if self.intercept and (replacement := await self.intercept(request, content)) is not None:
            return replacement
        if self.has_ranges and "Range" in request.headers:
            start, stop, _ = request.http_range.indices(len(content))
            response.set_status(206)
            response.headers["Content-Range"] = f"bytes {start}-{stop - 1}/{len(content)}"
            content = content[start:stop]
        response.content_length = len(content)
        await response.prepare(request)
        if self.cuts and len(content) > self.cut_after:
            self.cuts -= 1
            self.may_cut.clear()
            await response.write(content[: self.cut_after])
            await self.may_cut.wait()
            assert request.transport is not None
            request.transport.close()
        else:
            await response.write(content)
        return response


@asynccontextmanager
async def serve_folder(folder: Path, tls: ssl.SSLContext | None = None) -> AsyncIterator[FileServer]:
    files, app = FileServer(folder), web.Application()
    app.add_routes([web.get("/resolve/main/{name}", files.redirect), web.get("/blobs/{name}", files.send)])
    server = TestServer(app)
    await server.start_server(ssl=tls)
    async with server:
        files.url = str(server.make_url("/resolve/main"))
        yield files
