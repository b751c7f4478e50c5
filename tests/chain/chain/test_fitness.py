"""Tests that deployment rejects unsuitable chains before paying anything. A proxy alters anvil to imitate them."""

from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from typing import Any

import aiohttp
import pytest
from aiohttp import test_utils, web

from devnet.parts.anvil import DEFAULT_CHAIN_ID, Anvil
from tests.kit.chain.anvil import mine, reorganise
from tests.kit.chain.market import ACCOUNTS, OWNER, build_parameters, deploy_record
from zarathustra.chain.block_time import fetch_block_seconds
from zarathustra.chain.deployments.fitness import TESTED_BLOCKS, validate_chain
from zarathustra.chain.nodes.quantities import format_data
from zarathustra.chain.nodes.rpc import HttpRpc
from zarathustra.core.errors import Invalid
from zarathustra.core.keccak import keccak
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ZERO_ADDRESS, Wei
from zarathustra.runtime.rpc_nodes import open_nodes
from zarathustra.runtime.settings import Secret
from zarathustra.sdk.accounts.payments import prepare_payment
from zarathustra.sdk.administration.deployer import deploy_contracts
from zarathustra.sdk.network.client import open_client
from zarathustra.sdk.network.config import NetworkFile
from zarathustra.signing.ecdsa import compute_address
from zarathustra.telemetry.metrics import Metrics

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

Change = Callable[[dict[str, Any], Any], Any]  # maps a request and its result to a modified result
KEY = ACCOUNTS[OWNER]


def with_randomness(choose: Callable[[int], bytes]) -> Change:
    def change(call: dict[str, Any], result: Any) -> Any:
        is_block = call["method"] == "eth_getBlockByNumber"
        return result | {"mixHash": format_data(choose(int(result["number"], 16)))} if is_block else result

    return change


def with_evm(change: Callable[[str], str]) -> Change:
    return lambda call, result: change(result) if call["method"] == "eth_call" else result


OP_STACK = with_randomness(lambda number: keccak(bytes(number // 6)))
UNFIT = {
    "same randomness": OP_STACK,
    "no randomness": with_randomness(lambda number: number.to_bytes(32)),
    "headers are not": with_randomness(lambda number: keccak(bytes(number))),
    "block.number": with_evm(lambda result: f"0x{20_000_000:064x}{result[66:]}"),
    "blockhash": with_evm(lambda result: result[:66] + "ab" * 32),
}


@asynccontextmanager
async def serve_changed(anvil: Anvil, change: Change) -> AsyncIterator[str]:
    async def ask(call: dict[str, Any]) -> Any:
        async with session.post(anvil.url, json=call) as response:
            answer = await response.json()
        return answer | {"result": change(call, answer["result"])} if answer.get("result") else answer

    async def handle(request: web.BaseRequest) -> web.Response:
        body = await request.json()
        return web.json_response([await ask(one) for one in body] if isinstance(body, list) else await ask(body))

    async with aiohttp.ClientSession() as session, test_utils.RawTestServer(handle) as server:
        yield str(server.make_url("/"))


async def deploy_at(url: str) -> None:
    parameters = build_parameters(compute_address(KEY))
    await deploy_contracts([url], KEY, parameters, chain_id=DEFAULT_CHAIN_ID, on_step=print, poll_seconds=0.01)


async def test_anvil_passes_chain_validation_from_its_first_block(rpc: HttpRpc) -> None:
    for blocks in range(TESTED_BLOCKS + 2):
        assert await validate_chain(rpc) == min(blocks, TESTED_BLOCKS)
        await mine(rpc)
    await reorganise(rpc, 3)
    assert await validate_chain(rpc) == TESTED_BLOCKS


@pytest.mark.parametrize("cause", UNFIT)
async def test_deployment_to_an_unsuitable_chain_is_rejected_before_sending(
    anvil: Anvil, rpc: HttpRpc, cause: str
) -> None:
    await mine(rpc, 12)  # on the OP Stack, the newest two blocks differ now
    async with serve_changed(anvil, UNFIT[cause]) as url:
        with pytest.raises(Invalid, match=cause) as caught:
            await deploy_at(url)
    assert caught.value.reason is Reason.UNFIT_CHAIN
    assert await rpc.call("eth_getTransactionCount", format_data(compute_address(KEY)), "latest") == "0x0"


async def test_deployment_to_an_unsuitable_chain_without_blocks_fails_at_the_end(anvil: Anvil) -> None:
    async with serve_changed(anvil, OP_STACK) as url:
        with pytest.raises(Invalid, match="same randomness"):
            await deploy_at(url)


async def test_services_and_payments_reject_a_deployment_on_an_unsuitable_chain(anvil: Anvil, rpc: HttpRpc) -> None:
    record = await deploy_record(rpc)
    async with serve_changed(anvil, OP_STACK) as url:
        with pytest.raises(Invalid, match="same randomness"):
            async with open_nodes(Secret(url), record, Metrics("indexer")):
                pass
        async with open_client(NetworkFile((url,), anvil.url, record).network, KEY) as client:
            with pytest.raises(Invalid, match="same randomness"):
                await prepare_payment(client, ZERO_ADDRESS, Wei(1))


async def test_block_time_estimate_ignores_a_single_chain_halt(rpc: HttpRpc) -> None:
    assert await fetch_block_seconds(rpc) == 1  # nothing to measure yet
    await rpc.call("anvil_mine", hex(30), hex(5))
    await rpc.call("anvil_mine", hex(1), hex(3_600))
    await rpc.call("anvil_mine", hex(10), hex(5))
    assert await fetch_block_seconds(rpc) == 5
