"""Tests that the constants that the keeper shares with the contracts have the same values."""

from services.performer.keeper import ESCROW_GRACE_BLOCKS
from tests.kit.chain import fake
from tests.kit.chain.market import deploy_market
from zarathustra.chain.abi import MODEL_SUBMISSION
from zarathustra.chain.contracts import SendingContract
from zarathustra.chain.nodes.rpc import HttpRpc

SECONDS_PER_SLOT = 12


pytest_plugins = ["tests.kit.chain.anvil_fixture"]


async def test_contract_keeper_and_fake_agree_on_the_escrow_grace_period(rpc: HttpRpc) -> None:
    market = await deploy_market(rpc)
    contract = SendingContract(market.owner, market.deployment.get_contract(MODEL_SUBMISSION))
    assert await contract.simulate("ESCROW_GRACE") == (SECONDS_PER_SLOT * ESCROW_GRACE_BLOCKS,)
    assert fake.ESCROW_GRACE_BLOCKS == ESCROW_GRACE_BLOCKS
