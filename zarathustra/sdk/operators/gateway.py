"""Checks an operator's gateway from outside, and publishes its URL on chain."""

from typing import Final

from zarathustra.chain.gateways import MAX_URL_LENGTH, GatewaysContract, GatewaysReader
from zarathustra.chain.port import Receipt
from zarathustra.core.digests import Domain
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.limits import MAX_ARTEFACT_BYTES
from zarathustra.core.reasons import Reason
from zarathustra.core.types import OperatorId, Wei
from zarathustra.gateways.client import GatewayClient
from zarathustra.gateways.directory import Peer, normalize_url
from zarathustra.gateways.uploads import build_post
from zarathustra.runtime.uploads.sender import is_blocked_by_proxy
from zarathustra.sdk.network.client import Client, Reader

RAISE_LIMIT: Final = "raise its body size limit to 1 MiB (in nginx, `client_max_body_size 1m`)"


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
    """Check a gateway as peers and users will: its address, its certificate, its handshake and its proxy's size limit.

    Raises Retry if clients could not connect or upload, and Retry(WRONG_GATEWAY) if the gateway does not name this
    deployment and this signing address.
    """
    domain = Domain(reader.deployment.chain_id, reader.deployment.attestation_center)
    network = reader.network
    async with GatewayClient(
        domain, may_be_local=network.allows_local_gateways, networks=network.private_ranges
    ) as client:
        post = build_post(client, await client.verify(Peer(normalize_url(url), {operator: Wei(0)})))
        if await is_blocked_by_proxy(post, MAX_ARTEFACT_BYTES):
            raise Retry(Reason.GATEWAY_FAILED, f"the gateway's proxy refuses uploads: {RAISE_LIMIT}", url=url)
