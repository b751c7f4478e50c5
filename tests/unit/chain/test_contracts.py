"""Tests for the contract wrappers: the transactions that they send and the results that they return."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import replace
from typing import Any

import pytest

from tests.kit.chain.contract_node import build_log
from tests.kit.chain.deployment import DEPLOYMENT
from tests.kit.chain.fake_pool import DIALECTS, FakePool
from tests.kit.chain.fake_rpc import FakeRpc
from tests.kit.chain.market import DEV_KEYS, make_params, make_sender
from tests.kit.signing.values import make_evaluation
from tests.kit.waiting import within
from zarathustra.chain import abi
from zarathustra.chain.abi import decode_call, encode_call, load_abi
from zarathustra.chain.contracts import CenterContract, GovernanceContract, MarketContract, Registration
from zarathustra.chain.deployments.releases import FIRST
from zarathustra.chain.nodes.answers import build_error
from zarathustra.chain.nodes.quantities import format_data
from zarathustra.chain.operator_sender import ChainTaskSender, decode_evaluation, encode_evaluation
from zarathustra.chain.port import Deployment, Receipt, SeedHeader
from zarathustra.chain.posted import PostedCertificate, fetch_posted
from zarathustra.chain.tokens import TokenContract
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.events import (
    OperatorRegistered,
    OperatorSlashed,
    ProjectCreated,
    SubmissionCommitted,
    SubmissionReopened,
)
from zarathustra.core.messages import CastVote, CertificateIssued, ConflictFound, EvaluationProposed
from zarathustra.core.types import (
    Address,
    BlockNumber,
    BlsSignature,
    Cid,
    EcdsaSignature,
    OperatorId,
    ProjectId,
    SetVersion,
    Slot,
    SubmissionIndex,
    TaskId,
    Wei,
)

OPERATOR, OWNER, STRANGER = OperatorId(b"\x0a" * 20), Address(b"\x0b" * 20), Address(b"\x0c" * 20)
REGISTRATION = Registration(b"\x01" * 128, b"\x02" * 256, OPERATOR, EcdsaSignature(b"\x03" * 65), OWNER, Wei(5))
PROJECT, TASK = ProjectId(7), TaskId(b"\x01" * 32)
HEADER = SeedHeader(b"\x0d" * 600, b"\x5e" * 32)


@pytest.fixture
def pool() -> FakePool:
    return FakePool(DIALECTS["geth"])


def revert_with(contract: str, error: str) -> Exception:
    """Return the exception for a revert with the named contract error, without arguments."""
    (entry,) = [entry for entry in load_abi(contract).errors.values() if entry.name == error]
    return build_error({"code": 3, "message": "execution reverted", "data": format_data(entry.selector)})


def read_call(pool: FakePool, contract: str) -> tuple[str, tuple[object, ...]] | None:
    """Decode the only transaction sent, and return its function name and arguments."""
    (sent,) = pool.contents
    return decode_call(load_abi(contract), sent["data"])


# ---- owners and contributors


async def test_register_operator_reads_the_slot_from_its_own_event(pool: FakePool) -> None:
    registered = OperatorRegistered(OPERATOR, OWNER, Slot(3), bytes(128), Wei(5), OWNER, BlockNumber(9))
    own = build_log(registered)
    others = [
        {**build_log(replace(registered, slot=Slot(4))), "address": format_data(STRANGER)},
        {**own, "topics": []},
        {**own, "topics": [format_data(bytes(32))]},
        # The indexer ignores this event.
        {**own, "topics": [format_data(load_abi(abi.GOVERNANCE).get_event("StakeCredited").hash)]},
        build_log(OperatorSlashed(OPERATOR, bytes(32), Wei(1), Wei(2))),
    ]
    pool.logs = [*others, own]
    contract = GovernanceContract(make_sender(pool, DEV_KEYS[0]), DEPLOYMENT)
    assert await within(contract.register_operator(REGISTRATION, value=Wei(5))) == 3
    assert (pool.contents[0]["to"], pool.contents[0]["value"]) == (DEPLOYMENT.governance, 5)


async def test_registration_without_an_event_is_reported_as_a_bug(pool: FakePool) -> None:
    contract = GovernanceContract(make_sender(pool, DEV_KEYS[0]), DEPLOYMENT)
    with pytest.raises(LookupError):
        await within(contract.register_operator(REGISTRATION, value=Wei(5)))


@pytest.mark.parametrize("name", ["bls_key", "possession", "signing_key", "rewards_receiver"])
def test_registration_with_a_short_field_is_rejected(name: str) -> None:
    with pytest.raises(Invalid, match=name):
        replace(REGISTRATION, **{name: getattr(REGISTRATION, name)[1:]})


@pytest.mark.parametrize(("token", "value"), [(Address(bytes(20)), 15), (STRANGER, 0)], ids=["coin", "token"])
async def test_create_project_pays_the_escrow_in_eth_or_the_token(pool: FakePool, token: Address, value: int) -> None:
    params = replace(make_params(), token=token, pool=Wei(10), budget=Wei(5))
    pool.logs = [build_log(ProjectCreated(PROJECT, OWNER, params))]
    assert await within(MarketContract(make_sender(pool, DEV_KEYS[0]), DEPLOYMENT).create_project(params)) == PROJECT
    assert (pool.contents[0]["to"], pool.contents[0]["value"]) == (DEPLOYMENT.model_submission, value)


async def test_commit_is_not_resent_if_its_nonce_is_taken(pool: FakePool) -> None:
    """The other transaction may be the same commit from an earlier process, and a repeat would pay a second bond."""
    pool.logs = [build_log(SubmissionCommitted(PROJECT, SubmissionIndex(4), OWNER, bytes(32)))]
    pool.fixed["eth_call"] = format_data((16).to_bytes(32) * 10)  # the market's limits
    market = MarketContract(make_sender(pool, DEV_KEYS[0]), DEPLOYMENT)
    assert await within(market.commit(PROJECT, bytes(32), value=Wei(1))) == 4
    pool.mined.append("0xother")
    with pytest.raises(Retry) as caught:
        await within(market.commit(PROJECT, bytes(32), value=Wei(1)))
    assert caught.value.details["is_nonce_taken"]


async def test_commit_that_would_revert_raises_and_sends_nothing(pool: FakePool) -> None:
    market = MarketContract(make_sender(pool, DEV_KEYS[0]), DEPLOYMENT)
    pool.errors["eth_call"] = [revert_with(abi.MODEL_SUBMISSION, "ProjectNotOpen")]
    with pytest.raises(Invalid) as caught:
        await market.validate_commit(PROJECT, value=Wei(1))
    assert caught.value.details["error"] == "ProjectNotOpen"
    assert pool.offered == []


async def test_fix_seed_proves_the_seed_with_the_block_header(pool: FakePool) -> None:
    await within(CenterContract(make_sender(pool, DEV_KEYS[0]), DEPLOYMENT).fix_seed(TASK, HEADER))
    assert pool.contents[0]["to"] == DEPLOYMENT.attestation_center
    assert read_call(pool, abi.ATTESTATION_CENTER) == ("fixSeed", (TASK, HEADER.encoded))


async def test_token_allowance_and_approval_use_the_senders_account(pool: FakePool) -> None:
    sender = make_sender(pool, DEV_KEYS[0])
    header = {"number": "0x1", "hash": "0x" + "00" * 32, "parentHash": "0x" + "00" * 32, "timestamp": "0x1"}
    asked: list[str] = []

    def answer(request: dict[str, str], _block: object) -> str:
        asked.append(request["data"])
        return "0x" + (9).to_bytes(32).hex()

    node = FakeRpc({"eth_getBlockByNumber": lambda _number, _full: header, "eth_call": answer})
    token = TokenContract(node, sender, STRANGER)
    assert await token.fetch_allowance(OWNER) == 9
    assert sender.address.hex() in asked[0]
    await within(token.approve(OWNER, Wei(4)))
    assert pool.contents[0]["to"] == STRANGER


# ---- operators

PROPOSAL = EvaluationProposed(make_evaluation(OPERATOR), Cid("bafkreport"), EcdsaSignature(b"\x04" * 65))
CERTIFICATE = CertificateIssued(PROPOSAL, True, SetVersion(1), 0b101, BlsSignature(b"\x05" * 96))


class PlainCurve:
    """Fake BLS backend that encodes a signature by zero-padding it, and aggregates by returning the first."""

    def aggregate_signatures(self, signatures: Sequence[BlsSignature]) -> BlsSignature:
        return signatures[0]

    def g2_to_eip2537(self, signature: BlsSignature) -> bytes:
        return signature.ljust(256, b"\0")


def make_task_sender(pool: FakePool, deployment: Deployment = DEPLOYMENT) -> ChainTaskSender:
    return ChainTaskSender(make_sender(pool, DEV_KEYS[0]), deployment, curve=PlainCurve())


def certify(task_id: TaskId) -> CertificateIssued:
    """Return a copy of `CERTIFICATE` for another task."""
    proposal = replace(PROPOSAL, evaluation=replace(PROPOSAL.evaluation, task_id=task_id))
    return replace(CERTIFICATE, proposal=proposal)


async def test_posted_certificate_is_read_back_from_its_transaction(pool: FakePool) -> None:
    await within(make_task_sender(pool).submit_certificate(CERTIFICATE, Slot(2), HEADER))
    data = format_data(pool.contents[0]["data"])
    node = FakeRpc({"eth_getTransactionByHash": lambda _hash: {"input": data}})
    posted = await fetch_posted(node, bytes(32), PROPOSAL.evaluation.task_id)
    signature = CERTIFICATE.signature.ljust(256, b"\0")
    assert posted == PostedCertificate(PROPOSAL.evaluation, PROPOSAL.proof_of_task, 0b101, True, signature)
    assert pool.contents[0]["to"] == DEPLOYMENT.attestation_center


async def test_concurrent_certificates_share_a_transaction(pool: FakePool) -> None:
    tasks = [TaskId(bytes([number]) * 32) for number in (3, 1, 2)]
    sender = make_task_sender(pool)
    await within(asyncio.gather(*(sender.submit_certificate(certify(one), Slot(2), HEADER) for one in tasks)))
    called = read_call(pool, abi.ATTESTATION_CENTER)
    assert called[0] == "submitTasks"
    node = FakeRpc({"eth_getTransactionByHash": lambda _hash: {"input": format_data(pool.contents[0]["data"])}})
    posted = [(await fetch_posted(node, bytes(32), one)).evaluation.task_id for one in tasks]
    assert posted == tasks
    certified: Any = called[1][0]
    assert [decode_evaluation(info[1]).task_id for info, _certificate in certified] == tasks
    with pytest.raises(Invalid):
        await fetch_posted(node, bytes(32), TaskId(b"\x04" * 32))


async def test_first_release_contracts_get_one_transaction_per_certificate(
    pool: FakePool,
) -> None:
    sender = make_task_sender(pool, replace(DEPLOYMENT, release=FIRST))
    tasks = [TaskId(bytes([number]) * 32) for number in (1, 2)]
    await within(asyncio.gather(*(sender.submit_certificate(certify(one), Slot(2), HEADER) for one in tasks)))
    calls = [decode_call(FIRST.load_abi(abi.ATTESTATION_CENTER), sent["data"]) for sent in pool.contents]
    assert [call and call[0] for call in calls] == ["submitTask"] * 2


async def test_posted_transaction_is_found_by_block_index_if_its_hash_is_unknown(pool: FakePool) -> None:
    await within(make_task_sender(pool).submit_certificate(CERTIFICATE, Slot(2), HEADER))
    hashes = [format_data(bytes([number]) * 32) for number in (1, 2, 3)]
    data = format_data(pool.contents[0]["data"])
    node = FakeRpc(
        {
            "eth_getTransactionByHash": lambda _hash: None,
            "eth_getBlockByNumber": lambda number, _is_whole: {"transactions": hashes if number == "0x7" else []},
            "eth_getTransactionByBlockNumberAndIndex": lambda _number, index: {
                "hash": hashes[int(index, 16)],
                "input": data if index == "0x1" else "0x",
            },
        }
    )
    posted = await fetch_posted(node, b"\2" * 32, PROPOSAL.evaluation.task_id, BlockNumber(7))
    assert posted.report_cid == PROPOSAL.proof_of_task
    for block in (BlockNumber(8), None):
        with pytest.raises(Retry, match=r"^rpc_error:"):
            await fetch_posted(node, b"\2" * 32, TASK, block)


@pytest.mark.parametrize("data", [b"", encode_call(load_abi(abi.ATTESTATION_CENTER), "expireTask", TASK)])
async def test_transaction_that_calls_another_function_is_unparsable(data: bytes) -> None:
    node = FakeRpc({"eth_getTransactionByHash": lambda _hash: {"input": format_data(data)}})
    with pytest.raises(Invalid, match=r"^unparsable:"):
        await fetch_posted(node, bytes(32), TASK)


async def test_prove_conflict_sends_both_votes_with_the_operators_slot(pool: FakePool) -> None:
    votes = [CastVote(PROPOSAL.evaluation, approved, BlsSignature(b"\x06" * 96)) for approved in (True, False)]
    await within(make_task_sender(pool).prove_conflict(ConflictFound(OPERATOR, *votes), Slot(5), HEADER))
    called = read_call(pool, abi.ATTESTATION_CENTER)
    function, (first, second, _header) = called
    assert function == "proveConflict"
    assert [vote[1:3] for vote in (first, second)] == [(True, 1 << 5), (False, 1 << 5)]  # type: ignore[index]


@pytest.mark.parametrize("steps", [0, 3])
async def test_advance_is_sent_only_if_the_simulation_shows_progress(pool: FakePool, steps: int) -> None:
    pool.fixed["eth_call"] = format_data(steps.to_bytes(32))
    pool.logs = [build_log(SubmissionReopened(PROJECT, SubmissionIndex(1)))]  # every step emits an event
    receipt = await within(make_task_sender(pool).advance(PROJECT, 8))
    assert (receipt is not None) == (len(pool.offered) == 1) == (steps > 0)


KEEPING: dict[str, tuple[str, str, Callable[[ChainTaskSender], Awaitable[Receipt | None]]]] = {
    "expireTask": (abi.ATTESTATION_CENTER, "TaskNotOpen", lambda sender: sender.expire_task(TASK)),
    "release": (abi.MODEL_SUBMISSION, "NothingWithheld", lambda sender: sender.release(PROJECT, SubmissionIndex(1))),
    "closeProject": (abi.MODEL_SUBMISSION, "ProjectNotOpen", lambda sender: sender.close_project(PROJECT)),
    "withdrawEscrow": (abi.MODEL_SUBMISSION, "NothingToWithdraw", lambda sender: sender.withdraw_escrow(PROJECT)),
    "sealOperatorSet": (abi.GOVERNANCE, "SealedTooRecently", lambda sender: sender.seal_operator_set()),
}


@pytest.mark.parametrize("function", KEEPING)
async def test_keeper_call_already_made_by_another_account_is_not_a_failure(pool: FakePool, function: str) -> None:
    contract, done, keep = KEEPING[function]
    sender = make_task_sender(pool)
    assert await within(keep(sender)) is not None
    called = read_call(pool, contract)
    assert called[0] == function
    pool.errors["eth_call"] = [revert_with(contract, done)]
    assert await within(keep(sender)) is None
    pool.errors["eth_call"] = [revert_with(abi.MODEL_SUBMISSION, "WrongValue")]
    with pytest.raises(Invalid):
        await within(keep(sender))


def test_operator_id_is_the_senders_address(pool: FakePool) -> None:
    assert make_task_sender(pool).operator_id == make_sender(pool, DEV_KEYS[0]).address


@pytest.mark.parametrize("data", [b"", encode_evaluation(PROPOSAL.evaluation)[:-1], b"\xff" * 288])
def test_malformed_evaluation_is_unparsable(data: bytes) -> None:
    with pytest.raises(Invalid, match=r"^unparsable:"):
        decode_evaluation(data)
