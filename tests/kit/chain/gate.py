"""Deploys the `DevelopmentGate` contract from `contracts/devtokens`, so that a test can open it."""

from dataclasses import dataclass

from devnet.token import load_token_abi
from zarathustra.chain.abi import Contract
from zarathustra.chain.contracts import SendingContract
from zarathustra.chain.deployments.addresses import compute_contract_address
from zarathustra.chain.sending.transactions import Sender, Transaction
from zarathustra.core.types import Address

NAME = "DevelopmentGate"


@dataclass(frozen=True)
class TestGate:
    """A deployed gate contract, initially closed, and the account that can open it."""

    __test__ = False  # not a test class

    sender: Sender
    address: Address

    async def open(self, data: bytes) -> None:
        """Open the gate with the `data` that applies to all submissions."""
        await SendingContract(self.sender, Contract(load_token_abi(NAME), self.address)).send("open", data)


async def deploy_gate(sender: Sender) -> TestGate:
    address = compute_contract_address(sender.address, await sender.fetch_next_nonce())
    await sender.send(Transaction(None, load_token_abi(NAME).bytecode))
    return TestGate(sender, address)
