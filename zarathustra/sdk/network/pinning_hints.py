"""Provider hints: tells a pinning service and the user's IPFS node each other's addresses.

Without hints, the service looks for the file in the DHT. That is slow, and may miss a node behind NAT. Hints are
optional, so failures are ignored.
"""

import asyncio
from typing import Any, Final

import aiohttp

from zarathustra.core.errors import Invalid
from zarathustra.core.ssrf import is_allowed_host
from zarathustra.formats.strict_json import parse_object
from zarathustra.store.endpoints import rpc_endpoint
from zarathustra.store.fetch import read_bounded
from zarathustra.telemetry.log import get_logger

MAX_HINTS: Final = 20  # the API allows no more addresses in either direction
HINT_SECONDS: Final = 10.0  # an address that does not answer must not use up the time to reveal
MAX_ANSWER_BYTES: Final = 1 << 18


async def fetch_origins(ipfs_api_url: str) -> list[str]:
    """Return the multiaddrs of the user's IPFS node, public ones first. The list is empty if the request fails."""
    answer = await _call_ipfs_api(ipfs_api_url, "id")
    addresses = answer.get("Addresses")
    known = [item for item in addresses if isinstance(item, str)] if isinstance(addresses, list) else []
    return sorted(dict.fromkeys(known), key=lambda address: not _is_public(address))[:MAX_HINTS]


async def connect_to(ipfs_api_url: str, delegates: Any) -> None:
    """Connect the user's IPFS node to the pinning service's nodes. `delegates` is the service's unvalidated list."""
    known = [item for item in delegates if isinstance(item, str)] if isinstance(delegates, list) else []
    await asyncio.gather(*(_call_ipfs_api(ipfs_api_url, "swarm/connect", arg=address) for address in known[:MAX_HINTS]))


async def _call_ipfs_api(ipfs_api_url: str, command: str, **arguments: str) -> dict[str, Any]:
    """Call the IPFS node's RPC API, and return an empty dict on failure."""
    url = f"{rpc_endpoint(ipfs_api_url).base}/api/v0/{command}"
    try:
        # Use a separate session, because the pinning service's session sends its access token.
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
    """Return whether a multiaddr such as /ip4/203.0.113.1/tcp/4001/p2p/12D3… is publicly reachable."""
    _, protocol, host, *_ = [*address.split("/"), "", "", ""]
    return protocol.startswith("dns") or is_allowed_host(host, may_be_local=False)
