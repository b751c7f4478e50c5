"""Tests that the job that monitors an operator's stake survives RPC failures and stops with the service."""

import asyncio

from tests.kit.chain.contract_node import ContractNode
from tests.kit.chain.deployment import DEPLOYMENT, DOMAIN
from tests.kit.metrics import count
from tests.kit.waiting import until, within
from zarathustra.chain import abi
from zarathustra.chain.reader import ChainTaskReader
from zarathustra.chain.stored import OperatorRecord, OperatorStatus
from zarathustra.core.events import OperatorSlashed
from zarathustra.core.types import Address, BlockNumber, OperatorId, SetVersion, Slot, Wei
from zarathustra.operator.chain_state.head import BlockClock
from zarathustra.operator.status.stake import watch_stake
from zarathustra.operator.wiring import OperatorChain
from zarathustra.runtime.lifecycle import Runtime

US = OperatorId(b"\x02" * 20)


def put_stake(node: ContractNode, stake: int) -> None:
    owner = Address(US)
    record = OperatorRecord(
        OperatorStatus.ACTIVE, Slot(0), Wei(stake), owner, owner, US, BlockNumber(0), SetVersion(1), 0
    )
    node.put_view(abi.GOVERNANCE, "getOperator", US, value=record)


async def test_stake_metrics_track_a_node_failure_and_a_slash() -> None:
    node, runtime = ContractNode(), Runtime("validator")
    reader = ChainTaskReader(node.rpc, DEPLOYMENT)
    clock = BlockClock(reader.fetch_block_number, poll_seconds=1)
    chain = OperatorChain(node.rpc, reader, clock, DEPLOYMENT, DOMAIN)
    watching = asyncio.create_task(watch_stake(chain, US, runtime, pause_s=0.001))

    def get(name: str, **labels: str) -> float:
        return count(runtime.metrics, name, **labels)

    await until(lambda: node.count_calls("eth_call") > 2)  # the contracts do not exist yet
    for contract, function, arguments, value in (
        (abi.GOVERNANCE, "operatorOf", (US,), US),
        (abi.GOVERNANCE, "latestVersion", (), 1),
        (abi.ATTESTATION_CENTER, "settlementCount", (), 0),
        (abi.ATTESTATION_CENTER, "cursorOf", (US,), 1),
    ):
        node.put_view(contract, function, *arguments, value=value)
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

    runtime.stop.set()
    await within(watching)
    searched = [call.params[0].get("address", []) for call in node.rpc.calls if call.method == "eth_getLogs"]
    governance = "0x" + DEPLOYMENT.governance.hex()
    assert sum(governance in addresses for addresses in searched) == 2  # once per stake value, not once per poll
