"""Tests for looking up an operator's on-chain status by a current or former signing address."""

from tests.kit.chain.contract_node import ContractNode
from tests.kit.chain.deployment import DEPLOYMENT
from zarathustra.chain import abi
from zarathustra.chain.standing import Standing, fetch_standing
from zarathustra.chain.stored import OperatorRecord, OperatorStatus
from zarathustra.core.types import Address, BlockNumber, OperatorId, SetVersion, Slot, Wei

FIRST, ROTATED = OperatorId(b"\x0a" * 20), OperatorId(b"\x0b" * 20)
OWNER = Address(b"\x0c" * 20)
RECORD = OperatorRecord(
    OperatorStatus.ACTIVE, Slot(2), Wei(5), OWNER, OWNER, ROTATED, BlockNumber(7), SetVersion(3), first_settlement=1
)


async def test_rotated_signing_address_resolves_to_its_operators_standing() -> None:
    node = ContractNode()
    node.put_view(abi.GOVERNANCE, "operatorOf", ROTATED, value=FIRST)
    node.put_view(abi.GOVERNANCE, "getOperator", FIRST, value=RECORD)
    node.put_view(abi.GOVERNANCE, "latestVersion", value=4)
    node.put_view(abi.ATTESTATION_CENTER, "settlementCount", value=9)
    node.put_view(abi.ATTESTATION_CENTER, "cursorOf", FIRST, value=6)
    standing = await fetch_standing(node.rpc, DEPLOYMENT, ROTATED)
    assert standing == Standing(FIRST, BlockNumber(node.head), RECORD, SetVersion(4), settlements=9, claimed=6)
    assert standing.unclaimed == 3
