"""Checks with a single request whether anything has happened on a network."""

from zarathustra.chain.calls import LATEST
from zarathustra.chain.nodes.quantities import format_data, format_quantity
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.port import Deployment
from zarathustra.core.types import Address, BlockNumber


async def fetch_has_events(rpc: Rpc, deployment: Deployment, first: BlockNumber) -> bool:
    """Return whether any of a deployment's contracts has emitted an event since block `first`. Raises Retry.

    The result is only a hint, because a node may lag or omit logs.
    """
    addresses = [format_data(address) for address in list_addresses(deployment)]
    query = {"address": addresses, "fromBlock": format_quantity(first), "toBlock": LATEST}
    return bool(await rpc.call("eth_getLogs", query) != [])


def list_addresses(deployment: Deployment) -> list[Address]:
    """Return the addresses of the contracts whose events concern the services."""
    markets = (contract.address for contract in (*deployment.markets.values(), *deployment.holdouts.values()))
    shared = (deployment.administration, deployment.governance, deployment.attestation_center, deployment.gateways)
    return [address for address in (*shared, *markets) if address is not None]
