"""Previews the next snapshot (seal) of the operator set, so that gas is spent on it only if something changes.

A seal returns only its version, and a simulation discards what it stored. So a single `eth_call` runs `SealProbe`,
which seals and then reads the result.
"""

from typing import Final

from zarathustra.chain import abi
from zarathustra.chain.calls import LATEST, build_request, explain_revert
from zarathustra.chain.nodes.rpc import CallReverted, Rpc
from zarathustra.chain.operator_set import parse_operator_set
from zarathustra.chain.port import Deployment
from zarathustra.core.task import Operator
from zarathustra.core.types import SetVersion

NO_SEAL: Final = frozenset({"SealedTooRecently", "NoOperators"})


class SealReader:
    """Simulates taking the next snapshot of the operator set. Raises Retry if no RPC node responds."""

    def __init__(self, rpc: Rpc, deployment: Deployment) -> None:
        self._rpc = rpc
        self._governance = deployment.get_contract(abi.GOVERNANCE)

    async def fetch_next_operators(self) -> tuple[Operator, ...] | None:
        """Return the operators that a new snapshot of the operator set would hold, or None if it is too early."""
        request = build_request(None, abi.encode_probe("SealProbe", self._governance.address))
        try:
            blob = bytes(await self._rpc.w3.eth.call(request, LATEST))
        except CallReverted as error:
            reverted = explain_revert(error, "simulate a seal")
            if reverted.details["error"] in NO_SEAL:
                return None
            raise reverted from error
        return parse_operator_set(SetVersion(0), blob).operators
