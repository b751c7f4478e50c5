"""Tests that services verify the contracts against their deployment file before doing anything else."""

import asyncio
import os
import sys
from dataclasses import replace
from pathlib import Path

import pytest

from devnet.parts.anvil import Anvil
from tests.kit.chain.market import TestMarket
from tests.kit.metrics import count
from tests.kit.paths import ROOT
from tests.kit.waiting import until, within
from zarathustra.chain import abi
from zarathustra.chain.deployments.deployment import DeployedContract, DeploymentRecord, dump_record
from zarathustra.chain.nodes.quantities import parse_quantity
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import BlockNumber
from zarathustra.runtime.lifecycle import EXIT_BAD_SETTING
from zarathustra.runtime.rpc_nodes import open_nodes, parse_client_version
from zarathustra.runtime.settings import Secret
from zarathustra.telemetry.metrics import Metrics

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

NOWHERE = "127.0.0.1:9"
OPERATOR = {"OPERATOR_KEY_FILE": "/missing/key.json", "OPERATOR_KEY_PASSWORD": "unused"}
DUTY = {**OPERATOR, "IPFS_API_URL": f"http://{NOWHERE}"}
# Each service's other required settings. They point to nothing, because the deployment check must come first.
ENVIRONMENTS = {
    "indexer": {},
    "performer": DUTY,
    "validator": {
        **DUTY,
        "BLS_KEY_FILE": "/missing/voting.json",
        "BLS_KEY_PASSWORD": "unused",
        "VOTE_LOG_FILE": "/missing/votes.sqlite",
    },
    "aggregator": {**OPERATOR, "DATA_DIR": "/missing/data"},
}


@pytest.fixture
def record(market: TestMarket) -> DeploymentRecord:
    return market.record


def forge(record: DeploymentRecord) -> DeploymentRecord:
    """Return the deployment record with a wrong code hash for one contract."""
    wrong = DeployedContract(record.addresses[abi.AVS_LOGIC], bytes(32))
    return replace(record, contracts={**record.contracts, abi.AVS_LOGIC: wrong})


async def open_with(anvil: Anvil, record: DeploymentRecord) -> int:
    """Connect to the RPC node with this deployment record, and return the head block number."""
    async with open_nodes(Secret(anvil.url), record, Metrics("indexer")) as rpc:
        return parse_quantity(await rpc.call("eth_blockNumber"))


async def test_open_nodes_accepts_the_correct_deployment(anvil: Anvil, record: DeploymentRecord) -> None:
    assert await open_with(anvil, record) >= record.deployed_at


async def test_rpc_request_metrics_are_labelled_with_the_client_version(anvil: Anvil, record: DeploymentRecord) -> None:
    """Operators' dashboards group by these labels, which are standard across AVSs."""
    metrics = Metrics("indexer")
    async with open_nodes(Secret(anvil.url), record, metrics) as rpc:
        version = parse_client_version(await rpc.call("web3_clientVersion"))
        labels = {"avs_name": "zarathustra", "method": "web3_clientVersion", "client_version": version}
        assert version.startswith("anvil/v")

        async def is_labelled() -> bool:  # the label is fetched in the background
            await rpc.call("web3_clientVersion")
            return count(metrics, "eigen_rpc_request_total", **labels) == 1

        await until(is_labelled)
        assert count(metrics, "eigen_rpc_request_duration_seconds_count", **labels) == 1


@pytest.mark.parametrize(
    ("answer", "version"),
    [("Geth/v1.16.7-stable/linux-amd64/go1.24", "Geth/v1.16.7-stable"), ("besu", "besu"), ("x" * 999, "x" * 64)],
)
def test_parsed_client_version_omits_platform_and_compiler(answer: str, version: str) -> None:
    assert parse_client_version(answer) == version


@pytest.mark.parametrize("answer", [None, "", 1, ["Geth"]])
def test_missing_or_malformed_client_version_raises_retry(answer: object) -> None:
    with pytest.raises(Retry):
        parse_client_version(answer)


async def test_open_nodes_reports_a_wrong_deployment_for_different_bytecode(
    anvil: Anvil, record: DeploymentRecord
) -> None:
    with pytest.raises(Invalid) as caught:
        await open_with(anvil, forge(record))
    assert caught.value.reason is Reason.WRONG_DEPLOYMENT


async def test_open_nodes_reports_a_configuration_error_for_another_chain(
    anvil: Anvil, record: DeploymentRecord
) -> None:
    with pytest.raises(Invalid) as caught:
        await open_with(anvil, replace(record, chain_id=1))
    assert caught.value.reason is Reason.BAD_SETTING


async def test_open_nodes_raises_retry_for_a_node_behind_the_deployment_block(
    anvil: Anvil, record: DeploymentRecord
) -> None:
    with pytest.raises(Retry) as caught:
        await open_with(anvil, replace(record, deployed_at=BlockNumber(1_000_000)))
    assert caught.value.reason is Reason.RPC_ERROR


@pytest.mark.parametrize("service", ENVIRONMENTS)
async def test_service_exits_with_the_wrong_deployment_reason(
    service: str, anvil: Anvil, record: DeploymentRecord, tmp_path: Path
) -> None:
    file = tmp_path / "deployment.json"
    file.write_text(dump_record(forge(record)))
    settings = {
        "KAFKA_BOOTSTRAP_SERVERS": NOWHERE,
        "ETH_RPC_URLS": anvil.url,
        "DEPLOYMENT_FILE": str(file),
        "HTTP_LISTEN": "127.0.0.1:0",
    }
    process = await asyncio.create_subprocess_exec(
        *(sys.executable, "-m", f"services.{service}"),
        cwd=ROOT,
        env=os.environ | settings | ENVIRONMENTS[service],
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.STDOUT,
    )
    output, _ = await within(process.communicate())
    assert process.returncode == EXIT_BAD_SETTING, output
    assert b'"reason": "wrong_deployment"' in output
