"""Tests for finding the events of one submission, operator or account among unrelated events."""

import pytest

from tests.kit.chain.contract_node import BLOCK_S, ContractNode
from tests.kit.chain.deployment import DEPLOYMENT
from tests.kit.derived import derive_bytes
from zarathustra.chain import abi
from zarathustra.chain.events.search import EventSearch
from zarathustra.core.digests import task_id
from zarathustra.core.errors import Retry
from zarathustra.core.events import (
    Credited,
    Fact,
    FeesClaimed,
    MetadataChanged,
    OperatorSlashed,
    SubmissionReopened,
    SubmissionRevealed,
    TaskExpired,
    TaskSubmitted,
    Withdrawn,
)
from zarathustra.core.types import (
    ZERO_ADDRESS,
    Address,
    Attempt,
    BlockNumber,
    OperatorId,
    ProjectId,
    SubmissionIndex,
    TaskId,
    Wei,
)

PROJECT, INDEX, FIRST = ProjectId(3), SubmissionIndex(2), BlockNumber(10)
OPERATOR, OTHER = OperatorId(b"\x0a" * 20), OperatorId(b"\x0b" * 20)


def make_search(*events: tuple[int, Fact]) -> tuple[ContractNode, EventSearch]:
    node = ContractNode(events=list(events))
    return node, EventSearch(node.rpc, DEPLOYMENT)


def name_task(opening: int) -> TaskId:
    return task_id(DEPLOYMENT.chain_id, DEPLOYMENT.model_submission, PROJECT, INDEX, opening)


def credit(amount: int) -> Credited:
    return Credited(Address(b"\x0c" * 20), ZERO_ADDRESS, Wei(amount))


def claim(operator: OperatorId) -> FeesClaimed:
    return FeesClaimed(operator, 0, 5)


def approve(task: TaskId) -> TaskSubmitted:
    return TaskSubmitted(task, Attempt(0), OPERATOR, OPERATOR, bytes(32), 1, Wei(1), 1, "")


async def test_submission_history_has_only_its_own_events_in_order() -> None:
    revealed, reopened = SubmissionRevealed(PROJECT, INDEX, "bafk"), SubmissionReopened(PROJECT, INDEX)
    expired, approved = TaskExpired(name_task(0)), approve(name_task(1))
    _, search = make_search(
        (9, revealed),
        (40, approved),
        (10, revealed),
        (20, expired),
        (20, reopened),
        (20, TaskExpired(name_task(2))),
        (30, SubmissionReopened(PROJECT, SubmissionIndex(3))),
        (30, SubmissionReopened(ProjectId(4), INDEX)),
    )
    found = await search.find_of_submission(PROJECT, INDEX, FIRST)
    assert [one.fact for one in found] == [revealed, expired, reopened, approved]
    assert [one.time_ms for one in found] == [1_000 * BLOCK_S * number for number in (10, 20, 20, 40)]
    assert found[1].transaction_hash == found[2].transaction_hash != found[3].transaction_hash


async def test_history_of_a_twice_reopened_submission_includes_its_third_task() -> None:
    reopened, approved = SubmissionReopened(PROJECT, INDEX), approve(name_task(2))
    _, search = make_search((20, reopened), (30, reopened), (40, approved))
    assert (await search.find_of_submission(PROJECT, INDEX, FIRST))[-1].fact == approved


async def test_search_raises_retry_if_an_event_block_is_missing() -> None:
    node, search = make_search((FIRST, MetadataChanged(PROJECT, "")), (20, SubmissionRevealed(PROJECT, INDEX, "bafk")))
    find_block = node.rpc.answers["eth_getBlockByNumber"]
    node.rpc.answers["eth_getBlockByNumber"] = lambda name, full: None if name == hex(20) else find_block(name, full)
    with pytest.raises(Retry, match="not its header"):
        await search.find_of_submission(PROJECT, INDEX, FIRST)


async def test_find_metadata_returns_the_latest_change() -> None:
    node, search = make_search(
        (11, MetadataChanged(PROJECT, "first")),
        (12, MetadataChanged(PROJECT, "last")),
        (13, MetadataChanged(ProjectId(4), "of another")),
    )
    for project_id, block in ((PROJECT, 12), (5, 0), (6, 14)):
        node.put_view(abi.MODEL_SUBMISSION, "metadataChangedAt", project_id, value=block)
    with pytest.raises(Retry, match="lacks MetadataChanged"):
        await search.find_metadata(ProjectId(6), FIRST)
    assert await search.find_metadata(PROJECT, FIRST) == "last"
    assert await search.find_metadata(ProjectId(5), FIRST) is None


async def test_find_payments_returns_only_those_of_the_given_account() -> None:
    account = credit(1).account
    paid = Withdrawn(account, ZERO_ADDRESS, Address(b"\x0d" * 20), Wei(1))
    other = Credited(Address(b"\x0e" * 20), ZERO_ADDRESS, Wei(9))
    _, search = make_search((11, credit(1)), (12, other), (13, paid))
    assert [one.fact for one in await search.find_payments(account, FIRST)] == [credit(1), paid]


async def test_is_slashed_is_true_only_for_the_slashed_operator() -> None:
    _, search = make_search((1, OperatorSlashed(OTHER, bytes(32), Wei(1), Wei(2))))
    assert await search.is_slashed(OTHER)
    assert not await search.is_slashed(OPERATOR)


async def test_find_settled_returns_only_approvals_in_the_range() -> None:
    approvals = [approve(TaskId(derive_bytes(32, number))) for number in range(4)]
    _, search = make_search(*zip((9, 10, 20, 21), approvals, strict=True))
    assert await search.find_settled(FIRST, BlockNumber(20)) == approvals[1:3]


async def test_fees_are_the_credits_after_the_operators_claim_in_one_transaction() -> None:
    """An operator's earnings report is built from these events."""
    node, search = make_search(
        (20, credit(1)),
        (20, claim(OPERATOR)),
        (20, credit(2)),
        (20, credit(3)),
        (20, claim(OTHER)),
        (20, credit(4)),
        (30, claim(OPERATOR)),
        (30, credit(5)),
        (30, credit(6)),
        (30, credit(7)),
    )
    node.apart = {8}  # another transaction
    assert await search.find_fees(OPERATOR, FIRST, BlockNumber(30)) == [credit(2), credit(3), credit(5)]
    assert await search.find_fees(OPERATOR, FIRST, BlockNumber(29)) == [credit(2), credit(3)]
