"""EigenLayer's AVS Node API v0.0.1, which reports a service's health to standard operator tooling.

The service's readiness conditions appear as the API's backing "services".
"""

from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from enum import StrEnum
from types import MappingProxyType
from typing import Final

from aiohttp import web

from zarathustra.runtime.health import DRAINING, Health
from zarathustra.runtime.http import serve_http
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.runtime.version import VERSION

SPEC_VERSION: Final = "v0.0.1"
VERSIONS: Final = frozenset({SPEC_VERSION, SPEC_VERSION.removeprefix("v")})  # the specification uses both forms
HEALTHY, PARTIALLY_HEALTHY, UNHEALTHY = 200, 206, 503
STARTING: Final = frozenset({"starting", "recovering"})  # reasons that count as initializing
DESCRIPTIONS: Final = MappingProxyType(
    {
        "chain": "The operator's own chain nodes",
        "bus": "The network's Kafka brokers",
        "store": "The operator's own IPFS node",
        "evaluator": "The service that scores models",
        "fold": "The aggregator's table of votes",
    }
)


class Status(StrEnum):
    """The status of a backing service, as the AVS Node API defines it."""

    UP = "Up"
    DOWN = "Down"
    INITIALIZING = "Initializing"


CODES: Final = MappingProxyType({Status.UP: HEALTHY, Status.INITIALIZING: PARTIALLY_HEALTHY, Status.DOWN: UNHEALTHY})


def list_statuses(health: Health) -> dict[str, Status]:
    """Return the state of each backing service."""
    conditions = health.get_conditions()
    return {name: _find_status(reason) for name, reason in conditions.items() if name in DESCRIPTIONS}


def find_node_code(health: Health) -> int:
    """Return the node's health as an HTTP status: 503 if stalled or stopping, 206 if not ready, otherwise 200."""
    if not health.is_live or DRAINING in health.get_unmet_conditions().values():
        return UNHEALTHY
    return HEALTHY if health.is_ready else PARTIALLY_HEALTHY


def build_node_app(service: str, health: Health) -> web.Application:
    """Build the aiohttp application that serves the AVS Node API for one service."""

    async def on_node(_request: web.Request) -> web.Response:
        return web.json_response(
            {
                "node_name": f"zarathustra-{service}",
                "spec_version": SPEC_VERSION,
                "node_version": f"v{VERSION}",
            }
        )

    async def on_health(_request: web.Request) -> web.Response:
        return web.Response(status=find_node_code(health))

    async def on_services(_request: web.Request) -> web.Response:
        services = [
            {"id": name, "name": name.capitalize(), "description": DESCRIPTIONS[name], "status": status}
            for name, status in list_statuses(health).items()
        ]
        return web.json_response({"services": services})

    async def on_service_health(request: web.Request) -> web.Response:
        status = list_statuses(health).get(request.match_info["id"])
        if status is None:
            return web.json_response({"message": "service not found"}, status=404)
        return web.Response(status=CODES[status])

    app = web.Application(middlewares=[_require_version])
    app.add_routes(
        [
            web.get("/eigen/node", on_node),
            web.get("/eigen/node/health", on_health),
            web.get("/eigen/node/services", on_services),
            web.get("/eigen/node/services/{id}/health", on_service_health),
        ]
    )
    return app


@asynccontextmanager
async def serve_node_api(runtime: Runtime, listen: str) -> AsyncIterator[int]:
    """Serve the AVS Node API on `listen`, and yield the port."""
    async with serve_http(build_node_app(runtime.service, runtime.health), listen) as port:
        runtime.log.info("Node API started", http_port=port)
        yield port


def _find_status(reason: str | None) -> Status:
    if reason is None:
        return Status.UP
    return Status.INITIALIZING if reason in STARTING else Status.DOWN


@web.middleware
async def _require_version(
    request: web.Request, handler: Callable[[web.Request], Awaitable[web.StreamResponse]]
) -> web.StreamResponse:
    """Respond with 404 to an unsupported API version. A request without a version gets the latest."""
    if request.query.get("version", SPEC_VERSION) not in VERSIONS:
        return web.json_response({"message": "API version not found"}, status=404)
    return await handler(request)
