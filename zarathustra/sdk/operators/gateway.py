"""Checks an operator's gateway from outside, and publishes its URL on chain."""

from zarathustra.chain.gateways import MAX_URL_LENGTH, GatewaysContract, GatewaysReader
from zarathustra.chain.port import Receipt
from zarathustra.core.digests import Domain
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import OperatorId, Wei
from zarathustra.gateways.client import GatewayClient
from zarathustra.gateways.directory import Peer, normalize_url
from zarathustra.sdk.network.client import Client, Reader


async def publish_gateway(client: Client, operator: OperatorId, url: str, *, is_checked: bool = True) -> Receipt | None:
    """Publish the URL of an operator's gateway, or remove it with an empty one. Return None if nothing changes.

    Raises Invalid(BAD_ARGUMENT) for a malformed URL. With `is_checked`, it also raises like `probe_gateway`.
    """
    contract = GatewaysContract(client.sender, client.reader.deployment)
    url = url and normalize_url(url)
    if len(url) > MAX_URL_LENGTH:
        raise Invalid(Reason.BAD_ARGUMENT, f"a gateway's URL has at most {MAX_URL_LENGTH} characters")
    if url and is_checked:
        await probe_gateway(client.reader, operator, url)
    return None if url == await fetch_gateway_url(client.reader, operator) else await contract.set_url(operator, url)


async def fetch_gateway_url(reader: Reader, operator: OperatorId) -> str:
    """Return the URL that an operator has published, which is empty if there is none."""
    return (await GatewaysReader(reader.rpc, reader.deployment).fetch_urls([operator])).get(operator, "")


async def probe_gateway(reader: Reader, operator: OperatorId, url: str) -> None:
    """Check a gateway as peers and users will: its address, its certificate and its handshake.

    Raises Retry(GATEWAY_FAILED) if they could not connect, and Retry(WRONG_GATEWAY) if it does not name this deployment
    and this signing address.
    """
    domain = Domain(reader.deployment.chain_id, reader.deployment.attestation_center)
    async with GatewayClient(domain, may_be_local=reader.network.allows_local_gateways) as client:
        await client.verify(Peer(normalize_url(url), {operator: Wei(0)}))
