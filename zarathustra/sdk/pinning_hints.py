"""Tell a pinning service and the own IPFS node where to find each other: the API's "provider hints".

Without them the service looks for the file in the network's routing table. That takes long, and a node behind a router
may not be in it. The hints only help: whatever of them fails is left out.
"""

import asyncio
from typing import Any, Final

import aiohttp

from zarathustra.core.errors import Invalid
from zarathustra.core.ssrf import may_reach
from zarathustra.formats.strict_json import parse_object
from zarathustra.store.endpoints import rpc_endpoint
from zarathustra.store.fetch import read_bounded
from zarathustra.telemetry.log import get_logger

MAX_HINTS: Final = 20  # the API allows no more addresses in either direction
HINT_SECONDS: Final = 10.0  # an address that does not answer must not use up the time to reveal
MAX_ANSWER_BYTES: Final = 1 << 18


async def fetch_origins(ipfs_api_url: str) -> list[str]:
    """Return the own node's addresses, public ones first; none when it does not tell them."""
    answer = await _ask(ipfs_api_url, "id")
    addresses = answer.get("Addresses")
    known = [item for item in addresses if isinstance(item, str)] if isinstance(addresses, list) else []
    return sorted(dict.fromkeys(known), key=lambda address: not _is_public(address))[:MAX_HINTS]


async def connect_to(ipfs_api_url: str, delegates: Any) -> None:
    """Connect the own node to the service's nodes, as far as they answer. `delegates`: as the service sent them."""
    known = [item for item in delegates if isinstance(item, str)] if isinstance(delegates, list) else []
    await asyncio.gather(*(_ask(ipfs_api_url, "swarm/connect", arg=address) for address in known[:MAX_HINTS]))


async def _ask(ipfs_api_url: str, command: str, **arguments: str) -> dict[str, Any]:
    """Return the own node's answer, empty when there is none."""
    url = f"{rpc_endpoint(ipfs_api_url).base}/api/v0/{command}"
    try:
        # A session of its own: the service's has the access token, which is nobody else's business.
        async with (
            asyncio.timeout(HINT_SECONDS),
            aiohttp.ClientSession() as session,
            session.post(url, params=arguments, allow_redirects=False, raise_for_status=True) as response,
        ):
            return parse_object(await read_bounded(response, MAX_ANSWER_BYTES), max_bytes=MAX_ANSWER_BYTES)
    except (aiohttp.ClientError, TimeoutError, OSError, Invalid) as error:
        get_logger(component="pinning").debug("Hint left out", command=command, error=type(error).__name__, **arguments)
        return {}


def _is_public(address: str) -> bool:
    """Return whether others reach a multiaddr such as /ip4/203.0.113.1/tcp/4001/p2p/12D3…"""
    _, protocol, host, *_ = [*address.split("/"), "", "", ""]
    return protocol.startswith("dns") or may_reach(host, may_be_local=False)
