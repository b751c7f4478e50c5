"""An anvil chain with production periods, whose clock follows the simulated event loop."""

import asyncio
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from devnet.parts.anvil import DEFAULT_CHAIN_ID, Anvil
from devnet.token import USDC_CONTRACT, USDC_MIN_FEE, deploy_usdc, load_token_abi
from tests.kit.chain.market import DEV_KEYS, ETHER, OWNER, make_sender, open_market
from tests.kit.simnet.node import Node
from tests.kit.simnet.stage import GENESIS_S
from tests.kit.simulated_time import START_S
from zarathustra.chain.abi import MODEL_SUBMISSION, Contract, encode_call
from zarathustra.chain.contracts import SendingContract
from zarathustra.chain.deployments.deploy import DeploymentParameters, deploy
from zarathustra.chain.deployments.deployment import DeploymentRecord
from zarathustra.chain.nodes.quantities import format_data
from zarathustra.chain.nodes.rpc import Call, CallReverted, HttpRpc
from zarathustra.core.types import Address

FIRST_S: Final = GENESIS_S + 86_400  # when each history starts, well after the deployment
GAS_LIMIT: Final = 3_000_000
MAX_TIP: Final = 10**9


@dataclass(frozen=True)
class Network:
    """The deployed contracts and a pausable token, which all histories share."""

    port: int
    record: DeploymentRecord
    usdc: Contract


class _ImpersonatingAnvil(Anvil):
    """Accepts unsigned transactions from any account."""

    def _build_command(self, binary: Path) -> list[str]:
        return [*super()._build_command(binary), "--auto-impersonate"]


@contextmanager
def open_network(folder: Path) -> Iterator[Network]:
    anvil = _ImpersonatingAnvil(
        slots_in_an_epoch=32, kept_states=128, genesis_time_s=GENESIS_S, log_file=folder / "anvil.log"
    )
    with asyncio.Runner() as runner:
        runner.run(anvil.start())
        try:
            yield runner.run(_deploy(anvil))
        finally:
            runner.run(anvil.stop())


async def _deploy(anvil: Anvil) -> Network:
    """Deploy with the default parameters, except for the waits that would need thousands of blocks."""
    async with HttpRpc([anvil.url]) as rpc:
        admin = make_sender(rpc, DEV_KEYS[OWNER])
        roles = admin.address, admin.address, admin.address, Address(b"\x7e" * 20)
        parameters = DeploymentParameters(
            *roles, is_registration_open=True, epoch_blocks=1, activation_delay=0, min_dispute_blocks=0
        )
        market = open_market(rpc, await deploy(admin, rpc, parameters, chain_id=DEFAULT_CHAIN_ID))
        await market.register_operators()
        usdc = await deploy_usdc(market.owner)
        contract = SendingContract(market.owner, market.deployment.get_contract(MODEL_SUBMISSION))
        await contract.send("setToken", usdc.address, USDC_MIN_FEE)
        await rpc.call("evm_setAutomine", False)
        await rpc.call("anvil_setLoggingEnabled", False)
        return Network(anvil.port, market.record, Contract(abi=load_token_abi(USDC_CONTRACT), address=usdc.address))


def now() -> int:
    """Return the simulated Unix time."""
    return FIRST_S + int(asyncio.get_running_loop().time() - START_S)


class Chain(Node):
    """An RPC node that mines each transaction at once, at the simulated time and with a base fee of `gwei`."""

    def __init__(self, port: int, gwei: float) -> None:
        super().__init__(port)
        self.gwei = gwei
        self.transactions = 0
        self.relayers = set[str]()  # only their gas is estimated, which runs a call many times
        self._time = 0

    async def call_many(self, calls: Sequence[Call]) -> list[Any]:
        if calls and calls[0].method == "anvil_mine":
            return [await self.mine(int(calls[0].params[0], 16))]
        if calls and calls[0].method == "eth_estimateGas" and calls[0].params[0]["from"].lower() not in self.relayers:
            return [calls[0].parse(hex(GAS_LIMIT))]
        results = await super().call_many(calls)
        if any(call.method.startswith("eth_send") for call in calls):
            self.transactions += 1
            await self.mine()
        tip = min(int(self.gwei * 1e8), MAX_TIP)  # anvil never suggests less than 1 gwei
        pairs = zip(calls, results, strict=True)
        return [tip if call.method == "eth_maxPriorityFeePerGas" else result for call, result in pairs]

    async def mine(self, blocks: int = 1) -> None:
        fee, calls = Call("anvil_setNextBlockBaseFeePerGas", (hex(int(self.gwei * 1e9)),)), []
        for _ in range(blocks):
            self._time = max(self._time + 1, now())
            calls += [fee, Call("evm_mine", (self._time,))]
        await super().call_many(calls)

    async def revert(self, snapshot: str) -> None:
        await self.call("evm_revert", snapshot)
        await self.call("anvil_dropAllTransactions")

    async def reorganise(self, snapshot: str) -> None:
        """Replace the blocks since a snapshot with a longer chain of empty ones."""
        head = int(await self.call("eth_blockNumber"), 16)
        await self.revert(snapshot)
        await self.mine(head + 1 - int(await self.call("eth_blockNumber"), 16))

    async def fund(self, account: Address, ether: float) -> None:
        await self.call("anvil_setBalance", format_data(account), hex(int(ether * ETHER)))

    async def transfer(self, sender: Address, to: Address, value: int, data: bytes = b"") -> bytes:
        """Send an unsigned transaction, and return its hash. Raises CallReverted, and then sends nothing."""
        request = {"from": format_data(sender), "to": format_data(to), "value": hex(value), "data": format_data(data)}
        await self.call("eth_call", request, "latest")
        fees = {"gas": hex(GAS_LIMIT), "maxFeePerGas": hex(int(self.gwei * 2e9)), "maxPriorityFeePerGas": "0x0"}
        return bytes.fromhex((await self.call("eth_sendTransaction", request | fees))[2:])

    async def send(
        self, sender: Address, contract: Contract, function: str, *arguments: object, value: int = 0
    ) -> None:
        await self.transfer(sender, contract.address, value, encode_call(contract.abi, function, *arguments))

    async def try_send(
        self, sender: Address, contract: Contract, function: str, *arguments: object, value: int = 0
    ) -> bool:
        """Send a call unless it would revert, and return whether it was sent."""
        try:
            await self.send(sender, contract, function, *arguments, value=value)
        except CallReverted:
            return False
        return True
