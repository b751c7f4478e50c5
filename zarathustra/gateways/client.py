"""HTTP client for gateways, whose URLs and responses are untrusted.

It connects only to public addresses over HTTPS, follows no redirects, decompresses nothing, keeps no cookies, and
limits every response in size and time. It sends a gateway nothing before the handshake matches the chain.
"""

import asyncio
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from http import HTTPStatus
from typing import Final, Protocol, Self, Unpack

from zarathustra.core.bounded_dict import BoundedDict
from zarathustra.core.digests import Domain
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.ssrf import IpNetwork
from zarathustra.formats.strict_json import parse_object
from zarathustra.gateways.directory import Peer
from zarathustra.gateways.handshake import HANDSHAKE_PATH, MAX_HANDSHAKE_BYTES, Handshake, confirm_peer, parse_handshake
from zarathustra.system import http_client
from zarathustra.system.http_client import AddressGuard, HttpClient, HttpError, Options, Timeouts

HANDSHAKE_SECONDS: Final = 10.0
HANDSHAKE_VALID_SECONDS: Final = 600.0
MAX_HANDSHAKES: Final = 1_024  # an operator can change its URL at every block
MAX_PROBLEM_BYTES: Final = 4_096
STALL_SECONDS: Final = 120.0  # longer than a long poll, and than a gateway takes to validate an upload


class Response(http_client.Response):
    """A gateway's complete response, with any status."""

    @property
    def reason(self) -> Reason | None:
        """The known reason code in an error response. A gateway's other text is never displayed."""
        with suppress(Invalid, KeyError):
            return Reason.from_code(str(parse_object(self.body, max_bytes=MAX_PROBLEM_BYTES).get("reason")))
        return None

    @property
    def is_not_found(self) -> bool:
        """Whether the gateway itself, and not a proxy in front of it, says that it lacks a file or block."""
        return self.status == HTTPStatus.NOT_FOUND and self.reason is Reason.NOT_FOUND


class PeerClient(Protocol):
    """The part of `GatewayClient` that downloads use."""

    async def verify(self, peer: Peer) -> Peer: ...

    async def request(
        self, peer: Peer, method: str, path: str, *, max_bytes: int, **options: Unpack[Options]
    ) -> Response: ...


class GatewayClient:
    """Sends requests to the gateways of one deployment. Open it with `async with`. Safe for concurrent use.

    `may_be_local` also allows loopback addresses, and `networks` allows these address ranges. Either of them allows
    plain HTTP. `internal_urls` replaces published URLs, for gateways that run on the caller's own server.

    All methods raise Retry(GATEWAY_FAILED), or Retry(WRONG_GATEWAY) if the handshake does not match.
    """

    def __init__(
        self,
        domain: Domain,
        *,
        may_be_local: bool = False,
        networks: Sequence[IpNetwork] = (),
        internal_urls: Mapping[str, str] | None = None,
    ) -> None:
        self._internal_urls = internal_urls or {}
        self._domain = domain
        self._allows_http = may_be_local or bool(networks)
        # No limit on connections: otherwise stalling peers could hold them all.
        self._http = HttpClient(Timeouts(stall=STALL_SECONDS), guard=AddressGuard(may_be_local, networks))
        self._handshakes = BoundedDict[str, tuple[float, Handshake]](MAX_HANDSHAKES)  # with their expiry times

    async def __aenter__(self) -> Self:
        await self._http.__aenter__()
        return self

    async def __aexit__(self, *_: object) -> None:
        await self._http.__aexit__()

    async def verify(self, peer: Peer, *, tries: int = 1) -> Peer:
        """Check a peer's handshake, and return the peer with only its confirmed operators. Count this peer's stake."""
        now = asyncio.get_running_loop().time()
        expiry, handshake = self._handshakes.get(peer.url, (now, None))
        if handshake is None or now >= expiry:
            expiry, handshake = now + HANDSHAKE_VALID_SECONDS, await self.fetch_handshake(peer, tries)
        self._handshakes.pop(peer.url, None)  # a mismatch is not cached, because its operator will correct it
        confirmed = confirm_peer(peer, handshake, self._domain)
        self._handshakes[peer.url] = expiry, handshake
        return confirmed

    async def request(
        self, peer: Peer, method: str, path: str, *, max_bytes: int, tries: int = 1, **options: Unpack[Options]
    ) -> Response:
        """Check the handshake, and then send a request like `HttpClient.request`."""
        await self.verify(peer, tries=tries)
        with self._reach(peer) as url:
            response = await self._http.request(method, url + path, max_bytes=max_bytes, tries=tries, **options)
        return Response(response.status, response.body, response.headers)

    async def fetch_handshake(self, peer: Peer, tries: int) -> Handshake:
        """Request a peer's handshake, without the cache and without comparing it with the chain."""
        with self._reach(peer) as url:
            response = await self._http.request(
                "GET", url + HANDSHAKE_PATH, max_bytes=MAX_HANDSHAKE_BYTES, tries=tries, seconds=HANDSHAKE_SECONDS
            )
        if response.status != HTTPStatus.OK:
            raise Retry(Reason.GATEWAY_FAILED, "the handshake was refused", url=peer.url, status=response.status)
        try:
            return parse_handshake(response.body)
        except Invalid as error:
            raise Retry(Reason.WRONG_GATEWAY, "the server at this URL is not a gateway", url=peer.url) from error

    @contextmanager
    def _reach(self, peer: Peer) -> Iterator[str]:
        """Yield the URL to call. Plain HTTP on a public network and a failed request raise Retry(GATEWAY_FAILED)."""
        url = peer.url
        if not (url.startswith("https://") or self._allows_http):
            raise Retry(Reason.GATEWAY_FAILED, "a gateway on a public network must use HTTPS", url=url)
        try:
            yield self._internal_urls.get(url, url)
        except HttpError as error:
            if error.is_timeout:
                raise Retry(Reason.GATEWAY_FAILED, "the gateway did not respond in time", url=url) from error
            if error.is_too_large:
                raise Retry(Reason.GATEWAY_FAILED, "the gateway's response is too large", url=url) from error
            self._handshakes.pop(url, None)  # another server may be at this URL when it responds again
            raise Retry(Reason.GATEWAY_FAILED, "the gateway cannot be reached", url=url, cause=error.cause) from error
