"""Tests that the job that monitors an operator's stake survives RPC failures and stops with the service."""

import asyncio

import pytest

from tests.kit.chain.contract_node import ContractNode
from tests.kit.chain.deployment import DEPLOYMENT, DOMAIN
from tests.kit.metrics import count
from tests.kit.waiting import until, within
from zarathustra.chain import abi
from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.reader import ChainTaskReader
from zarathustra.chain.stored import OperatorRecord, OperatorStatus
from zarathustra.core.events import Credited, FeesClaimed, OperatorSlashed
from zarathustra.core.types import ZERO_ADDRESS, Address, BlockNumber, OperatorId, SetVersion, Slot, Wei
from zarathustra.operator.chain_state.head import BlockClock
from zarathustra.operator.status.stake import SLASH_BLOCKS, watch_stake
from zarathustra.operator.wiring import OperatorChain
from zarathustra.runtime.lifecycle import Runtime

US = OperatorId(b"\x02" * 20)


def put_stake(node: ContractNode, stake: int) -> None:
    owner = Address(US)
    record = OperatorRecord(
        OperatorStatus.ACTIVE, Slot(0), Wei(stake), owner, owner, US, BlockNumber(0), SetVersion(1), 0
    )
    node.put_view(abi.GOVERNANCE, "getOperator", US, value=record)


def put_contracts(node: ContractNode) -> None:
    for contract, function, arguments, value in (
        (abi.GOVERNANCE, "operatorOf", (US,), US),
        (abi.GOVERNANCE, "latestVersion", (), 1),
        (abi.ATTESTATION_CENTER, "settlementCount", (), 0),
        (abi.ATTESTATION_CENTER, "cursorOf", (US,), 1),
    ):
        node.put_view(contract, function, *arguments, value=value)


def build_chain(node: ContractNode) -> OperatorChain:
    reader = ChainTaskReader(node.rpc, DEPLOYMENT)
    clock = BlockClock(reader.fetch_block_number, poll_seconds=1)
    return OperatorChain(node.rpc, reader, clock, DEPLOYMENT, DOMAIN)


async def test_stake_metrics_track_a_node_failure_and_a_slash() -> None:
    node, runtime = ContractNode(), Runtime("validator")
    watching = asyncio.create_task(watch_stake(build_chain(node), US, runtime, pause_s=0.001))

    def get(name: str, **labels: str) -> float:
        return count(runtime.metrics, name, **labels)

    await until(lambda: node.count_calls("eth_call") > 2)  # the contracts do not exist yet
    put_contracts(node)
    node.events += [(5, FeesClaimed(US, 0, 1)), (5, Credited(Address(US), ZERO_ADDRESS, Wei(3)))]
    put_stake(node, 9)
    await until(
        lambda: get("eigen_registered_stakes", avs_name="zarathustra", quorum_number="0", quorum_name="stake") == 9
    )
    assert get("eigen_slashing_status", avs="zarathustra") == 0

    node.events.append((node.head, OperatorSlashed(US, b"\x01" * 32, Wei(2), Wei(7))))
    put_stake(node, 7)
    await until(
        lambda: get("eigen_registered_stakes", avs_name="zarathustra", quorum_number="0", quorum_name="stake") == 7
    )
    await until(lambda: get("eigen_slashing_status", avs="zarathustra") == 1)
    await until(lambda: get("eigen_fees_earned_total", avs_name="zarathustra", token=format_address(ZERO_ADDRESS)) == 3)

    runtime.stop.set()
    await within(watching)
    searched = [call.params[0].get("address", []) for call in node.rpc.calls if call.method == "eth_getLogs"]
    governance = "0x" + DEPLOYMENT.governance.hex()
    assert sum(governance in addresses for addresses in searched) == 2  # once per stake value, not once per poll


@pytest.mark.parametrize("is_lifetime", [True, False])
async def test_old_slash_counts_only_with_lifetime_metrics(is_lifetime: bool) -> None:
    node, runtime = ContractNode(head=2 * SLASH_BLOCKS), Runtime("validator")
    put_contracts(node)
    put_stake(node, 7)
    node.events.append((5, OperatorSlashed(US, b"\x01" * 32, Wei(2), Wei(7))))
    watching = asyncio.create_task(watch_stake(build_chain(node), US, runtime, is_lifetime=is_lifetime))
    read = runtime.metrics.registry.get_sample_value
    await until(lambda: read("eigen_slashing_status", {"avs": "zarathustra"}) == is_lifetime)
    runtime.stop.set()
    await within(watching)
