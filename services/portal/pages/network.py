"""The pages about the network: its status and contracts, and its operators."""

from functools import partial
from typing import Any

from aiohttp import web
from sqlalchemy.ext.asyncio import AsyncConnection

from services.portal.agreement import Agreement
from services.portal.api.endpoints import Question
from services.portal.pages.server import PageServer
from services.portal.projection.reads import queries
from services.portal.projection.reads.conduct import read_conduct
from services.portal.projection.reads.pulse import read_verdict_stats
from zarathustra.chain.deployments.addresses import format_checksum
from zarathustra.chain.port import Deployment
from zarathustra.core.types import Address


def build_routes(
    server: PageServer, deployment: Deployment, agreement: Agreement, *, has_network: bool
) -> list[web.RouteDef]:
    """Build the routes of the network status page and the operator pages.

    `has_network` says whether the portal offers the network configuration file for download.
    """
    contracts = {
        name: format_checksum(Address(value)) for name, value in vars(deployment).items() if isinstance(value, bytes)
    }

    async def find_network(connection: AsyncConnection, _asked: Question) -> dict[str, Any]:
        return {
            "chain_id": deployment.chain_id,
            "contracts": contracts,
            "agreement": agreement,
            "stats": await queries.read_stats(connection),
            "pulse": await read_verdict_stats(connection),
            "has_network": has_network,
        }

    return [
        web.get("/operators", server.show("operators.html", find_operators, has_parts=True)),
        web.get("/operators/{operator}", server.show("operator.html", partial(find_conduct, deployment))),
        web.get("/network", server.show("network.html", find_network)),
    ]


async def find_operators(connection: AsyncConnection, asked: Question) -> dict[str, Any]:
    return {"operators": await queries.list_operators(connection, asked.part)}


async def find_conduct(deployment: Deployment, connection: AsyncConnection, asked: Question) -> dict[str, Any]:
    return {"conduct": await read_conduct(connection, asked.get_bytes("operator", 20), deployment.get_release)}
