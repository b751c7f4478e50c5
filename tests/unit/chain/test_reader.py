"""Tests for reading operator sets and tasks from an RPC node with few requests, and rejecting inconsistent data."""

from dataclasses import replace

import pytest

from tests.kit.chain.contract_node import ContractNode, build_log
from tests.kit.chain.deployment import DEPLOYMENT
from tests.kit.chain.projects import OPENED_AT, TASK, build_params, store_project, store_submission, store_task
from tests.kit.chain.tasks import name_task
from zarathustra.chain import abi
from zarathustra.chain.events.window import OVERLAP_BLOCKS, RECHECK_BLOCKS, REORG_DEPTH
from zarathustra.chain.open_tasks import EXPIRY_MARGIN
from zarathustra.chain.operator_set import HEADER_LENGTH, SealedSet
from zarathustra.chain.reader import CACHE_DEPTH, ChainTaskReader
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.events import Fact, TaskExpired, TaskRejected, TaskSubmitted
from zarathustra.core.project import MAX_TASK_BLOCKS
from zarathustra.core.task import TaskStatus
from zarathustra.core.types import ZERO_ADDRESS, Address, Attempt, BlockNumber, OperatorId, SetVersion, Wei
from zarathustra.core.vote import Vote

VERSION = SetVersion(3)
STAKES = (5, 7)
SEALED = SealedSet(Address(b"\x0d" * 20), BlockNumber(10), count=2, occupied=0b11, total_stake=Wei(12))


def build_blob(*stakes: int) -> bytes:
    slots = [bytes([number]) * 20 + stake.to_bytes(12) + bytes([1]) * 96 for number, stake in enumerate(stakes, 1)]
    return bytes(HEADER_LENGTH) + b"".join(slots)


def make_node(sealed: SealedSet, blob: bytes) -> ContractNode:
    node = ContractNode()
    node.put_view(abi.GOVERNANCE, "sealedSet", VERSION, value=sealed)
    node.rpc.answers["eth_getCode"] = lambda _address, _block: "0x" + blob.hex()
    return node


async def test_deeply_confirmed_operator_set_is_read_once() -> None:
    node = make_node(SEALED, build_blob(*STAKES))
    reader = ChainTaskReader(node.rpc, DEPLOYMENT)
    assert [item.stake for item in (await reader.fetch_operator_set(VERSION)).operators] == [5, 7]
    await reader.fetch_operator_set(VERSION)
    assert node.count_calls("eth_getCode") == 1


@pytest.mark.parametrize(("depth", "reads"), [(CACHE_DEPTH - 1, 2), (CACHE_DEPTH, 1)])
async def test_recently_sealed_set_is_read_again_in_case_of_a_reorg(depth: int, reads: int) -> None:
    node = make_node(replace(SEALED, sealed_at=BlockNumber(ContractNode.head - depth)), build_blob(*STAKES))
    reader = ChainTaskReader(node.rpc, DEPLOYMENT)
    for _ in range(2):
        await reader.fetch_operator_set(VERSION)
    assert node.count_calls("eth_getCode") == reads


async def test_recent_set_is_reused_on_ethereum_until_a_reorg(monkeypatch: pytest.MonkeyPatch) -> None:
    node = make_node(replace(SEALED, sealed_at=BlockNumber(99)), build_blob(*STAKES))
    monkeypatch.setattr(node.rpc, "get_slot_wait", lambda: 12.0)
    reader = ChainTaskReader(node.rpc, DEPLOYMENT)
    for head, reads in ((100, 1), (100, 1), (101, 1), (102, 1), (101, 2)):
        node.head = head
        await reader.fetch_operator_set(VERSION)
        assert node.count_calls("eth_getCode") == reads


async def test_set_not_yet_sealed_on_the_node_is_retried() -> None:
    reader = ChainTaskReader(make_node(replace(SEALED, pointer=ZERO_ADDRESS), build_blob(*STAKES)).rpc, DEPLOYMENT)
    with pytest.raises(Retry, match="not sealed"):
        await reader.fetch_operator_set(VERSION)


@pytest.mark.parametrize("stakes", [(5, 8), (5,), (12,), (5, 7, 0), (4, 7, 1)])
async def test_set_whose_stake_or_count_differs_from_the_contract_is_rejected(stakes: tuple[int, ...]) -> None:
    reader = ChainTaskReader(make_node(SEALED, build_blob(*stakes)).rpc, DEPLOYMENT)
    with pytest.raises(Retry, match="does not match its stored totals"):
        await reader.fetch_operator_set(VERSION)


# ---- tasks

SECOND, THIRD = name_task("second"), name_task("third")
HASH = b"\xe1" * 32
POSTER = Address(b"\x0b" * 20)


async def test_blocks_of_a_second_attempt_are_derived_from_contract_storage() -> None:
    node, params = ContractNode(), build_params()
    store_project(node)
    store_submission(node)
    store_task(node, attempt=Attempt(1), attempt_offset=7)
    task = await ChainTaskReader(node.rpc, DEPLOYMENT).fetch_task(TASK)
    seed_block = OPENED_AT + params.seed_delay
    assert (task.attempt, task.attempt_start) == (1, seed_block + 7)
    assert task.deadline == seed_block + params.max_attempts * params.attempt_blocks


async def test_task_missing_from_the_contract_is_unknown() -> None:
    node = ContractNode()
    store_task(node, status=TaskStatus.NONE)
    with pytest.raises(Invalid, match=r"^unknown_task:"):
        await ChainTaskReader(node.rpc, DEPLOYMENT).fetch_task(TASK)


async def test_open_tasks_are_listed_in_order_without_final_or_old_ones() -> None:
    node = ContractNode(head=100_000)
    first = BlockNumber(node.head - MAX_TASK_BLOCKS - EXPIRY_MARGIN)
    store_task(node, name_task("too old"), opened_at=BlockNumber(first - 1))
    store_task(node, opened_at=first)
    store_task(node, SECOND, opened_at=BlockNumber(first + 1))
    node.events.append((node.head - 1, TaskExpired(SECOND)))
    store_task(node, THIRD, opened_at=BlockNumber(node.head))
    assert await ChainTaskReader(node.rpc, DEPLOYMENT).fetch_open_tasks() == [TASK, THIRD]


async def test_repeated_task_scan_reads_only_the_newest_blocks() -> None:
    node = ContractNode(head=5_000)
    store_task(node, opened_at=BlockNumber(10))
    store_task(node, SECOND, opened_at=BlockNumber(node.head))
    reader = ChainTaskReader(node.rpc, DEPLOYMENT)
    assert await reader.fetch_open_tasks() == [TASK, SECOND]
    node.rpc.calls.clear()
    node.events.pop()  # its block was reorged
    node.head += 1
    node.events.append((node.head, submitted(HASH)))
    assert await reader.fetch_open_tasks() == []
    assert node.count_calls("eth_call") == 0  # no task is read
    first = [int(call.params[0]["fromBlock"], 16) for call in node.rpc.calls if "fromBlock" in str(call.params)]
    assert min(first) == node.head - OVERLAP_BLOCKS


@pytest.mark.parametrize("blocks", [-1, 0, 1, 3])
async def test_task_scan_follows_a_deep_reorg_at_once(blocks: int) -> None:
    node = ContractNode(head=200)
    store_task(node, opened_at=BlockNumber(node.head - REORG_DEPTH))
    reader = ChainTaskReader(node.rpc, DEPLOYMENT)
    assert await reader.fetch_open_tasks() == [TASK]
    node.events.clear()
    node.head += blocks
    find_block, fork = node.rpc.answers["eth_getBlockByNumber"], dict.fromkeys(("hash", "parentHash"), "0x" + "f0" * 32)
    node.rpc.answers["eth_getBlockByNumber"] = lambda *params: find_block(*params) | fork
    assert await reader.fetch_open_tasks() == []


async def test_task_whose_log_the_node_omitted_for_a_while_is_found() -> None:
    node = ContractNode()
    reader, start = ChainTaskReader(node.rpc, DEPLOYMENT), BlockNumber(node.head)
    for _ in range(RECHECK_BLOCKS):
        assert await reader.fetch_open_tasks() == []
        node.head += 1
    store_task(node, opened_at=start)
    assert await reader.fetch_open_tasks() == [TASK]


async def test_task_scan_requests_no_block_before_the_deployment() -> None:
    node, deployment = ContractNode(), replace(DEPLOYMENT, deployed_at=BlockNumber(50))
    assert await ChainTaskReader(node.rpc, deployment).fetch_open_tasks() == []
    (query,) = [call.params[0] for call in node.rpc.calls if call.method == "eth_getLogs"]
    assert int(query["fromBlock"], 16) == 50


def submitted(evaluation_hash: bytes) -> Fact:
    operator = OperatorId(b"\x0c" * 20)
    return TaskSubmitted(TASK, Attempt(0), operator, operator, evaluation_hash, 1, Wei(1), 1, "")


def rejected(evaluation_hash: bytes) -> Fact:
    return TaskRejected(TASK, Attempt(0), OperatorId(b"\x0c" * 20), evaluation_hash, 1)


@pytest.mark.parametrize(
    ("events", "approved", "block"),
    [
        ([submitted(bytes(32)), rejected(HASH), submitted(HASH)], True, 72),
        ([rejected(bytes(32)), submitted(HASH), rejected(HASH)], False, 72),
        ([submitted(bytes(32)), rejected(HASH)], True, None),
    ],
    ids=["approved", "rejected", "neither"],
)
async def test_fetch_posting_picks_the_certificate_of_the_given_vote(
    events: list[Fact], approved: bool, block: int | None
) -> None:
    node = ContractNode(head=1_000)
    store_project(node)
    store_submission(node)
    store_task(node)
    node.events += [(70 + number, event) for number, event in enumerate(events)]
    node.rpc.answers["eth_getTransactionReceipt"] = lambda _hash: {
        "from": "0x" + POSTER.hex(),
        "gasUsed": hex(len(events) * 1_000),
        "logs": [*map(build_log, events), {**build_log(events[0]), "address": "0x" + POSTER.hex()}],
    }
    reader = ChainTaskReader(node.rpc, DEPLOYMENT)
    task = await reader.fetch_task(TASK)
    posting = await reader.fetch_posting(task, Vote(TASK, Attempt(0), HASH, approved=approved))
    asked = [call.params[0] for call in node.rpc.calls if call.method == "eth_getLogs"]
    last = max(int(query["toBlock"], 16) for query in asked if "toBlock" in query)
    assert last <= task.deadline  # nothing can be posted after the deadline
    if block is None:
        assert posting is None
    else:
        assert posting is not None
        assert (posting.sender, posting.receipt.block_number) == (POSTER, block)
        assert posting.receipt.gas_used == 1_000  # its share of the transaction's gas
