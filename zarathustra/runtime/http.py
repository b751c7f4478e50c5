"""The HTTP server of every service: /livez, /readyz, /metrics, and the routes that a service adds."""

import asyncio
from collections.abc import AsyncIterator, Iterable
from contextlib import asynccontextmanager, closing
from functools import partial
from http import HTTPStatus
from typing import cast

from aiohttp import web
from aiohttp.typedefs import Middleware

from zarathustra.core.errors import Invalid, Outage
from zarathustra.core.formatting.sentences import capitalize
from zarathustra.core.reasons import Reason
from zarathustra.runtime.health import Health
from zarathustra.runtime.rate_limits.connections import ConnectionLimit
from zarathustra.telemetry.metrics import Metrics

MAX_BODY_BYTES = 64 * 1024  # requests are small; a larger body is an attempt to fill memory
BACKLOG = 128
MAX_PORT = 65_535
SHUTDOWN_SECONDS = 2.0


def build_app(
    health: Health,
    metrics: Metrics,
    routes: Iterable[web.RouteDef] = (),
    *,
    middlewares: Iterable[Middleware] = (),
    max_body_bytes: int = MAX_BODY_BYTES,
) -> web.Application:
    """Build the service's application. `middlewares` apply to every route, also to /livez, /readyz and /metrics."""

    async def on_livez(_request: web.Request) -> web.Response:
        standing = health.get_stalled_loops()
        return web.json_response({"alive": not standing, "standing_for_s": standing}, status=503 if standing else 200)

    async def on_readyz(_request: web.Request) -> web.Response:
        body = {"ready": health.is_ready, "waiting_for": health.get_unmet_conditions(), "roles": health.get_roles()}
        return web.json_response(body, status=200 if health.is_ready else 503)

    async def on_metrics(_request: web.Request) -> web.Response:
        metrics.ready.set(health.is_ready)
        metrics.waiting_for.clear()
        stalled = dict.fromkeys(health.get_stalled_loops(), "stalled")
        for dependency, reason in (stalled | health.get_unmet_conditions()).items():
            metrics.waiting_for.labels(dependency=dependency, reason=reason).set(1)
        return web.Response(body=metrics.render(), headers={"Content-Type": "text/plain; version=0.0.4"})

    app = web.Application(middlewares=tuple(middlewares), client_max_size=max_body_bytes)
    app.add_routes([web.get("/livez", on_livez), web.get("/readyz", on_readyz), web.get("/metrics", on_metrics)])
    app.add_routes(routes)
    return app


@asynccontextmanager
async def serve_http(app: web.Application, listen: str, *, max_connections: int | None = None) -> AsyncIterator[int]:
    """Serve `app` on `listen` and yield the port. Example: "127.0.0.1:9100"; port 0 selects a free port."""
    host, port = parse_listen(listen)
    limit = ConnectionLimit(max_connections) if max_connections else None
    if limit:
        app.middlewares.append(limit.note_request)
    runner = web.AppRunner(app, access_log=None, shutdown_timeout=SHUTDOWN_SECONDS)
    await runner.setup()
    try:
        server = cast(web.Server, runner.server)
        accept = partial(limit.accept, server) if limit else server
        with closing(await asyncio.get_running_loop().create_server(accept, host, port, backlog=BACKLOG)) as listener:
            yield listener.sockets[0].getsockname()[1]
    finally:
        await runner.cleanup()


def respond_with_outage(request: web.Request, outage: Outage) -> web.Response:
    """Build the 503 response that names an outage's cause: a sentence for a browser, and a problem for a program."""
    status = HTTPStatus.SERVICE_UNAVAILABLE
    headers = {"Access-Control-Allow-Origin": "*", "Cache-Control": "no-store"}
    if "text/html" in request.headers.get("Accept", ""):
        return web.Response(status=status, text=f"{capitalize(outage.message)}.", headers=headers)
    body = {"message": outage.message, "status": status}  # with a `reason`, clients would give up a resumable upload
    return web.json_response(body, status=status, content_type="application/problem+json", headers=headers)


def parse_listen(listen: str) -> tuple[str, int]:
    """Split "host:port". Raises Invalid(BAD_SETTING)."""
    host, _, port = listen.rpartition(":")
    if not host or not port.isdecimal() or int(port) > MAX_PORT:
        raise Invalid(Reason.BAD_SETTING, "listen address is not host:port", listen=listen)
    return host.strip("[]"), int(port)
