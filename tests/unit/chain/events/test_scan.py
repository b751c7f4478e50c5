"""Tests that the indexer's scanner gives each event its project and timestamp, even if the node omits data."""

from typing import Any

import pytest

from tests.kit.chain.contract_node import BLOCK_S, ContractNode
from tests.kit.chain.deployment import DEPLOYMENT
from tests.kit.chain.projects import OPENED_AT, PROJECT, TASK, store_task
from tests.kit.chain.tasks import name_task
from zarathustra.chain.events.logs import LogFilter, Pace, scan_spans
from zarathustra.chain.events.scan import NO_PROJECT, ChainScanner
from zarathustra.chain.nodes.answers import HistoryPruned
from zarathustra.chain.nodes.quantities import format_data
from zarathustra.core.errors import Retry
from zarathustra.core.events import ChainEvent, Fact, MetadataChanged, OperatorJailed, Paused, TaskExpired
from zarathustra.core.reasons import Reason
from zarathustra.core.task import TaskStatus
from zarathustra.core.types import Address, BlockNumber, OperatorId, ProjectId

HEAD = BlockNumber(ContractNode.head)
JAILED = OperatorJailed(OperatorId(b"\x0a" * 20))
CHANGED = MetadataChanged(ProjectId(4), "bafk")


async def scan(node: ContractNode, first: int = 1) -> list[tuple[int, ProjectId, int]]:
    """Scan the chain and return each event's block, project and timestamp."""
    spans = ChainScanner(node.rpc, DEPLOYMENT).scan_final(BlockNumber(first), HEAD)
    records = [record async for span in spans for record in span.records]
    return [(event.block_number, event.project_id, time) for event, time in records if isinstance(event, ChainEvent)]


async def test_scanned_events_carry_their_project_and_timestamp() -> None:
    node = ContractNode(events=[(11, JAILED), (12, CHANGED)])
    store_task(node)
    node.events.append((70, TaskExpired(TASK)))
    projects = {11: NO_PROJECT, 12: CHANGED.project_id, OPENED_AT: PROJECT, 70: PROJECT}
    assert await scan(node) == [(number, project, BLOCK_S * number) for number, project in projects.items()]
    assert node.count_calls("eth_call") == 0  # the task's opening event has the project ID


async def test_project_of_a_task_opened_before_the_scan_is_fetched_once() -> None:
    node = ContractNode()
    store_task(node)
    node.events[:] = [(70, TaskExpired(TASK)), (71, TaskExpired(TASK))]
    assert [project for _, project, _ in await scan(node)] == [PROJECT] * 2
    assert node.count_calls("eth_call") == 1


async def test_task_removed_by_a_reorg_raises_retry() -> None:
    node = ContractNode(events=[(70, TaskExpired(name_task("gone")))])
    store_task(node, name_task("gone"), status=TaskStatus.NONE)
    node.events.pop()
    with pytest.raises(Retry, match="does not know the task"):
        await scan(node)


@pytest.mark.parametrize("told", ["0x7", 7])  # geth 1.16.0 sends a plain number
async def test_block_is_fetched_only_if_its_logs_have_no_timestamp(told: object) -> None:
    node = ContractNode(events=[(11, JAILED), (12, CHANGED), (12, CHANGED)])
    find_logs = node.rpc.answers["eth_getLogs"]

    def tell_time(query: dict[str, Any]) -> list[dict[str, Any]]:
        first, *others = find_logs(query)
        return [{**first, "blockTimestamp": told}, *others]

    node.rpc.answers["eth_getLogs"] = tell_time
    assert [time for _, _, time in await scan(node)] == [7, 12 * BLOCK_S, 12 * BLOCK_S]
    assert node.count_calls("eth_getBlockByHash") == 1


async def test_scan_rejects_a_response_with_the_wrong_block() -> None:
    """Otherwise the wrong block's timestamp would be published, and no consumer could detect it."""
    node = ContractNode(events=[(11, JAILED)])
    find_block = node.rpc.answers["eth_getBlockByNumber"]
    node.rpc.answers["eth_getBlockByHash"] = lambda _hash, is_full: find_block(hex(12), is_full)
    with pytest.raises(Retry, match="wrong block"):
        await scan(node)


async def test_event_emitted_by_the_wrong_contract_is_rejected() -> None:
    node = ContractNode(events=[(11, Paused(Address(b"\x0a" * 20), 1))])
    find_logs = node.rpc.answers["eth_getLogs"]
    center = format_data(DEPLOYMENT.attestation_center)
    node.rpc.answers["eth_getLogs"] = lambda query: [{**log, "address": center} for log in find_logs(query)]
    with pytest.raises(Retry, match="unknown event"):
        await scan(node)


@pytest.mark.parametrize(("first", "kept_from"), [(11, 12), (11, 50), (11, HEAD + 1), (70, 90), (70, HEAD + 1)])
async def test_pruned_logs_are_never_mistaken_for_an_empty_result(first: int, kept_from: int) -> None:
    """A pruned node has all headers and silently returns only the logs it kept. Also covers long idle periods."""
    node = ContractNode(events=[(first, CHANGED), (first + 1, CHANGED), (90, CHANGED)])
    find_logs = node.rpc.answers["eth_getLogs"]
    node.rpc.answers["eth_getLogs"] = lambda query: [
        log for log in find_logs(query) if int(log["blockNumber"], 16) >= kept_from
    ]
    with pytest.raises(HistoryPruned, match="pruned"):
        await scan(node)
    assert len(node.rpc.batches) <= 4  # shorter ranges would not help


async def test_lagging_node_behind_a_load_balancer_is_not_called_pruned() -> None:
    node = ContractNode(events=[(HEAD, CHANGED)])
    blocks = iter([node.rpc.answers["eth_getBlockByNumber"](hex(HEAD), False)])
    node.rpc.answers["eth_getBlockByNumber"] = lambda *_: next(blocks, None)
    with pytest.raises(Retry) as caught:
        await anext(scan_spans(node.rpc, LogFilter((), ()), HEAD, HEAD))
    assert caught.value.reason is Reason.STALE_HEAD


async def test_logs_are_read_if_the_node_pruned_only_older_blocks() -> None:
    node = ContractNode(events=[(11, CHANGED), (60, CHANGED)])
    find_logs = node.rpc.answers["eth_getLogs"]
    node.rpc.answers["eth_getLogs"] = lambda query: [
        log for log in find_logs(query) if int(log["blockNumber"], 16) >= 50
    ]
    assert [number for number, _, _ in await scan(node, 50)] == [60]


async def test_range_without_logs_needs_a_single_log_query() -> None:
    node = ContractNode()
    assert await scan(node) == []
    assert node.count_calls("eth_getLogs") == 1


async def test_headers_of_a_quiet_chain_are_read_once() -> None:
    node, pace = ContractNode(), Pace()
    for _ in range(3):
        async for span in scan_spans(
            node.rpc, LogFilter((DEPLOYMENT.attestation_center,), ()), BlockNumber(0), HEAD, pace=pace
        ):
            assert span.logs == ()
    assert node.count_calls("eth_getBlockByNumber") <= HEAD + 1 + 3 * 3


# ---- blocks that are not final


async def read_block(node: ContractNode, number: int) -> list[Fact]:
    scanner = ChainScanner(node.rpc, DEPLOYMENT)
    (block,) = await scanner.fetch_blocks(await scanner.fetch_headers([BlockNumber(number)]))
    return [event.fact for event in block.events]


@pytest.mark.parametrize(("silent", "receipts"), [(0, 0), (1, 0), (2, 1)])
async def test_logs_omitted_by_the_node_are_found_if_the_bloom_matches(silent: int, receipts: int) -> None:
    """The scanner requests the logs again, and then falls back to the block's receipts."""
    node = ContractNode(events=[(11, JAILED), (12, CHANGED)])
    find_logs, silences = node.rpc.answers["eth_getLogs"], iter(range(silent))
    node.rpc.answers["eth_getLogs"] = lambda query: find_logs(query) if next(silences, None) is None else []
    assert await read_block(node, 11) == [JAILED]
    assert node.count_calls("eth_getBlockReceipts") == receipts


async def test_node_is_queried_once_if_the_bloom_rules_out_logs() -> None:
    node = ContractNode(events=[(12, CHANGED)])
    assert await read_block(node, 11) == []
    assert node.count_calls("eth_getLogs") == 1


@pytest.mark.parametrize("bloom", [None, "0x", "0x01"], ids=["absent", "empty as in EIP-7668", "short"])
async def test_logs_are_accepted_unchecked_if_the_header_has_no_bloom(bloom: str | None) -> None:
    node = ContractNode(events=[(12, CHANGED)])
    find_block = node.rpc.answers["eth_getBlockByNumber"]
    node.rpc.answers["eth_getBlockByNumber"] = lambda name, full: {**find_block(name, full), "logsBloom": bloom}
    assert await read_block(node, 11) == []
    assert await read_block(node, 12) == [CHANGED]


async def test_missing_block_header_raises_retry() -> None:
    with pytest.raises(Retry, match="lacks a block"):
        await ChainScanner(ContractNode().rpc, DEPLOYMENT).fetch_headers([BlockNumber(HEAD + 1)])


@pytest.mark.parametrize("reason", [Reason.RPC_ERROR, Reason.RPC_TIMEOUT])
async def test_only_an_rpc_error_means_that_no_block_is_finalized(reason: Reason) -> None:
    """Only an RPC error means that no block is finalized. A node that does not respond proves nothing."""
    node = ContractNode()
    scanner = ChainScanner(node.rpc, DEPLOYMENT)
    assert (await scanner.fetch_final()) == (await scanner.fetch_latest())

    def refuse(_name: str, _is_full: bool) -> None:
        raise Retry(reason, "finalized block not found")

    node.rpc.answers["eth_getBlockByNumber"] = refuse
    if reason is Reason.RPC_ERROR:
        assert await scanner.fetch_final() is None
    else:
        with pytest.raises(Retry):
            await scanner.fetch_final()
