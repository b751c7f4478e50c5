"""Provider hints: tells a pinning service and the user's IPFS node each other's addresses.

Without hints, the service looks for the file in the DHT. That is slow, and may miss a node behind NAT. Hints are
optional, so failures are ignored.
"""

import asyncio
from typing import Any, Final

from zarathustra.core.errors import Invalid
from zarathustra.core.ssrf import is_allowed_host
from zarathustra.formats.strict_json import parse_object
from zarathustra.store.endpoints import rpc_endpoint
from zarathustra.system.http_client import HttpClient, HttpError, Timeouts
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
        async with HttpClient(Timeouts(total=HINT_SECONDS), guard=None) as http:
            response = await http.request("POST", url, query=arguments, max_bytes=MAX_ANSWER_BYTES)
        return parse_object(response.body, max_bytes=MAX_ANSWER_BYTES) if response.is_success else {}
    except (HttpError, Invalid) as error:
        get_logger(component="pinning").debug("Hint left out", command=command, error=str(error), **arguments)
        return {}


def _is_public(address: str) -> bool:
    """Return whether a multiaddr such as /ip4/203.0.113.1/tcp/4001/p2p/12D3… is publicly reachable."""
    _, protocol, host, *_ = [*address.split("/"), "", "", ""]
    return protocol.startswith("dns") or is_allowed_host(host, may_be_local=False)
