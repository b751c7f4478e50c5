"""Tests that a service logs at startup whether its keys are in the latest sealed operator set."""

import pytest
from structlog.testing import capture_logs

from tests.kit.chain.contract_node import ContractNode
from tests.kit.chain.deployment import DEPLOYMENT
from tests.kit.chain.fake import FakeChain
from tests.kit.signing.operators import OperatorKeys, make_keys, seal_operators
from zarathustra.chain import abi
from zarathustra.chain.reader import ChainTaskReader
from zarathustra.core.types import BlsPublicKey
from zarathustra.operator.status.membership import log_membership
from zarathustra.telemetry.log import get_logger

SEATED, OTHER, NEWCOMER = (make_keys(number) for number in range(3))
SEALED = seal_operators(SEATED, OTHER)


@pytest.mark.parametrize(
    ("keys", "voting_key", "level", "event"),
    [
        (SEATED, None, "info", "Sealed set has this operator"),
        (SEATED, SEALED.operators[0].public_key, "info", "Sealed set has this operator"),
        (SEATED, SEALED.operators[1].public_key, "warning", "Sealed set has another voting key"),
        (NEWCOMER, None, "warning", "Sealed set lacks this signing key"),
    ],
)
async def test_operator_set_membership_is_logged_in_each_case(
    keys: OperatorKeys, voting_key: BlsPublicKey | None, level: str, event: str
) -> None:
    with capture_logs() as lines:
        await log_membership(FakeChain(SEALED), keys.operator_id, get_logger(component="test"), voting_key=voting_key)
    assert [(line["log_level"], line["event"]) for line in lines] == [(level, event)]


async def test_membership_check_does_not_fail_before_the_first_seal() -> None:
    node = ContractNode()
    node.put_view(abi.GOVERNANCE, "latestVersion", value=0)
    with capture_logs() as lines:
        await log_membership(ChainTaskReader(node.rpc, DEPLOYMENT), NEWCOMER.operator_id, get_logger(component="test"))
    assert [line["event"] for line in lines] == ["Sealed set lacks this signing key"]
