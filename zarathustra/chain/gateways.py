"""Reads and publishes the URLs of operators' gateways, in the contract Gateways."""

from collections.abc import Sequence
from typing import Final, Protocol

from zarathustra.chain import abi
from zarathustra.chain.abi import Contract, load_abi
from zarathustra.chain.calls import ViewCall, fetch_view
from zarathustra.chain.contracts import SendingContract
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.port import Deployment, Receipt
from zarathustra.chain.sending.transactions import Sender
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import OperatorId

MAX_URL_LENGTH: Final = 200  # as in the contract


class GatewayUrls(Protocol):
    """Interface for reading the URLs that operators have published."""

    async def fetch_urls(self, operators: Sequence[OperatorId]) -> dict[OperatorId, str]:
        """Return the URL of each of these signing addresses that has one. Raises Retry if no node responds.

        A URL is untrusted: the contract checks only that it is short and printable ASCII.
        """
        ...


class GatewaysReader:
    """The production `GatewayUrls`. A deployment without the contract has no URLs."""

    def __init__(self, rpc: Rpc, deployment: Deployment) -> None:
        self._rpc = rpc
        self._deployment = deployment

    async def fetch_urls(self, operators: Sequence[OperatorId]) -> dict[OperatorId, str]:
        """Return the URL of each of these signing addresses that has one, in one call."""
        if self._deployment.gateways is None or not operators:
            return {}
        view = ViewCall(_get_contract(self._deployment), "urlsOf", (tuple(operators),))
        (urls,) = view.parse(await fetch_view(self._rpc, view))
        return {operator: url for operator, url in zip(operators, urls, strict=False) if url}


class GatewaysContract:
    """Sends transactions to Gateways. Raises Invalid(EARLIER_CONTRACTS) if the deployment does not have it."""

    def __init__(self, sender: Sender, deployment: Deployment) -> None:
        self._contract = SendingContract(sender, _get_contract(deployment))

    async def set_url(self, operator: OperatorId, url: str) -> Receipt:
        """Publish an operator's URL, or remove it with an empty one. Only its owner or its signing key may call."""
        return (await self._contract.send("setUrl", operator, url)).receipt


def _get_contract(deployment: Deployment) -> Contract:
    if deployment.gateways is None:
        raise Invalid(
            Reason.EARLIER_CONTRACTS,
            "this deployment has no Gateways contract: get a newer network file, "
            "or add the contract with `zarathustra admin deploy-gateways`",
        )
    return Contract(load_abi(abi.GATEWAYS), deployment.gateways)
