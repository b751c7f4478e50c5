"""EigenLayer on a test's anvil: the stand-in, or a fork of the real deployment that the environment names.

`docs/reference/contracts/EigenLayerAdapter.md` lists the variables.
Call `open_eigenlayer` first: a fork replaces the chain.
"""

import json
import os
from dataclasses import dataclass
from typing import Any

from web3 import HTTPProvider, Web3
from web3.contract import Contract

from devnet.parts.anvil import DEFAULT_CHAIN_ID
from devnet.token import ABI_FOLDER, PLAIN, SUPPLY

STAND_IN = "EigenLayerStandIn"
REWARDS, WETH = "RewardsStandIn", "DevelopmentWeth"
ALL_PAUSED = 2**256 - 1
STAND_IN_OWNER = Web3.to_checksum_address("0x" + "5e" * 20)


@dataclass(frozen=True)
class EigenLayer:
    """EigenLayer's contracts. The stand-in's ABI fits all of them. Calls impersonate their sender."""

    w3: Web3
    allocation_manager: Contract
    strategy: Contract
    holder: str
    pauser: str
    rewards: Contract
    weth: Contract

    @property
    def token(self) -> Contract:
        return _attach(self.w3, PLAIN, self.strategy.functions.underlyingToken().call())

    def restake(self, account: bytes, amount: int, *, allocation_delay: int = 0) -> None:
        """Make the account an EigenLayer operator with a deposit of `amount`. It allocates nothing yet."""
        address, token = Web3.to_checksum_address(account), self.token
        delegation = _attach(self.w3, STAND_IN, self.allocation_manager.functions.delegation().call())
        deposits = _attach(self.w3, STAND_IN, delegation.functions.strategyManager().call())
        self.send(self.holder, token.functions.transfer(address, amount))
        self.send(address, delegation.functions.registerAsOperator("0x" + "00" * 20, allocation_delay, ""))
        self.send(address, token.functions.approve(deposits.address, amount))
        self.send(address, deposits.functions.depositIntoStrategy(self.strategy.address, token.address, amount))

    def set_paused(self, is_paused: bool) -> None:
        calls = self.allocation_manager.functions
        self.send(self.pauser, calls.pause(ALL_PAUSED) if is_paused else calls.unpause(0))

    def send(self, sender: str, call: Any) -> Any:
        return _send(self.w3, sender, call)


def open_eigenlayer(anvil_url: str) -> EigenLayer:
    w3 = Web3(HTTPProvider(anvil_url))
    if url := os.environ.get("EIGENLAYER_RPC_URL"):
        w3.manager.request_blocking("anvil_reset", [{"forking": {"jsonRpcUrl": url}}])
        w3.manager.request_blocking("anvil_setChainId", [DEFAULT_CHAIN_ID])
        names = ("ALLOCATION_MANAGER", "STRATEGY", "TOKEN_HOLDER", "PAUSER", "REWARDS_COORDINATOR")
        addresses = (Web3.to_checksum_address(os.environ[f"EIGENLAYER_{name}"]) for name in names)
        manager, strategy, holder, pauser, rewards = addresses
    else:
        holder = pauser = STAND_IN_OWNER
        manager = strategy = _deploy(w3, STAND_IN, _deploy(w3, PLAIN, holder, SUPPLY))
        rewards = _deploy(w3, REWARDS, manager)
    core = (_attach(w3, STAND_IN, manager), _attach(w3, STAND_IN, strategy))
    return EigenLayer(w3, *core, holder, pauser, _attach(w3, REWARDS, rewards), _attach(w3, WETH, _deploy(w3, WETH)))


def _deploy(w3: Web3, name: str, *arguments: object) -> str:
    built = json.loads((ABI_FOLDER / f"{name}.json").read_text())
    constructor = w3.eth.contract(abi=built["abi"], bytecode=built["bytecode"]).constructor(*arguments)
    return _send(w3, STAND_IN_OWNER, constructor)["contractAddress"]


def _attach(w3: Web3, name: str, address: str) -> Contract:
    return w3.eth.contract(address, abi=json.loads((ABI_FOLDER / f"{name}.json").read_text())["abi"])


def _send(w3: Web3, sender: str, call: Any) -> Any:
    w3.manager.request_blocking("anvil_impersonateAccount", [sender])
    w3.manager.request_blocking("anvil_setBalance", [sender, hex(max(w3.eth.get_balance(sender), 10**18))])
    receipt = w3.eth.wait_for_transaction_receipt(call.transact({"from": sender}), poll_latency=0.01)
    assert receipt["status"] == 1
    return receipt
