"""Tries an operator's RPC URLs before it stakes, with the check that its services make when they start."""

import asyncio
import re
from dataclasses import dataclass
from typing import Final
from urllib.parse import urlsplit

from zarathustra.chain.deployments.deployment import DeploymentRecord
from zarathustra.chain.deployments.wiring import validate_deployment
from zarathustra.chain.nodes.rpc import HttpRpc
from zarathustra.core.errors import ZarathustraError
from zarathustra.core.reasons import Reason
from zarathustra.runtime.settings import Secret

_CONTAINER_HOST: Final = re.compile(r"[\w-]+|.+\.(svc|cluster\.local|docker\.internal)\.?")
_NO_RESPONSE: Final = frozenset({Reason.RPC_UNREACHABLE, Reason.RPC_TIMEOUT})


@dataclass(frozen=True)
class NodeFault:
    """The reason why an RPC node failed. `text` omits the URL, which can contain an API key."""

    text: str
    may_be_internal: bool = False  # it did not respond, and has a name that only containers resolve


async def probe_nodes(urls: Secret, record: DeploymentRecord) -> list[NodeFault]:
    """Try each of the comma-separated URLs alone, because failover would hide a broken one."""
    probes = [_probe(number, url, record) for number, url in enumerate(urls.reveal_list(), start=1)]
    return [fault for fault in await asyncio.gather(*probes) if fault] if probes else [NodeFault("no URL is given")]


async def _probe(number: int, url: str, record: DeploymentRecord) -> NodeFault | None:
    try:
        async with HttpRpc([url]) as rpc:
            await validate_deployment(rpc, record)
    except ZarathustraError as error:
        is_internal = error.reason in _NO_RESPONSE and _CONTAINER_HOST.fullmatch(urlsplit(url).hostname or "")
        return NodeFault(f"RPC URL {number}: {error}", bool(is_internal))
    return None
