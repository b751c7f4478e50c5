"""Tests of the Gateways contract's Python binding, on new deployments and on those of earlier releases."""

from dataclasses import replace

import pytest

from tests.kit.chain.market import OPERATOR_KEYS, TestMarket
from zarathustra.chain.deployments.deploy import add_gateways
from zarathustra.chain.deployments.deployment import DeployedContract, dump_record, parse_record
from zarathustra.chain.deployments.releases import THIRD
from zarathustra.chain.deployments.wiring import validate_deployment
from zarathustra.chain.gateways import GatewaysContract, GatewaysReader
from zarathustra.core.errors import Invalid

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

URL = "https://gateway.example.org"
OPERATORS = [keys.operator_id for keys in OPERATOR_KEYS]


@pytest.mark.parametrize("market", [THIRD], indirect=True)
async def test_any_account_adds_gateways_to_an_earlier_deployment(market: TestMarket) -> None:
    assert await GatewaysReader(market.rpc, market.deployment).fetch_urls(OPERATORS) == {}
    with pytest.raises(Invalid, match="admin deploy-gateways"):
        GatewaysContract(market.owner, market.deployment)

    record = parse_record(dump_record(await add_gateways(market.contributor, market.rpc, market.record)))
    await validate_deployment(market.rpc, record)
    assert record.release == THIRD

    await GatewaysContract(market.owner, record.deployment).set_url(OPERATORS[1], URL)
    assert await GatewaysReader(market.rpc, record.deployment).fetch_urls(OPERATORS) == {OPERATORS[1]: URL}
    with pytest.raises(Invalid, match="NotOwnerOrSigningKey"):
        await GatewaysContract(market.contributor, record.deployment).set_url(OPERATORS[1], "")

    assert record.gateways is not None
    with pytest.raises(Invalid, match="Gateways has unknown code"):
        _ = replace(record, gateways=DeployedContract(record.gateways.address, bytes(32))).deployment
