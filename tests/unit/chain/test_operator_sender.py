"""Tests for how an operator's transaction sender handles reverts, and for reading back posted certificates."""

import pytest

from tests.kit.chain.contract_node import build_log
from tests.kit.chain.deployment import DEPLOYMENT
from tests.kit.chain.fake_pool import DIALECTS, FakePool
from tests.kit.chain.fake_rpc import FakeRpc
from tests.kit.chain.market import DEV_KEYS, make_sender
from tests.kit.signing.values import make_evaluation
from tests.kit.waiting import within
from zarathustra.chain.abi import ATTESTATION_CENTER, MODEL_SUBMISSION, decode_call, encode_call, load_abi
from zarathustra.chain.nodes.answers import build_error
from zarathustra.chain.nodes.quantities import format_data
from zarathustra.chain.operator_sender import ChainTaskSender, encode_evaluation
from zarathustra.chain.posted import fetch_posted
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.events import SubmissionReopened
from zarathustra.core.types import BlockNumber, OperatorId, ProjectId, SubmissionIndex
from zarathustra.signing.backends import load_backend

MARKET = load_abi(MODEL_SUBMISSION)
HASH, OTHER = b"\x01" * 32, b"\x02" * 32


async def test_keeper_tolerates_a_gas_burning_gate_and_an_owner_only_withdrawal() -> None:
    pool = FakePool(DIALECTS["geth"])
    sender = ChainTaskSender(make_sender(pool, DEV_KEYS[0]), DEPLOYMENT, curve=load_backend("fast"))
    pool.fixed["eth_call"] = format_data((1).to_bytes(32))
    pool.errors["eth_call"] = [build_error({"message": "out of gas"})]
    pool.logs = [build_log(SubmissionReopened(ProjectId(7), SubmissionIndex(1)))]
    await within(sender.advance(ProjectId(7), 8))
    assert [decode_call(MARKET, sent["data"]) for sent in pool.contents] == [("advance", (7, 1))]

    refusal = next(one.selector for one in MARKET.errors.values() if one.name == "NotProjectOwner")
    pool.errors["eth_call"] = [build_error({"code": 3, "data": format_data(refusal)})]
    assert await within(sender.withdraw_escrow(ProjectId(7))) is None


async def test_unexpected_node_response_is_not_taken_for_a_certificate() -> None:
    """Only a task's own signature proves its verdict, but `submitTasks` may omit it."""
    evaluation = make_evaluation(OperatorId(bytes(20)))
    tasks = [(("report", encode_evaluation(evaluation), bytes(20), 0), (1, True, 0, b"", bytes(65), b""))]
    data = format_data(encode_call(load_abi(ATTESTATION_CENTER), "submitTasks", tasks, bytes(256)))
    shown = {"hash": format_data(OTHER), "input": data}
    answers = {
        "eth_getBlockByNumber": lambda _number, is_whole: {"transactions": [shown if is_whole else format_data(HASH)]},
        "eth_getTransactionByBlockNumberAndIndex": lambda _number, _index: shown,
        "eth_getTransactionByHash": lambda name: shown if name == shown["hash"] else None,
    }
    cases = ((HASH, BlockNumber(7), "wrong transaction"), (HASH, None, "too old"), (OTHER, None, "no signature"))
    for transaction, block, told in cases:
        with pytest.raises((Invalid, Retry), match=told):
            await fetch_posted(FakeRpc(answers), transaction, evaluation.task_id, block)
