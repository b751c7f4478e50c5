"""Previews the next snapshot (seal) of the operator set, so that gas is spent on it only if something changes.

A seal returns only its version, and a simulation discards what it stored. So a single `eth_call` runs a small program
that seals and then reads the result:

    sealOperatorSet() ─▶ version ─▶ sealedSet(version) ─▶ pointer ─▶ its code
            ╰─ reverts: so does the program, with the same data
"""

from typing import Final

from zarathustra.chain import abi
from zarathustra.chain.abi import Contract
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
        request = build_request(None, build_program(self._governance))
        try:
            blob = bytes(await self._rpc.w3.eth.call(request, LATEST))
        except CallReverted as error:
            reverted = explain_revert(error, "simulate a seal")
            if reverted.details["error"] in NO_SEAL:
                return None
            raise reverted from error
        return parse_operator_set(SetVersion(0), blob).operators


def build_program(governance: Contract) -> bytes:
    """Build EVM bytecode for `eth_call` that snapshots the operator set and returns the stored snapshot."""
    seal, read = (governance.abi.functions[name].selector.hex() for name in ("sealOperatorSet", "sealedSet"))
    address = governance.address.hex()
    return bytes.fromhex(
        f"63 {seal} 5f 52"  # memory 28: the selector
        f"60 20 60 20 60 04 60 1c 5f 73 {address} 5a f1"  # call with it; memory 32: the version
        "60 31 57 3d 5f 5f 3e 3d 5f fd 5b"  # if it reverts, so does this
        f"63 {read} 5f 52"  # memory 28: the selector, which the version follows
        f"60 20 5f 60 24 60 1c 73 {address} 5a fa 50"  # call with both; memory 0: the pointer
        "5f 51 80 3b 80 5f 5f 84 3c 5f f3"  # return the code there
    )
