"""GET requests to the untrusted server of hosted rows, through redirects and the user's proxy, with time limits."""

import asyncio
import re
from asyncio import sleep
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from http import HTTPStatus
from math import ceil
from typing import Final

from aiohttp import ClientConnectorError, ClientHttpProxyError, ClientResponse, ClientSSLError, ConnectionTimeoutError
from yarl import URL

from zarathustra.core.errors import Invalid, Retry, ZarathustraError
from zarathustra.core.reasons import Reason
from zarathustra.core.ssrf import PRIVATE_NETWORKS
from zarathustra.formats.metadata import WEB_SCHEMES
from zarathustra.runtime.version import VERSION
from zarathustra.sdk.network.config import Network
from zarathustra.store.endpoints import is_loopback
from zarathustra.system.http_client import (
    RETRY_BACKOFF,
    TRANSIENT_STATUSES,
    AddressGuard,
    HttpClient,
    HttpError,
    Timeouts,
)
from zarathustra.system.loop_clock import get_time
from zarathustra.system.private_authority import build_user_context
from zarathustra.system.proxies import Proxy, UnusableProxyError, find_proxy
from zarathustra.system.retry_after import parse_retry_after
from zarathustra.telemetry.user_warnings import warn_user

USER_AGENT: Final = f"zarathustra/{VERSION}"
MIN_BYTES: Final = 64 << 10  # in each stall period; otherwise a host could hold a command by sending single bytes
# These limits apply to the tries since the last progress.
MAX_TRIES: Final = 7  # they span half a minute
MAX_THROTTLED_TRIES: Final = 9  # they outlast a limit per minute, even if the server names no wait
MAX_STALLS: Final = 2
MAX_WAIT_SECONDS: Final = 900  # the longest window of common rate limits
ANNOUNCED_WAIT_SECONDS: Final = 5
MAX_REDIRECTS: Final = 10
REDIRECTS: Final = frozenset({301, 302, 303, 307, 308})
CONTENT_RANGE: Final = re.compile(r"bytes[ =]([0-9]{1,18})-[0-9]{1,18}/(?:([0-9]{1,18})|\*)", re.IGNORECASE)
COMPRESSIONS: Final = frozenset({"gzip", "deflate", "br", "zstd"})
WEB_PAGE: Final = re.compile(rb"(\xef\xbb\xbf)?\s*<(!doctype|html|head|body|\?xml)", re.IGNORECASE)
CANNOT_DOWNLOAD: Final = "cannot download the hosted rows"
NEEDS_CREDENTIALS: Final = (
    "your proxy requires a valid user name and password. Set HTTPS_PROXY and HTTP_PROXY to "
    "http://USER:PASSWORD@HOST:PORT, which uses Basic authentication"
)
PROXY_REFUSES: Final = "your proxy refuses the server of the training rows. Have it allowed, or add it to NO_PROXY"
PROXY_IS_DOWN: Final = "cannot connect through your proxy. Check HTTPS_PROXY, HTTP_PROXY and ALL_PROXY"
MAY_NEED_PROXY: Final = f"{CANNOT_DOWNLOAD}. If your network requires a proxy, set HTTPS_PROXY and HTTP_PROXY"
BAD_CERTIFICATE: Final = (
    "the TLS connection for the hosted rows failed. If your company inspects traffic, set SSL_CERT_FILE to its root "
    "certificate"
)


@dataclass(frozen=True)
class Body:
    """A response's content, which starts at `offset` in a file of `file_size` bytes, if the headers give that size."""

    offset: int
    file_size: int | None
    pieces: AsyncIterator[bytes]


class Throttled(Retry):
    """A server limits our requests. `seconds` is the wait that it asks for, or zero."""

    def __init__(self, seconds: float, **details: object) -> None:
        super().__init__(Reason.UNAVAILABLE, "the server of the training rows limits requests", **details)
        self.seconds = seconds


class _RangeFailedError(Exception):
    """The response to a request for a range is of no use, but the whole file may be."""


@dataclass
class HostClient:
    """Sends each request directly, or through the proxy that the environment names for its URL."""

    linked: HttpClient  # for the server that the project's link names
    redirected: HttpClient  # for any other
    proxied: HttpClient  # it has no guard, because the user has chosen the proxy, which is usually private
    guard: AddressGuard
    stall_seconds: float
    _allowed_hosts: set[str] = field(default_factory=set)
    _warnings: set[str] = field(default_factory=set)

    @asynccontextmanager
    async def open(self, url: URL, start: int | None = None) -> AsyncIterator[Body]:
        """Yield a file's content from `start` or an earlier offset. Raises Retry or Invalid, also while it is read."""
        try:
            async with self._open_range(url, start) as body:
                yield body
        except _RangeFailedError:
            async with self._open_range(url, None) as body:
                yield body

    def warn_once(self, text: str) -> None:
        if text not in self._warnings:
            self._warnings.add(text)
            warn_user(text)

    @asynccontextmanager
    async def _open_range(self, url: URL, start: int | None) -> AsyncIterator[Body]:
        headers = {"Accept-Encoding": "identity", "User-Agent": USER_AGENT}
        if start is not None:
            headers["Range"] = f"bytes={start}-"
        try:
            async with asyncio.timeout(self.stall_seconds) as timer, self._follow_redirects(url, headers) as response:
                offset, file_size = _locate_content(response, start, url)
                yield Body(offset, file_size, self._read_pieces(response, timer))
        except TimeoutError as error:
            speed = f"less than {MIN_BYTES >> 10} KiB in {self.stall_seconds:g} seconds"
            why = f"the download of the hosted rows is too slow, with {speed}"
            raise Retry(Reason.UNAVAILABLE, why, url=url) from error

    async def _read_pieces(self, response: ClientResponse, timer: asyncio.Timeout) -> AsyncIterator[bytes]:
        received = 0
        while piece := await response.content.readany():
            received += len(piece)
            if received >= MIN_BYTES and not timer.expired():
                received = 0
                timer.reschedule(get_time() + self.stall_seconds)
            yield piece

    @asynccontextmanager
    async def _follow_redirects(self, url: URL, headers: Mapping[str, str]) -> AsyncIterator[ClientResponse]:
        location = url
        for _redirect in range(MAX_REDIRECTS + 1):
            proxy = await self._choose_proxy(location, url)
            details = {"url": url, "proxy": proxy.url} if proxy else {"url": url}
            direct = self.linked if location.origin() == url.origin() else self.redirected
            client = self.proxied if proxy else direct
            try:
                async with client.stream("GET", location, headers=headers, proxy=proxy) as response:
                    if response.status not in REDIRECTS:
                        _require_success(response, "Range" in headers, details)
                        yield response
                        return
                    # A signed URL must not be quoted again.
                    location = location.join(URL(response.headers.get("Location", ""), encoded=True))
                    if location.scheme not in WEB_SCHEMES or not location.host or not location.port:
                        raise Invalid(Reason.UNAVAILABLE, "the host redirects to something that is no web URL", url=url)
            except HttpError as error:
                raise _explain_failure(error, details) from error
        raise Invalid(Reason.UNAVAILABLE, "the host of the training rows redirects without end", url=url)

    async def _choose_proxy(self, location: URL, url: URL) -> Proxy | None:
        """Return the proxy for one hop. Raises Invalid if the guard would refuse a direct connection to that hop."""
        host = location.raw_host or ""
        if is_loopback(host):  # a proxy would reach its own machine
            return None
        try:
            proxy = find_proxy(location)
        except UnusableProxyError as error:  # such as SOCKS, which is often set where a direct connection works too
            self.warn_once(f"{error}, so the hosted rows are requested without it.")
            return None
        if proxy and host not in self._allowed_hosts:
            if not await self.guard.allows_name(host):
                raise Invalid(Reason.UNAVAILABLE, CANNOT_DOWNLOAD, url=url, cause=f"{host} is not a public address")
            self._allowed_hosts.add(host)
        return proxy


@asynccontextmanager
async def open_host_client(network: Network, stall_seconds: float) -> AsyncIterator[HostClient]:
    # A private network's server resolves its own name to loopback. A redirect must not lead to other programs there.
    link_guard = AddressGuard(network.allows_local_gateways, network.private_ranges)
    guard = AddressGuard(network.allows_local_gateways, PRIVATE_NETWORKS if network.is_private else ())
    timeouts, tls = Timeouts(stall=stall_seconds), build_user_context(warn_user)
    async with (  # some servers compress, although we ask them not to
        HttpClient(timeouts, guard=link_guard, tls=tls, decompresses=True) as linked,
        HttpClient(timeouts, guard=guard, tls=tls, decompresses=True) as redirected,
        HttpClient(timeouts, guard=None, tls=tls, decompresses=True) as proxied,
    ):
        yield HostClient(linked, redirected, proxied, guard, stall_seconds)


async def retry[T](
    attempt: Callable[[], Awaitable[T]], stall_seconds: float, has_advanced: Callable[[], bool] = lambda: False
) -> T:
    """Repeat a transfer with the HTTP client's backoff, and raise its last Retry if it has stopped advancing.

    `HttpClient.request` cannot do this, because it neither streams nor resumes.
    """
    failures, seconds_trying, seconds_asked = 0, 0.0, 0.0
    while True:
        tried_at = get_time()
        try:
            return await attempt()
        except Retry as error:
            if has_advanced():
                failures, seconds_trying, seconds_asked = 0, 0.0, 0.0
            else:
                failures += 1
                seconds_trying += get_time() - tried_at
            max_tries = MAX_THROTTLED_TRIES if isinstance(error, Throttled) else MAX_TRIES
            if failures >= max_tries or seconds_trying >= MAX_STALLS * stall_seconds:
                raise
            delay = RETRY_BACKOFF.compute_delay(failures)
            if isinstance(error, Throttled):
                seconds_asked += error.seconds
                delay = max(delay, error.seconds)
                _accept_wait(error, delay, seconds_asked)
        await sleep(delay)


def _accept_wait(error: Throttled, delay: float, seconds_asked: float) -> None:
    """Announce a long wait for a rate limit. Raises Retry if the server has asked for too much in total."""
    if seconds_asked > MAX_WAIT_SECONDS:
        why = f"{error.message}, and asks to wait for at least {ceil(error.seconds):,} more seconds"
        raise Retry(error.reason, why, **error.details) from error
    if delay >= ANNOUNCED_WAIT_SECONDS:
        warn_user(f"The server of the training rows limits requests. Trying again in {ceil(delay)} seconds.")


def reject_web_page(beginning: bytes, url: URL) -> None:
    """Raise Invalid if a file begins like HTML. Its Content-Type proves nothing, as servers guess it from the name."""
    if WEB_PAGE.match(beginning):
        why = "the server sends a web page, such as a home, sign-in or block page, instead of a file of training rows"
        raise Invalid(Reason.CID_MISMATCH, why, url=url)


def _locate_content(response: ClientResponse, start: int | None, url: URL) -> tuple[int, int | None]:
    """Return a response's offset in its file, and the file's size if the headers give it."""
    # The lengths and ranges of a compressed response count compressed bytes, and only its beginning can be decoded.
    is_compressed = response.headers.get("Content-Encoding", "").lower() in COMPRESSIONS
    if response.status == HTTPStatus.OK:
        return 0, None if is_compressed else response.content_length
    found = CONTENT_RANGE.fullmatch(response.headers.get("Content-Range", ""))
    latest_offset = 0 if is_compressed or start is None else start
    if found and int(found[1]) <= latest_offset:
        return int(found[1]), int(found[2]) if found[2] and not is_compressed else None
    if start is not None:
        raise _RangeFailedError
    raise Invalid(Reason.UNAVAILABLE, "the host sends another part of the file than the requested one", url=url)


def _require_success(response: ClientResponse, has_range: bool, details: Mapping[str, object]) -> None:
    if has_range and response.status == HTTPStatus.REQUESTED_RANGE_NOT_SATISFIABLE:
        raise _RangeFailedError
    if response.status not in (HTTPStatus.OK, HTTPStatus.PARTIAL_CONTENT):
        raise _explain_status(response.status, response.headers, details)


def _explain_status(status: int, headers: Mapping[str, str], details: Mapping[str, object]) -> ZarathustraError:
    details, seconds = {**details, "status": status}, parse_retry_after(headers)
    if status == HTTPStatus.PROXY_AUTHENTICATION_REQUIRED and "proxy" in details:
        return Invalid(Reason.UNAVAILABLE, NEEDS_CREDENTIALS, **details).with_own_remedy()
    is_transient = status in TRANSIENT_STATUSES or status >= HTTPStatus.INTERNAL_SERVER_ERROR
    may_be_rate_limit = is_transient or status == HTTPStatus.FORBIDDEN  # GitHub's rate limits use 403
    if status == HTTPStatus.TOO_MANY_REQUESTS or (may_be_rate_limit and seconds is not None):
        return Throttled(seconds or 0, **details)
    failure = Retry if is_transient else Invalid
    sender = "the host or your proxy" if "proxy" in details else "the host"
    return failure(Reason.UNAVAILABLE, f"{sender} does not serve a file of the training rows", **details)


def _explain_failure(error: HttpError, details: Mapping[str, object]) -> ZarathustraError:
    cause = error.__cause__
    if isinstance(cause, ClientHttpProxyError):  # the proxy's response to CONNECT
        explained = _explain_status(cause.status, cause.headers or {}, details)
        if isinstance(explained, Retry) or explained.has_own_remedy:
            return explained
        return Invalid(Reason.UNAVAILABLE, PROXY_REFUSES, **explained.details).with_own_remedy()
    if isinstance(cause, ClientSSLError):
        return Invalid(Reason.UNAVAILABLE, BAD_CERTIFICATE, **details, cause=error.cause).with_own_remedy()
    if not error.is_transient:
        return Invalid(Reason.UNAVAILABLE, CANNOT_DOWNLOAD, **details, cause=error.cause)
    why = CANNOT_DOWNLOAD
    if isinstance(cause, ClientConnectorError | ConnectionTimeoutError):
        why = PROXY_IS_DOWN if "proxy" in details else MAY_NEED_PROXY
    return Retry(Reason.UNAVAILABLE, why, **details, cause=error.cause)
