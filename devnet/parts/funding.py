"""Funds accounts with ordinary transfers, on a test chain whose genesis block gives the faucet its ETH."""

from typing import Final

from devnet.keys import derive_key
from zarathustra.chain.calls import LATEST
from zarathustra.chain.nodes.quantities import format_data, parse_quantity
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.sending.transactions import Sender, Transaction
from zarathustra.core.types import Address, Wei
from zarathustra.sdk.network.client import log_intent

FAUCET_KEY: Final = derive_key("faucet")


async def top_up(rpc: Rpc, address: Address, amount: Wei, *, chain_id: int, poll_s: float) -> None:
    """Raise the balance of `address` to `amount`, with a transfer from the faucet."""
    missing = amount - parse_quantity(await rpc.call("eth_getBalance", format_data(address), LATEST))
    if missing > 0:
        sender = Sender(rpc, FAUCET_KEY.reveal(), chain_id=chain_id, on_intent=log_intent, poll_s=poll_s)
        await sender.send(Transaction(address, b"", Wei(missing)))
