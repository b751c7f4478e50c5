"""HTTP client for gateways, whose URLs and responses are untrusted.

It connects only to public addresses over HTTPS, follows no redirects, decompresses nothing, keeps no cookies, and
limits every response in size and time. It sends a gateway nothing before the handshake matches the chain.
"""

import asyncio
from collections.abc import AsyncIterable, AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from http import HTTPStatus
from typing import Final, Self

import aiohttp
from aiohttp.http_exceptions import HttpProcessingError
from yarl import URL

from zarathustra.core.bounded_dict import BoundedDict
from zarathustra.core.digests import Domain
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.ssrf import IpNetwork
from zarathustra.formats.strict_json import parse_object
from zarathustra.gateways.directory import Peer
from zarathustra.gateways.handshake import HANDSHAKE_PATH, MAX_HANDSHAKE_BYTES, Handshake, confirm_peer, parse_handshake
from zarathustra.runtime.web.connector import IsolatedResolver, build_guarded_connector
from zarathustra.store.fetch import read_bounded

HANDSHAKE_SECONDS: Final = 10.0
HANDSHAKE_VALID_SECONDS: Final = 600.0
MAX_HANDSHAKES: Final = 1_024  # an operator can change its URL at every block
MAX_PROBLEM_BYTES: Final = 4_096
MAX_CAUSE: Final = 200

Body = bytes | AsyncIterable[bytes]


@dataclass(frozen=True)
class Response:
    """A gateway's complete response, with any status."""

    status: int
    body: bytes

    @property
    def is_success(self) -> bool:
        return HTTPStatus.OK <= self.status < HTTPStatus.MULTIPLE_CHOICES

    @property
    def reason(self) -> Reason | None:
        """The known reason code in an error response. A gateway's other text is never displayed."""
        with suppress(Invalid, KeyError):
            return Reason.from_code(str(parse_object(self.body, max_bytes=MAX_PROBLEM_BYTES).get("reason")))
        return None


class GatewayClient:
    """Sends requests to the gateways of one deployment. Open it with `async with`. Safe for concurrent use.

    `may_be_local` also allows loopback addresses, and `networks` allows these address ranges. Either of them allows
    plain HTTP. All methods raise Retry(GATEWAY_FAILED), or Retry(WRONG_GATEWAY) if the handshake does not match.
    """

    def __init__(self, domain: Domain, *, may_be_local: bool = False, networks: Sequence[IpNetwork] = ()) -> None:
        self._domain = domain
        self._may_be_local = may_be_local
        self._networks = networks
        self._handshakes = BoundedDict[str, tuple[float, Handshake]](MAX_HANDSHAKES)  # with their expiry times

    async def __aenter__(self) -> Self:
        self._resolver = IsolatedResolver()
        # No limit on connections: otherwise stalling peers could hold them all.
        connector = build_guarded_connector(
            may_be_local=self._may_be_local, networks=self._networks, limit=0, resolver=self._resolver
        )
        self._session = aiohttp.ClientSession(
            connector=connector,
            auto_decompress=False,
            cookie_jar=aiohttp.DummyCookieJar(),
            headers={"Accept-Encoding": "identity"},
            timeout=aiohttp.ClientTimeout(total=None),
        )
        return self

    async def __aexit__(self, *_: object) -> None:
        await self._session.close()
        await self._resolver.close()

    async def verify(self, peer: Peer) -> Peer:
        """Check a peer's handshake, and return the peer with only its confirmed operators. Count this peer's stake."""
        now = asyncio.get_running_loop().time()
        expiry, handshake = self._handshakes.get(peer.url, (now, None))
        if handshake is None or now >= expiry:
            expiry, handshake = now + HANDSHAKE_VALID_SECONDS, await self._fetch_handshake(peer)
        self._handshakes.pop(peer.url, None)  # a mismatch is not cached, because its operator will correct it
        confirmed = confirm_peer(peer, handshake, self._domain)
        self._handshakes[peer.url] = expiry, handshake
        return confirmed

    async def request(
        self,
        peer: Peer,
        method: str,
        path: str,
        *,
        max_bytes: int,
        seconds: float,
        query: Mapping[str, str] | None = None,
        body: Body | None = None,
        headers: Mapping[str, str] | None = None,
    ) -> Response:
        """Send a request, and read a response of at most `max_bytes` within `seconds`, not counting the handshake."""
        async with self.stream(peer, method, path, seconds=seconds, query=query, body=body, headers=headers) as opened:
            return await _read(peer, opened, max_bytes if opened.ok else max(max_bytes, MAX_PROBLEM_BYTES))

    @asynccontextmanager
    async def stream(
        self,
        peer: Peer,
        method: str,
        path: str,
        *,
        seconds: float,
        query: Mapping[str, str] | None = None,
        body: Body | None = None,
        headers: Mapping[str, str] | None = None,
    ) -> AsyncIterator[aiohttp.ClientResponse]:
        """Send a request, and yield the unread response. `seconds` limits the whole block; the caller limits bytes."""
        await self.verify(peer)
        async with self._send(peer, method, path, seconds=seconds, query=query, body=body, headers=headers) as opened:
            yield opened

    async def _fetch_handshake(self, peer: Peer) -> Handshake:
        async with self._send(peer, "GET", HANDSHAKE_PATH, seconds=HANDSHAKE_SECONDS) as opened:
            response = await _read(peer, opened, MAX_HANDSHAKE_BYTES)
        if response.status != HTTPStatus.OK:
            raise Retry(Reason.GATEWAY_FAILED, "the handshake was refused", url=peer.url, status=response.status)
        try:
            return parse_handshake(response.body)
        except Invalid as error:
            raise Retry(Reason.WRONG_GATEWAY, "the server at this URL is not a gateway", url=peer.url) from error

    @asynccontextmanager
    async def _send(
        self,
        peer: Peer,
        method: str,
        path: str,
        *,
        seconds: float,
        query: Mapping[str, str] | None = None,
        body: Body | None = None,
        headers: Mapping[str, str] | None = None,
    ) -> AsyncIterator[aiohttp.ClientResponse]:
        if not (peer.url.startswith("https://") or self._may_be_local or self._networks):
            raise Retry(Reason.GATEWAY_FAILED, "a gateway on a public network must use HTTPS", url=peer.url)
        try:
            url = URL(peer.url + path).with_query(query)
            async with (
                asyncio.timeout(seconds),
                self._session.request(method, url, data=body, headers=headers, allow_redirects=False) as response,
            ):
                yield response
        except TimeoutError as error:
            raise Retry(Reason.GATEWAY_FAILED, "the gateway did not respond in time", url=peer.url) from error
        except (aiohttp.ClientError, HttpProcessingError, ValueError) as error:
            self._handshakes.pop(peer.url, None)  # another server may be at this URL when it responds again
            cause = ascii(str(error))[:MAX_CAUSE]  # the server may have written it, and a terminal shows it
            raise Retry(Reason.GATEWAY_FAILED, "the gateway cannot be reached", url=peer.url, cause=cause) from error


async def _read(peer: Peer, response: aiohttp.ClientResponse, max_bytes: int) -> Response:
    body = await read_bounded(response, max_bytes)
    if len(body) > max_bytes:
        raise Retry(Reason.GATEWAY_FAILED, "the gateway's response is too large", url=peer.url, limit=max_bytes)
    return Response(response.status, body)
