"""The HTTP client of all commands and services, with timeouts, retries, size limits and the SSRF guard.

It follows no redirects and keeps no cookies. It uses no proxy and decompresses nothing unless it is told to.
"""

import asyncio
import errno
import json
import re
import socket
import ssl
from collections.abc import AsyncIterable, AsyncIterator, Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field
from functools import partial
from http import HTTPStatus
from math import ceil
from random import SystemRandom
from typing import Final, Self, TypedDict, Unpack

import aiohttp
from aiohttp.abc import AbstractResolver, ResolveResult
from aiohttp.http_exceptions import HttpProcessingError
from yarl import URL

from zarathustra.core.backoff import Backoff
from zarathustra.core.ssrf import IpNetwork, is_allowed_host
from zarathustra.system.proxies import Proxy
from zarathustra.system.retry_after import parse_retry_after

RETRY_BACKOFF: Final = Backoff(0.5, 30.0)
TRANSIENT_STATUSES: Final = frozenset({408, 429, 502, 503, 504})
MAX_ERROR_BYTES: Final = 16_384  # the rest of an error page is not read
JSON_HEADERS: Final = {"Content-Type": "application/json"}
MAX_CAUSE: Final = 200
MAX_MESSAGE: Final = 300
MAX_LOOKUPS: Final = 512  # more than there can be gateways; threads start only when needed
LOOKUP_SECONDS: Final = 5.0  # for a name that the proxy will resolve again
INTRANET_SUFFIXES: Final = (".internal", ".local", ".localdomain", ".home.arpa")
# A connection is idle during an evaluation or a long poll. TCP keepalive detects a dead host within 25 s.
KEEPALIVE: Final = {"TCP_KEEPIDLE": 10, "TCP_KEEPINTVL": 5, "TCP_KEEPCNT": 3}

Body = bytes | AsyncIterable[bytes] | aiohttp.FormData


@dataclass(frozen=True)
class AddressGuard:
    """SSRF guard: allows public addresses, those in `networks`, and loopback if `may_be_local`.

    It checks the resolved address of every connection, because checking host names is not enough.
    """

    may_be_local: bool = False
    networks: Sequence[IpNetwork] = ()

    def allows(self, address: str) -> bool:
        return is_allowed_host(address, may_be_local=self.may_be_local, networks=self.networks)

    async def allows_name(self, host: str) -> bool:
        """Check a host that a proxy will connect to, as far as this machine can: the proxy may resolve it otherwise."""
        name = host.lower().rstrip(".")
        if f".{name}".endswith(".localhost"):
            return self.may_be_local
        if ":" in name:  # IPv6
            return self.allows(name)
        if not re.fullmatch(r"[a-z0-9._-]+", name):  # the proxy might decode it to a private address
            return False
        with suppress(OSError, ValueError):  # this also reads IPv4 in forms such as 2130706433 and 0x7f.1
            return self.allows(socket.inet_ntoa(socket.inet_aton(name)))
        resolver = IsolatedResolver()
        try:
            async with asyncio.timeout(LOOKUP_SECONDS):
                return all(self.allows(found["host"]) for found in await resolver.resolve(host, 0, socket.AF_UNSPEC))
        except (OSError, ValueError):  # in many companies, only the proxy can resolve outside names
            is_intranet = "." not in name or name.endswith(INTRANET_SUFFIXES)
            return not is_intranet or self.may_be_local or bool(self.networks)
        finally:
            await resolver.close()


@dataclass(frozen=True)
class Timeouts:
    """A client's time limits in seconds. With `stall` and no `total`, a transfer needs no minimum speed."""

    total: float | None = None  # for one try, until the end of the response
    stall: float | None = None  # without a byte in either direction
    connect: float = 30.0


class Options(TypedDict, total=False):
    """The optional parts of a request."""

    query: Mapping[str, str] | None
    headers: Mapping[str, str] | None
    body: Body | None
    seconds: float | None  # replaces the client's total time limit
    expect100: bool
    proxy: Proxy | None  # a guard would then see only the proxy's address; use `AddressGuard.allows_name`
    on_bytes: Callable[[int], None]  # told the size of each piece of the response that `request` reads


@dataclass(frozen=True)
class Response:
    """A complete response, with any status."""

    status: int
    body: bytes
    headers: Mapping[str, str] = field(default_factory=dict, compare=False)

    @property
    def is_success(self) -> bool:
        return HTTPStatus.OK <= self.status < HTTPStatus.MULTIPLE_CHOICES

    @property
    def retry_after(self) -> int:
        """The seconds that the server asks us to wait, or zero."""
        return ceil(parse_retry_after(self.headers) or 0)


def find_problem_message(headers: Mapping[str, str], body: bytes) -> str:
    """Return the `message` with which one of our servers explains an error, or "" for any other response."""
    if headers.get("Content-Type", "").startswith("application/problem+json"):
        with suppress(ValueError, RecursionError):
            match json.loads(body):
                case {"message": str(message)} if message.isprintable():
                    return message[:MAX_MESSAGE]
    return ""


class ResponseTooLargeError(ValueError):
    """A response body exceeds its size limit."""


class HttpError(Exception):
    """A request got no complete response. Its text is only the kind of failure, because a URL can hold a secret."""

    def __init__(self, error: Exception) -> None:
        super().__init__(type(error).__name__)
        self.cause = ascii(str(error) or type(error).__name__)[1:-1][:MAX_CAUSE]  # may name the URL; safe to print
        self.is_timeout = isinstance(error, TimeoutError)
        self.is_too_large = isinstance(error, ResponseTooLargeError)
        is_broken = isinstance(error, aiohttp.ServerDisconnectedError | aiohttp.ClientOSError | ConnectionResetError)
        self.is_dropped = is_broken and not isinstance(error, aiohttp.ClientConnectorError)  # after it was established
        self.is_cut_off = isinstance(error, aiohttp.ClientPayloadError | aiohttp.ServerDisconnectedError)
        is_forbidden = isinstance(error, OSError) and error.errno == errno.EACCES
        self.is_transient = not (is_forbidden or isinstance(error, ValueError | aiohttp.ClientSSLError))


class HttpClient:
    """A pool of HTTP connections. Open it with `async with`. Safe for concurrent use.

    `guard` may be None only if the URLs come from the user's own settings. `connections` limits concurrent requests,
    and 0 means no limit. With `socket_path`, all requests go to that Unix socket.
    """

    def __init__(
        self,
        timeouts: Timeouts,
        *,
        guard: AddressGuard | None,
        connections: int = 0,
        socket_path: str | None = None,
        tls: ssl.SSLContext | None = None,
        decompresses: bool = False,
    ) -> None:
        self._timeouts = timeouts
        self._guard = guard
        self._connections = connections
        self._socket_path = socket_path
        self._tls = tls
        self._decompresses = decompresses
        self._session: aiohttp.ClientSession | None = None

    async def __aenter__(self) -> Self:
        self._resolver = None if self._guard is None else IsolatedResolver()
        self._session = aiohttp.ClientSession(
            connector=self._build_connector(),
            auto_decompress=self._decompresses,
            cookie_jar=aiohttp.DummyCookieJar(),
            headers={} if self._decompresses else {"Accept-Encoding": "identity"},
            timeout=aiohttp.ClientTimeout(
                connect=None
                if self._connections
                else self._timeouts.connect,  # covers DNS, but also the wait for a slot
                sock_connect=self._timeouts.connect,
                sock_read=self._timeouts.stall,
            ),
        )
        return self

    async def __aexit__(self, *_: object) -> None:
        session, self._session = self._session, None
        if session is not None:
            await session.close()
            if self._resolver is not None:
                await self._resolver.close()

    async def request(
        self, method: str, url: str | URL, *, max_bytes: int, tries: int = 1, **options: Unpack[Options]
    ) -> Response:
        """Send a request and return its response, whatever the status. Raises HttpError.

        Give `tries` only to an idempotent request whose body is bytes. It is then repeated with backoff after a network
        failure, or a status that means "try again later".
        """
        failures = 0
        while True:
            failures, asked = failures + 1, 0
            try:
                async with self.stream(method, url, **options) as opened:
                    response = await _read_response(opened, max_bytes, options.get("on_bytes"))
            except HttpError as error:
                if failures >= tries or not error.is_transient:
                    raise
            else:
                asked = response.retry_after
                if failures >= tries or response.status not in TRANSIENT_STATUSES or asked > RETRY_BACKOFF.longest:
                    return response
            await asyncio.sleep(max(asked, RETRY_BACKOFF.compute_delay(failures, SystemRandom())))

    @asynccontextmanager
    async def stream(
        self, method: str, url: str | URL, **options: Unpack[Options]
    ) -> AsyncIterator[aiohttp.ClientResponse]:
        """Send a request once, and yield the unread response. Raises HttpError, also while the body is being read."""
        if self._session is None:
            raise RuntimeError("the client is not open: use it as an async context manager")
        headers, proxy = options.get("headers"), options.get("proxy")
        if proxy and URL(url).scheme == "http":  # in a tunnel for HTTPS, the server would get the proxy's password
            headers = {**(headers or {}), **proxy.headers}
        try:
            async with (
                asyncio.timeout(options.get("seconds", self._timeouts.total)),
                self._session.request(
                    method,
                    url,
                    params=options.get("query"),
                    headers=headers,
                    proxy=proxy.url if proxy else None,
                    proxy_headers=proxy.headers if proxy else None,  # for CONNECT
                    data=options.get("body"),
                    expect100=options.get("expect100", False),
                    allow_redirects=False,
                ) as response,
            ):
                yield response
        except (aiohttp.ClientError, HttpProcessingError, OSError, ValueError) as error:  # TimeoutError is an OSError
            raise HttpError(error) from error

    def _build_connector(self) -> aiohttp.BaseConnector:
        if self._socket_path:
            return aiohttp.UnixConnector(self._socket_path, limit=self._connections)
        return aiohttp.TCPConnector(
            limit=self._connections,
            resolver=self._resolver,
            socket_factory=partial(open_socket, self._guard, self._timeouts.stall),
            ssl=self._tls or True,
            # Our own pods change addresses. For untrusted names, the cache keeps a stalling lookup to one thread.
            use_dns_cache=self._guard is not None,
        )


def open_socket(guard: AddressGuard | None, stall: float | None, target: aiohttp.AddrInfoType) -> socket.socket:
    """Create the socket for a resolved address. Raises PermissionError if the guard forbids it."""
    family, kind, protocol, _name, address = target
    if guard and not guard.allows(str(address[0])):
        raise PermissionError(errno.EACCES, f"{address[0]} is not a public address")
    opened = socket.socket(family, kind, protocol)
    opened.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    # aiohttp only times reads, so the kernel ends an upload that has stalled.
    options = KEEPALIVE | {"TCP_USER_TIMEOUT": int(1_000 * (stall or 0))}
    for name in options.keys() & vars(socket):  # not every system has them
        with suppress(OSError):  # and some define an option, but refuse it
            opened.setsockopt(socket.IPPROTO_TCP, getattr(socket, name), options[name])
    return opened


async def _read_response(
    opened: aiohttp.ClientResponse, max_bytes: int, on_bytes: Callable[[int], None] | None
) -> Response:
    """Read a response, and tell `on_bytes` the size of each piece.

    A successful response above `max_bytes` is a failure. An error page is cut short instead, as its status matters.
    """
    is_success = opened.status < HTTPStatus.MULTIPLE_CHOICES
    limit, size, pieces = max_bytes if is_success else max(max_bytes, MAX_ERROR_BYTES), 0, []
    while size <= limit and (piece := await opened.content.readany()):
        size += len(piece)
        pieces.append(piece)
        if on_bytes is not None:
            on_bytes(len(piece))
    if size > limit and is_success:
        raise ResponseTooLargeError(f"the response is larger than {max_bytes} bytes")
    return Response(opened.status, b"".join(pieces)[:limit], opened.headers)


class IsolatedResolver(AbstractResolver):
    """DNS resolver with its own threads. A few stalling name servers would fill the event loop's shared pool."""

    def __init__(self) -> None:
        self._threads = ThreadPoolExecutor(MAX_LOOKUPS, thread_name_prefix="dns")

    async def resolve(
        self, host: str, port: int = 0, family: socket.AddressFamily = socket.AF_INET
    ) -> list[ResolveResult]:
        loop, numeric = asyncio.get_running_loop(), socket.AI_NUMERICHOST | socket.AI_NUMERICSERV
        found = await loop.run_in_executor(self._threads, socket.getaddrinfo, host, port, family, socket.SOCK_STREAM)
        return [
            ResolveResult(hostname=host, host=str(address[0]), port=port, family=kind, proto=protocol, flags=numeric)
            for kind, _type, protocol, _name, address in found
        ]

    async def close(self) -> None:
        self._threads.shutdown(wait=False, cancel_futures=True)
