"""ERC-20 token balances, allowances and transfers.

Token contracts are untrusted. Their responses only affect what the SDK tells its user, not what our contracts accept.
"""

from typing import Final

from zarathustra.chain.abi import Abi, Contract, encode_call, parse_abi
from zarathustra.chain.calls import ViewCall, fetch_head, fetch_views
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.port import Receipt
from zarathustra.chain.sending.transactions import Sender, Transaction
from zarathustra.core.types import Address, Wei

# The ERC-20 functions that we call. Some popular tokens return nothing from `approve`, so no result is decoded.
_ABI: Final[Abi] = parse_abi(
    "ERC20",
    {
        "abi": [
            {
                "type": "function",
                "name": "balanceOf",
                "inputs": [{"name": "account", "type": "address"}],
                "outputs": [{"name": "", "type": "uint256"}],
            },
            {
                "type": "function",
                "name": "allowance",
                "inputs": [{"name": "owner", "type": "address"}, {"name": "spender", "type": "address"}],
                "outputs": [{"name": "", "type": "uint256"}],
            },
            {
                "type": "function",
                "name": "approve",
                "inputs": [{"name": "spender", "type": "address"}, {"name": "amount", "type": "uint256"}],
            },
            {
                "type": "function",
                "name": "transfer",
                "inputs": [{"name": "to", "type": "address"}, {"name": "amount", "type": "uint256"}],
            },
        ]
    },
)


class TokenContract:
    """An ERC-20 token bound to a holder's account. Methods raise as described in `chain.contracts`."""

    def __init__(self, rpc: Rpc, sender: Sender, address: Address) -> None:
        self._rpc = rpc
        self._sender = sender
        self._contract = Contract(_ABI, address)

    async def fetch_balance(self, account: Address) -> Wei:
        """Return an account's token balance, in the token's smallest unit."""
        return await fetch_token_balance(self._rpc, self._contract.address, account)

    async def fetch_allowance(self, spender: Address) -> Wei:
        """Return the remaining ERC-20 allowance that the sender has granted to `spender`."""
        return await _fetch_amount(self._rpc, ViewCall(self._contract, "allowance", (self._sender.address, spender)))

    async def approve(self, spender: Address, amount: Wei) -> Receipt:
        """Set the sender's ERC-20 allowance for `spender` to `amount`, replacing the previous one."""
        return await self._send("approve", spender, amount)

    async def transfer(self, to: Address, amount: Wei) -> Receipt:
        """Transfer `amount` tokens from the sender to the address `to`."""
        return await self._send("transfer", to, amount)

    async def _send(self, function: str, *arguments: object) -> Receipt:
        data = encode_call(_ABI, function, *arguments)
        return (await self._sender.send(Transaction(self._contract.address, data))).receipt


def build_approval(token: Address, spender: Address, amount: Wei) -> Transaction:
    """Build the transaction that sets the sender's ERC-20 allowance for `spender`."""
    return Transaction(token, encode_call(_ABI, "approve", spender, amount))


async def fetch_token_balance(rpc: Rpc, token: Address, account: Address) -> Wei:
    """Return an account's ERC-20 balance, in the token's smallest unit."""
    return await _fetch_amount(rpc, ViewCall(Contract(_ABI, token), "balanceOf", (account,)))


async def _fetch_amount(rpc: Rpc, view: ViewCall) -> Wei:
    head = await fetch_head(rpc)
    return Wei(view.parse((await fetch_views(rpc, head.block_hash, [view]))[0])[0])
