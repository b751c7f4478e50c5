"""Serves the manual at `/docs`, from the archive that `make docs` builds.

A request can name only a member of that archive, so no path leads to another file on the server.
"""

import asyncio
import gzip
import html
import re
from base64 import b64encode
from collections.abc import Callable
from dataclasses import dataclass
from hashlib import sha256
from pathlib import Path, PurePosixPath
from typing import Final
from zipfile import ZipFile

from aiohttp import web

from services.portal.api.cache import SingleFlightCache
from services.portal.api.responses import build_cache_headers, is_known, stream
from services.portal.client_wheel import WHEEL_PATH
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.system.installation import CLIENT_WHEEL_PATH
from zarathustra.system.manual import build_page_path

ARCHIVE: Final = Path(__file__).with_name("manual.zip")
HOME: Final = build_page_path("README")
MAX_CACHED_FILES: Final = 400  # more than the manual has; all of them take about 20 MB
# A page loads several assets, and a whole class may share one address and its rate limit.
ASSET_CACHING: Final = "public, max-age=600"
CONTENT_TYPES: Final = {
    ".css": "text/css; charset=utf-8",
    ".html": "text/html; charset=utf-8",
    ".jpg": "image/jpeg",
    ".js": "text/javascript; charset=utf-8",
    ".png": "image/png",
    ".svg": "image/svg+xml",
    ".txt": "text/plain; charset=utf-8",
}
INLINE_SCRIPT: Final = re.compile(rb"<script>(.*?)</script>", re.DOTALL)
HIDDEN_WEBSITE_LINK: Final = b'<a class="manual-website" href="/" hidden>'  # see tools/manual/theme
# Readers copy these pages' commands to connect to this network. Elsewhere, the example is a server of their own.
CLIENT_PAGES: Final = frozenset(
    {"install.html", "guides/operator.html", "reference/api.html", "reference/entering.html"}
)
EXAMPLE_WEBSITE: Final = "https://ml.example.org"
EXAMPLE_WHEEL: Final = CLIENT_WHEEL_PATH.format(version="VERSION")
NOT_BUILT: Final = "this server has not built the manual yet: run `make docs` in its clone, and reload this page"
NO_PAGE: Final = f"the manual has no such page. Its contents are at {HOME}"


@dataclass(frozen=True)
class File:
    """A file of the manual, ready to be sent."""

    content: bytes
    compressed: bytes
    tag: str
    headers: dict[str, str]


class Manual:
    """The manual's routes. The archive may appear or change while the portal runs.

    `find_url` returns the website's public address.
    """

    def __init__(self, find_url: Callable[[web.Request], str], archive: Path = ARCHIVE) -> None:
        self._find_url = find_url
        self._archive = archive
        self._files = SingleFlightCache[tuple[int, str, str], File](MAX_CACHED_FILES)

    def build_routes(self) -> list[web.RouteDef]:
        return [web.get("/docs", self._on_home), web.get("/docs/{name:.*}", self._on_file)]

    async def _on_home(self, _request: web.Request) -> web.StreamResponse:
        raise web.HTTPFound(HOME)

    async def _on_file(self, request: web.Request) -> web.StreamResponse:
        name = request.match_info["name"]
        if not name or name.endswith("/"):
            name += "index.html"
        if name.endswith(".md"):  # alerts cite a page by its path in the repository
            path = build_page_path(name.removesuffix(".md"))
            await self._load(path.removeprefix("/docs/"))  # redirect only to a page that exists
            raise web.HTTPFound(path)
        website = self._find_url(request) if name in CLIENT_PAGES else ""
        return await _send(request, await self._load(name, website))

    async def _load(self, name: str, website: str = "") -> File:
        try:
            version = self._archive.stat().st_mtime_ns
        except FileNotFoundError as error:
            raise Invalid(Reason.NOT_FOUND, NOT_BUILT) from error
        return await self._files.get((version, name, website), lambda: asyncio.to_thread(self._read, name, website))

    def _read(self, name: str, website: str) -> File:
        try:
            content_type = CONTENT_TYPES[PurePosixPath(name).suffix]
            with ZipFile(self._archive) as archive:
                content = archive.read(name)
        except KeyError as error:
            raise Invalid(Reason.NOT_FOUND, NO_PAGE) from error
        headers = {"Content-Type": content_type, "Vary": "Accept-Encoding"}
        if website:
            content = content.replace(EXAMPLE_WEBSITE.encode(), html.escape(website).encode())
            content = content.replace(EXAMPLE_WHEEL.encode(), WHEEL_PATH.encode())
        if name.endswith(".html"):
            content = content.replace(HIDDEN_WEBSITE_LINK, HIDDEN_WEBSITE_LINK.replace(b" hidden", b""))
            headers["Content-Security-Policy"] = _build_policy(content)
        else:
            headers["Cache-Control"] = ASSET_CACHING
        return File(content, gzip.compress(content, compresslevel=6), sha256(content).hexdigest()[:32], headers)


async def _send(request: web.Request, file: File) -> web.StreamResponse:
    headers = {**build_cache_headers(file.tag), **file.headers}
    if is_known(request, file.tag):
        return web.Response(status=304, headers=headers)
    if "gzip" in request.headers.get("Accept-Encoding", ""):
        return await stream(request, file.compressed, {**headers, "Content-Encoding": "gzip"})
    return await stream(request, file.content, headers)


def _build_policy(page: bytes) -> str:
    """Build a page's Content Security Policy. The theme needs its inline scripts, and Mermaid needs inline styles.

    Browsers keep entrants' keys for this origin, so scripts are allowed only by hash, and may open no connection.
    """
    digests = (b64encode(sha256(script).digest()).decode() for script in INLINE_SCRIPT.findall(page))
    scripts = " ".join(("'self'", *(f"'sha256-{digest}'" for digest in digests)))
    return (
        f"default-src 'none'; script-src {scripts}; style-src 'self' 'unsafe-inline'; img-src 'self' data:; "
        "base-uri 'none'; form-action 'self'; frame-ancestors 'none'"
    )
