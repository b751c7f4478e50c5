"""The gateway's public routes for its peers.

    GET /v1/gateway                                        the handshake
    GET /v1/records?scope=local|all&after=CURSOR&wait=25   a page of records, as soon as there is one

They need no login. Past its limits on waiting polls, the gateway responds without waiting. It does not refuse, because
an attacker with many addresses could then keep our operator's votes from the peers.
"""

from collections.abc import Callable, Mapping
from contextlib import ExitStack, suppress
from dataclasses import asdict, replace
from typing import Final

from aiohttp import web

from services.gateway.records.pages import CURSOR, MAX_WAIT_SECONDS, RECORDS_PATH, Scope
from services.gateway.records.site import Site
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.gateways.handshake import HANDSHAKE_PATH, Handshake
from zarathustra.runtime.rate_limits.per_client import MINUTE, ConcurrencyLimiter, RateLimiter, is_proxy, name_client
from zarathustra.runtime.web.body import find_status
from zarathustra.runtime.web.problems import PROBLEM_TYPE, describe_problem

MAX_WAITING: Final = 512  # each holds a socket, and a process often has only 1,024
MAX_WAITING_OF_CLIENT: Final = 16
REQUESTS_PER_MINUTE: Final = 3_000  # for each address
BYTES_PER_MINUTE: Final = 64 << 20  # twice what a peer's two feeds read, with their bursts


def build_handshake_route(handshake: Handshake, is_ready: Callable[[], bool] = lambda: True) -> web.RouteDef:
    """Build the route at which peers and clients check that this gateway is the one that the chain names."""

    async def on_handshake(_request: web.Request) -> web.Response:
        return web.json_response(replace(handshake, is_ready=is_ready()).to_json())

    return web.get(HANDSHAKE_PATH, on_handshake)


class RecordRoutes:
    """Serves the record log to peers, within limits for each IP address."""

    def __init__(self, site: Site, address_header: str | None) -> None:
        self._site = site
        self._address_header = address_header
        self._requests = RateLimiter(REQUESTS_PER_MINUTE)
        self._bytes = RateLimiter(BYTES_PER_MINUTE)
        self._client_slots = ConcurrencyLimiter(MAX_WAITING_OF_CLIENT)
        self._waiting = 0
        site.runtime.metrics.gauge("waiting_polls", "Peers' polls that wait for a record").set_function(
            lambda: self._waiting
        )
        self._polled_at_ms = site.runtime.now_ms()
        age = site.runtime.metrics.gauge("inbound_poll_age_seconds", "Time since a peer last polled this gateway")
        age.set_function(lambda: (site.runtime.now_ms() - self._polled_at_ms) / 1000)

    def build_route(self) -> web.RouteDef:
        return web.get(RECORDS_PATH, self.on_records)

    async def on_records(self, request: web.Request) -> web.Response:
        client = name_client(request, self._address_header)
        return await self.respond(None if is_proxy(client) else client, request.query)

    async def respond(self, client: str | None, query: Mapping[str, str]) -> web.Response:
        """Return the page that a client asks for, or an error response. An unknown client has no limits."""
        try:
            if client:
                self._requests.take(client)
            page = await self._read(client, *_parse_query(query))
            if client:
                self._bytes.take(client, len(page))
        except Invalid as error:
            status = find_status(error)
            headers = {"Retry-After": str(int(MINUTE))} if error.reason is Reason.TOO_MANY_REQUESTS else {}
            problem = asdict(describe_problem(error.reason, status, error.message))
            return web.json_response(problem, status=status, headers=headers, content_type=PROBLEM_TYPE)
        self._site.traffic.labels(direction="sent").inc(len(page))
        return web.Response(body=page, content_type="application/json", headers={"Cache-Control": "no-store"})

    async def _read(self, client: str | None, cursor: str, scope: Scope, wait: int) -> bytes:
        self._polled_at_ms = self._site.runtime.now_ms()
        with ExitStack() as slot:
            may_wait = False
            with suppress(Invalid):
                if client:
                    slot.enter_context(self._client_slots.hold(client))
                may_wait = self._waiting < MAX_WAITING
            self._waiting += 1
            try:
                return await self._site.log.read(cursor, scope, wait_seconds=wait if may_wait else 0)
            finally:
                self._waiting -= 1


def _parse_query(query: Mapping[str, str]) -> tuple[str, Scope, int]:
    cursor, scope, wait = query.get("after", ""), query.get("scope", Scope.LOCAL), query.get("wait", "0")
    if scope not in {*Scope}:
        raise Invalid(Reason.BAD_ARGUMENT, "scope must be local or all")
    if not (wait.isascii() and wait.isdecimal() and len(wait) <= 3):
        raise Invalid(Reason.BAD_ARGUMENT, f"wait must be a number of seconds, of which {MAX_WAIT_SECONDS} are used")
    return cursor if CURSOR.fullmatch(cursor) else "", Scope(scope), min(int(wait), MAX_WAIT_SECONDS)
