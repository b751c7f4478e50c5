"""HTTP behaviour shared by all routes: security and caching headers, rate limits, and error responses."""

import hashlib
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from typing import Any, Final

import msgspec
from aiohttp import web
from aiohttp.typedefs import Handler, Middleware
from yarl import URL

from services.portal.api.cache import SingleFlightCache
from zarathustra.core.errors import Invalid, Retry
from zarathustra.runtime.rate_limits.fair_semaphore import FairSemaphore
from zarathustra.runtime.rate_limits.per_client import name_site
from zarathustra.runtime.web.body import find_status
from zarathustra.runtime.web.problems import (
    PROBLEM_TYPE,
    Problem,
    describe_problem,
    describe_routing_error,
    list_allowed,
)

API: Final = "/v1/"
JSON: Final = "application/json"
BINARY: Final = "application/octet-stream"
PACKET_BYTES: Final = 1_400  # a smaller response fits in one packet, so compression gains nothing
CHUNK_BYTES: Final = 1 << 16
RETRY_AFTER: Final = {429: "60", 503: "5"}  # seconds, by status
MAX_ANSWERED: Final = 5  # concurrent requests: half of the database's read connections
# Health probes and metrics are exempt from the rate limit.
UNCOUNTED: Final = frozenset({"/livez", "/readyz", "/metrics"})


def build_policy(*reachable: str) -> str:
    """Build a Content Security Policy that loads only our own files, and may also connect to `reachable` origins."""
    connect = " ".join(("'self'", *reachable))
    return (
        f"default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src {connect}; "
        "base-uri 'none'; form-action 'self'; frame-ancestors 'none'"
    )


HEADERS: Final = {
    "Content-Security-Policy": build_policy(),
    "X-Content-Type-Options": "nosniff",
    "Referrer-Policy": "no-referrer",
    "Cross-Origin-Opener-Policy": "same-origin",
}

Bodies = SingleFlightCache[str, bytes]
"""The cache of response bodies, by path and query."""

TakeShare = Callable[[web.Request], None]
"""Count a request. Raises Invalid(TOO_MANY_REQUESTS) if its client exceeds the rate limit."""

ShowProblem = Callable[[Problem], bytes]
"""Render an error page."""


def respond(request: web.Request, body: bytes, content_type: str) -> web.Response:
    """Build a response with an ETag, or a 304 response if the client already has this body."""
    tag = hashlib.sha256(body).hexdigest()[:32]
    if is_known(request, tag):
        return web.Response(status=304, headers=build_cache_headers(tag))
    response = web.Response(body=body, content_type=content_type, charset="utf-8", headers=build_cache_headers(tag))
    if len(body) > PACKET_BYTES:
        response.enable_compression()  # safe from length attacks, because all content is public
        response.headers["Vary"] = "Accept-Encoding"
        response.force_close()  # aiohttp keeps an idle connection's last response in memory for up to an hour
    return response


async def stream(request: web.Request, body: bytes, headers: Mapping[str, str]) -> web.StreamResponse:
    """Send a large body in chunks, or each slow client would hold a whole copy in its socket's buffer."""
    response = web.StreamResponse(headers={**HEADERS, **headers})
    response.content_length = len(body)
    with suppress(ConnectionError):
        await response.prepare(request)
        for start in () if request.method == "HEAD" else range(0, len(body), CHUNK_BYTES):
            await response.write(body[start : start + CHUNK_BYTES])
    return response


def build_cache_headers(tag: str) -> dict[str, str]:
    """Return the headers that let a client cache a response, but require it to revalidate."""
    return {"ETag": f'"{tag}"', "Cache-Control": "no-cache"}


def is_known(request: web.Request, tag: str) -> bool:
    """Return whether the request's `If-None-Match` header matches an ETag."""
    return any(known.value in (tag, "*") for known in request.if_none_match or ())


def take_turns(routes: Iterable[web.RouteDef], name_reader: Callable[[web.Request], str]) -> list[web.RouteDef]:
    """Limit the routes' concurrency, and serve waiting clients round-robin.

    Some responses take seconds, and the rate limit still allows each client ten requests a second.
    """
    turns = FairSemaphore(MAX_ANSWERED)

    def limit_concurrency(handler: Any) -> Handler:
        async def handle_when_slot_is_free(request: web.Request) -> web.StreamResponse:
            async with turns.take(1, name_site(name_reader(request))):
                response: web.StreamResponse = await handler(request)
                return response

        return handle_when_slot_is_free

    return [web.get(route.path, limit_concurrency(route.handler)) for route in routes]


def build_middlewares(take_share: TakeShare, show_problem: ShowProblem) -> tuple[Middleware, ...]:
    """Build the middlewares for headers, rate limits and errors. Errors are JSON in the API, and HTML elsewhere."""

    @web.middleware
    async def add_headers(request: web.Request, handler: Handler) -> web.StreamResponse:
        response = await handler(request)
        if not response.prepared:
            response.headers.update({**HEADERS, **response.headers})
            if request.path.startswith(API):
                response.headers["Access-Control-Allow-Origin"] = "*"  # the API is public and read-only
        return response

    @web.middleware
    async def handle_errors(request: web.Request, handler: Handler) -> web.StreamResponse:
        try:
            if request.path not in UNCOUNTED:
                take_share(request)
            return await handler(request)
        except Invalid as error:
            problem = describe_problem(error.reason, find_status(error), error.message)
        except Retry as error:
            problem = describe_problem(error.reason, 503, error.message)
        except web.HTTPException as error:
            if error.status < 400:
                raise
            response = _render_error(request, describe_routing_error(error, request.method), show_problem)
            response.headers.update(list_allowed(error))
            return response
        return _render_error(request, problem, show_problem)

    return add_headers, handle_errors, _ignore_trailing_slash


@web.middleware
async def _ignore_trailing_slash(request: web.Request, handler: Handler) -> web.StreamResponse:
    """Redirect a path that has no route, and ends in a slash, to the same path without it."""
    url = request.rel_url
    path = "/" + url.raw_path.strip("/\\")  # a browser would take two leading slashes for another host
    if request.match_info.http_exception and url.raw_path.endswith("/") and path != url.raw_path:
        raise web.HTTPPermanentRedirect(URL.build(path=path, query_string=url.raw_query_string, encoded=True))
    return await handler(request)


def _render_error(request: web.Request, problem: Problem, show_problem: ShowProblem) -> web.Response:
    headers = {"Cache-Control": "no-store"}
    if problem.status in RETRY_AFTER:
        headers["Retry-After"] = RETRY_AFTER[problem.status]
    if request.path.startswith(API):
        body, content_type = msgspec.json.encode(problem), PROBLEM_TYPE
    else:
        body, content_type = show_problem(problem), "text/html"
    return web.Response(body=body, status=problem.status, content_type=content_type, charset="utf-8", headers=headers)
