"""Funds accounts on a test chain: with anvil's own method, or with transfers from a faucet in the genesis block."""

from typing import Final

from devnet.keys import derive_key
from devnet.parts.anvil import DEFAULT_CHAIN_ID, Anvil
from devnet.parts.chain import ChainControl
from zarathustra.chain.calls import LATEST
from zarathustra.chain.nodes.quantities import format_data, parse_quantity
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.sending.transactions import Sender, Transaction
from zarathustra.core.types import Address, Wei
from zarathustra.sdk.network.client import log_intent

FAUCET_KEY: Final = derive_key("faucet")  # the chart's templates/testnet/chain.yaml has its address
POLL_SECONDS: Final = 0.5


class LastingChain(ChainControl):
    """A running `services.chain`, which has no test methods."""

    def __init__(self, rpc: Rpc) -> None:
        self.chain_id = DEFAULT_CHAIN_ID
        self._faucet = open_faucet(rpc, chain_id=self.chain_id, poll_s=POLL_SECONDS)

    async def fund(self, rpc: Rpc, address: Address, amount: Wei) -> None:
        await top_up(rpc, self._faucet, address, amount)

    async def mine(self, rpc: Rpc) -> None:
        """Do nothing, because blocks come only at their fixed interval."""

    async def end_setup(self, rpc: Rpc) -> None:
        """Do nothing, because its clock is always the system's."""


async def identify_chain(rpc: Rpc) -> ChainControl:
    """Return the controls of the test chain that another container runs."""
    return Anvil() if (await rpc.call("web3_clientVersion")).startswith("anvil") else LastingChain(rpc)


async def fund_account(rpc: Rpc, address: Address, amount: Wei) -> None:
    """Give `address` a balance of `amount` on either kind of test chain."""
    await (await identify_chain(rpc)).fund(rpc, address, amount)


def open_faucet(rpc: Rpc, *, chain_id: int, poll_s: float) -> Sender:
    return Sender(rpc, FAUCET_KEY.reveal(), chain_id=chain_id, on_intent=log_intent, poll_s=poll_s)


async def top_up(rpc: Rpc, faucet: Sender, address: Address, amount: Wei) -> None:
    """Raise the balance of `address` to `amount` with a transfer."""
    missing = amount - parse_quantity(await rpc.call("eth_getBalance", format_data(address), LATEST))
    if missing > 0:
        await faucet.send(Transaction(address, b"", Wei(missing)))
