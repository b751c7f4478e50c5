"""Tests of submitting a model through web3.py, signed by the caller's account, the node or a middleware."""

import asyncio
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import numpy as np
import pytest
from eth_account import Account
from web3 import AsyncHTTPProvider, AsyncWeb3, HTTPProvider, Web3
from web3.exceptions import ContractCustomError
from web3.middleware import SignAndSendRawMiddlewareBuilder, Web3Middleware

from devnet.example import load_artefacts
from devnet.parts.anvil import Anvil
from devnet.parts.ports import find_free_port
from tests.kit.chain.live_network import run_network
from tests.kit.chain.market import ACCOUNTS, CONTRIBUTOR, DEV_KEYS, ETHER, OWNER, deploy_market
from tests.kit.publishing import publish_project
from tests.kit.simnet.projects import TERMS
from zarathustra.chain.abi import MODEL_SUBMISSION, encode_call
from zarathustra.chain.nodes.rpc import HttpRpc
from zarathustra.chain.nodes.web3_provider import FailoverProvider
from zarathustra.core.errors import Invalid
from zarathustra.core.outcomes import Outcome
from zarathustra.core.reasons import Reason
from zarathustra.drafting.baselines.networks import build_random_parameters
from zarathustra.sdk.api import Zarathustra
from zarathustra.sdk.network.client import open_client
from zarathustra.sdk.network.config import NetworkFile, save_network
from zarathustra.sdk.network.polling import wait_for_project_open

pytest_plugins = ["tests.kit.chain.anvil_fixture"]


class Wallet:
    """A fake hardware wallet that records the value of each transaction it signs and never exposes its key."""

    def __init__(self, key: bytes) -> None:
        self._account = Account.from_key(key)
        self.shown: list[int] = []

    @property
    def address(self) -> str:
        return str(self._account.address)

    def sign_transaction(self, transaction_dict: dict[str, Any]) -> Any:
        self.shown.append(transaction_dict["value"])
        return self._account.sign_transaction(transaction_dict)


class Listening(Web3Middleware):
    """A web3.py middleware that records the RPC methods called."""

    methods: list[str] = []  # noqa: RUF012  web3 makes the object

    async def async_wrap_make_request(self, make_request: Any) -> Any:
        async def ask(method: Any, params: Any) -> Any:
            self.methods.append(method)
            return await make_request(method, params)

        return ask


@pytest.fixture
def network(anvil: Anvil, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[NetworkFile]:
    """A network with an open project, and its file."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "home"))

    async def open_project(file: NetworkFile) -> None:
        async with open_client(file.network, ACCOUNTS[OWNER], poll_seconds=0.01) as client:
            project_id = await publish_project(client, load_artefacts(), replace(TERMS, attempt_blocks=20))
            await wait_for_project_open(client.reader, project_id)

    with run_network(anvil.url, tmp_path / "store") as file:
        save_network(file, Path("network.json"))
        asyncio.run(open_project(file))
        yield file


def use_wallet(url: str) -> tuple[Any, Any]:
    w3 = AsyncWeb3(AsyncHTTPProvider(url))
    w3.middleware_onion.add(Listening)
    return w3, Wallet(DEV_KEYS[CONTRIBUTOR])


def use_account_of_node(url: str) -> tuple[Any, Any]:
    return Web3(HTTPProvider(url)), Account.from_key(DEV_KEYS[CONTRIBUTOR]).address


def use_signing_middleware(url: str) -> tuple[Any, Any]:
    w3, account = Web3(HTTPProvider(url)), Account.create()  # the node does not know its key
    w3.provider.make_request("anvil_setBalance", [account.address, hex(10 * ETHER)])  # type: ignore[arg-type]
    w3.middleware_onion.add(SignAndSendRawMiddlewareBuilder.build(account))
    return w3, account.address


@pytest.mark.parametrize("choose", [use_wallet, use_account_of_node, use_signing_middleware])
def test_from_web3_submits_a_model_with_each_account_type(
    network: NetworkFile, choose: Callable[[str], tuple[Any, Any]]
) -> None:
    w3, signer = choose(network.rpc_urls[0])
    Path("model.safetensors").write_bytes(build_random_parameters(load_artefacts().architecture, seed=7))
    project = Zarathustra.from_web3(w3, signer, network="network.json").project(1)
    submission = project.submit("model.safetensors", wait=True, force=True)
    assert submission.outcome is Outcome.IMPROVED
    if isinstance(signer, Wallet):
        assert signer.shown[0] == TERMS.bond  # then the reveal, which pays nothing
        assert "eth_sendRawTransaction" in Listening.methods


def test_from_web3_without_a_signer_can_read_and_reports_the_missing_signer(network: NetworkFile) -> None:
    opened = Zarathustra.from_web3(Web3(HTTPProvider(network.rpc_urls[0])), network="network.json")
    assert "architecture.json" in opened.project(1).pull()
    with pytest.raises(Invalid, match="signer") as caught:
        opened.project(1).submit({"a": np.zeros(1, np.float32)})
    assert caught.value.reason is Reason.BAD_SETTING


async def test_failover_provider_skips_a_dead_endpoint_and_preserves_web3_errors(anvil: Anvil, rpc: HttpRpc) -> None:
    market = await deploy_market(rpc)
    contract = market.deployment.get_contract(MODEL_SUBMISSION)
    async with HttpRpc([f"http://127.0.0.1:{find_free_port()}", anvil.url]) as ours:
        w3 = AsyncWeb3(FailoverProvider(ours))
        assert await w3.is_connected()
        assert await w3.eth.get_code(w3.to_checksum_address(contract.address)) != b""
        assert await w3.eth.get_balance(w3.to_checksum_address(market.owner.address)) > 0
        with pytest.raises(ContractCustomError):
            await w3.eth.call(
                {"to": w3.to_checksum_address(contract.address), "data": encode_call(contract.abi, "closeProject", 1)}
            )
