"""Tests of which seed block headers from a real node the contract accepts as proof."""

import pytest

from tests.kit.chain.anvil import mine
from tests.kit.chain.market import TestMarket, deploy_market
from zarathustra.chain.abi import ATTESTATION_CENTER
from zarathustra.chain.contracts import SendingContract
from zarathustra.chain.nodes.headers import encode_header, fetch_seed_header
from zarathustra.chain.nodes.rpc import HttpRpc
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import BlockNumber

pytest_plugins = ["tests.kit.chain.anvil_fixture"]


def open_center(market: TestMarket) -> SendingContract:
    """Return the AttestationCenter contract, which verifies headers, for simulated calls."""
    return SendingContract(market.owner, market.deployment.get_contract(ATTESTATION_CENTER))


async def test_seed_header_matches_the_contract_with_and_without_transactions(rpc: HttpRpc) -> None:
    market = await deploy_market(rpc)
    await mine(rpc, 2)
    center = open_center(market)
    for number in range(1, market.deployment.deployed_at + 3):
        header = await fetch_seed_header(rpc, BlockNumber(number))
        assert await center.simulate("randomnessOf", number, header.encoded) == (header.prev_randao,)


async def test_seed_header_of_the_first_block_is_rejected_locally_and_on_chain(rpc: HttpRpc) -> None:
    with pytest.raises(Invalid) as ours:
        await fetch_seed_header(rpc, BlockNumber(0))
    assert ours.value.reason is Reason.NO_RANDOMNESS

    center = open_center(await deploy_market(rpc))
    encoded = encode_header(await rpc.call("eth_getBlockByNumber", "0x0", False))
    with pytest.raises(Invalid) as contracts:
        await center.simulate("randomnessOf", 0, encoded)
    assert contracts.value.details["error"] == "NoRandomness"


async def test_contract_rejects_the_seed_header_of_another_block(rpc: HttpRpc) -> None:
    market = await deploy_market(rpc)
    center = open_center(market)
    header = await fetch_seed_header(rpc, BlockNumber(1))
    with pytest.raises(Invalid) as caught:
        await center.simulate("randomnessOf", 2, header.encoded)
    assert caught.value.details["error"] == "WrongHeader"
