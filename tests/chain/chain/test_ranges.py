"""Tests of log queries and batches against RPC providers that reject, truncate or omit results."""

from contextlib import suppress
from typing import Any

import pytest

from tests.kit.chain.ledger import CONTRACT, TOPIC, Ledger
from tests.kit.chain.rpc_server import Server, refuse_with, respond_with_status, serve
from tests.kit.chain.sick_node import (
    REFUSALS,
    Ailment,
    Backend,
    SickNode,
    answer_part_of_batches,
    cut_logs,
    lack,
    limit_rate,
    refuse_batches,
    refuse_ranges,
    serve_ledger,
)
from zarathustra.chain.calls import parse_header
from zarathustra.chain.events.logs import (
    FIRST_SPAN,
    LogFilter,
    Pace,
    fetch_logs_between,
    fetch_logs_of_block,
    scan_spans,
)
from zarathustra.chain.events.receipts import fetch_logs_in_receipts
from zarathustra.chain.nodes.quantities import parse_quantity
from zarathustra.chain.nodes.rpc import MAX_BATCH, Call, HttpRpc
from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, BlockHash, BlockNumber

FILTER = LogFilter((Address(CONTRACT),), (TOPIC,))
TIMEOUT_S = 30.0
SHORT_TIMEOUT_S = 0.2  # only for a node that never responds, because a busy machine can exceed it too
EXPLICIT_REFUSALS = {name: how for name, how in REFUSALS.items() if name != "no-answer"}
BATCH_REFUSALS = {
    name: how for name, how in EXPLICIT_REFUSALS.items() if name not in ("status-413-text", "code-32603")
} | {
    "batch-limit": refuse_with({"code": -32000, "message": "batch limit 100 exceeded"}),
    "free-tier": refuse_with({"code": 31, "message": "Batch of more than 3 requests are not allowed on free tier"}),
    "no-batches": refuse_with({"code": -32005, "message": "Batched requests are not supported by this server"}),
    "status-500-page": respond_with_status(500, "oops"),
}


@pytest.fixture
def ledger() -> Ledger:
    chain = Ledger()
    for _ in range(120):
        chain.mine(9)
        chain.mine(logs=1)
    return chain


async def scan(
    node: Server, last: int, *, pace: Pace | None = None, turns: int = 1, timeout_s: float = TIMEOUT_S
) -> list[int]:
    """Scan logs and return their block numbers. Like the indexer, resume after a failure, for up to `turns` tries."""
    numbers: list[int] = []
    first = 1
    async with HttpRpc([node.url], timeout_s=timeout_s) as rpc:
        for turn in range(turns):
            try:
                async for span in scan_spans(rpc, FILTER, BlockNumber(first), BlockNumber(last), pace=pace):
                    numbers += [log.block_number for log in span.logs]
                    first = span.last + 1
                return numbers
            except Retry:
                if turn == turns - 1:
                    raise
    raise AssertionError("unreachable")


def list_lengths(node: Server, skipped: int = 0) -> list[int]:
    """Return the block count of each `eth_getLogs` range, ignoring the first `skipped` requests."""
    calls = [call for body in node.bodies[skipped:] for call in (body if isinstance(body, list) else [body])]
    queries = [call["params"][0] for call in calls if call["method"] == "eth_getLogs"]
    return [int(query["toBlock"], 16) - int(query["fromBlock"], 16) + 1 for query in queries if "toBlock" in query]


# ---- ranges


@pytest.mark.parametrize("how", EXPLICIT_REFUSALS)
async def test_scan_returns_every_log_once_when_long_ranges_are_rejected(ledger: Ledger, how: str) -> None:
    async with serve_ledger(ledger, refuse_ranges(300, REFUSALS[how])) as node:
        assert await scan(node, 1_200) == list(range(10, 1_201, 10))
        # After that, the limit is known.
        assert {length for length in list_lengths(node) if length > 300} == {1_000, 500}


@pytest.mark.parametrize("how", EXPLICIT_REFUSALS)
async def test_scan_returns_every_log_once_when_only_single_blocks_are_served(ledger: Ledger, how: str) -> None:
    async with serve_ledger(ledger, refuse_ranges(1, REFUSALS[how])) as node:
        assert await scan(node, 60, pace=Pace(), turns=4) == [10, 20, 30, 40, 50, 60]


@pytest.mark.parametrize(("longest", "last"), [(300, 1_200), (1, 60)])
async def test_scan_returns_every_log_once_when_long_ranges_time_out(ledger: Ledger, longest: int, last: int) -> None:
    async with serve_ledger(ledger, refuse_ranges(longest, REFUSALS["no-answer"])) as node:
        found = await scan(node, last, pace=Pace(), turns=20, timeout_s=SHORT_TIMEOUT_S)
    assert found == list(range(10, last + 1, 10))


async def test_second_scan_reuses_the_learned_range_limit(ledger: Ledger) -> None:
    pace = Pace()
    async with serve_ledger(ledger, refuse_ranges(300, REFUSALS["code-32005"])) as node:
        await scan(node, 1_200, pace=pace)
        asked = len(node.bodies)
        await scan(node, 1_200, pace=pace)
        assert max(list_lengths(node, asked)) <= 300


async def test_rate_limit_does_not_shrink_the_scan_range(ledger: Ledger) -> None:
    pace = Pace()
    async with serve_ledger(ledger, limit_rate(1_000, retry_after="30")) as node:
        with pytest.raises(Retry) as caught:
            await scan(node, 1_200, pace=pace)
        assert (caught.value.reason, len(node.bodies), pace.length) == (Reason.RATE_LIMITED, 1, FIRST_SPAN)


async def test_scan_returns_every_log_once_when_responses_are_silently_truncated() -> None:
    ledger = Ledger()
    ledger.mine(600, logs=1)
    async with serve_ledger(ledger, cut_logs(100, Backend(ledger))) as node:
        assert await scan(node, 600) == list(range(1, 601))


async def test_scan_never_mistakes_a_lagging_backend_for_no_logs() -> None:
    ledger = Ledger()
    ledger.mine(20, logs=1)
    well, behind = Backend(ledger), Backend(ledger, lag=5)
    balancer = SickNode([well, behind, well, well])  # each range takes two requests: a probe, then the logs
    async with serve(balancer.respond) as node:
        assert await scan(node, 20) == list(range(1, 21))


@pytest.mark.parametrize("has_headers", [True, False])
async def test_scan_fails_over_when_an_endpoint_has_pruned_its_history(ledger: Ledger, has_headers: bool) -> None:
    node = SickNode([Backend(ledger, pruned=600)], [cut_logs(0, Backend(ledger))] if has_headers else [])
    async with serve(node.respond) as pruned, serve_ledger(ledger) as whole, HttpRpc([pruned.url, whole.url]) as rpc:
        spans = [span async for span in scan_spans(rpc, FILTER, BlockNumber(1), BlockNumber(1_200))]
    assert [log.block_number for span in spans for log in span.logs] == list(range(10, 1_201, 10))


async def test_log_fetch_fails_over_when_an_endpoint_lacks_the_expected_event() -> None:
    ledger, block = Ledger(), BlockNumber(1)
    ledger.mine(logs=1)
    pruned_node = serve_ledger(ledger, cut_logs(0, Backend(ledger)))
    async with pruned_node as pruned, serve_ledger(ledger) as whole, HttpRpc([pruned.url, whole.url]) as rpc:
        assert len(await fetch_logs_between(rpc, FILTER, block, block, expected="TaskOpened")) == 1


async def test_scan_requests_logs_of_all_addresses_only_once_if_rejected(ledger: Ledger) -> None:
    refuse, pace = refuse_with({"code": -32701, "message": "Please specify an address in your request"}), Pace()

    def asks_for_all(body: Any) -> bool:
        calls = body if isinstance(body, list) else [body]
        return any(call["method"] == "eth_getLogs" and "address" not in call["params"][0] for call in calls)

    async with serve_ledger(ledger, lambda body: refuse(body) if asks_for_all(body) else None) as node:
        assert await scan(node, 1_200, pace=pace) == list(range(10, 1_201, 10))
        asked = len(node.bodies)
        await scan(node, 1_200, pace=pace)
        assert not any(map(asks_for_all, node.bodies[asked:]))


# ---- the logs of one block


@pytest.mark.parametrize("lacking", ["error", "empty", "null"])
async def test_block_missing_on_one_backend_is_never_mistaken_for_no_logs(lacking: str) -> None:
    ledger = Ledger()
    ledger.mine(logs=2)
    block = ledger.blocks[-1]
    balancer = SickNode([Backend(ledger, lag=1, lacking=lacking), Backend(ledger)])
    async with serve(balancer.respond) as node, HttpRpc([node.url]) as rpc:
        with suppress(Retry):
            await fetch_logs_of_block(rpc, FILTER, BlockHash(block.block_hash), block.bloom)
        logs = await fetch_logs_of_block(rpc, FILTER, BlockHash(block.block_hash), block.bloom)
    assert [log.log_index for log in logs] == [0, 1]


async def test_block_logs_are_fetched_from_the_second_endpoint_that_has_them() -> None:
    ledger = Ledger()
    ledger.mine(logs=1)
    block = ledger.blocks[-1]
    lagging = SickNode([Backend(ledger, lag=1, lacking="empty")])
    async with serve(lagging.respond) as first, serve_ledger(ledger) as second, HttpRpc([first.url, second.url]) as rpc:
        assert len(await fetch_logs_of_block(rpc, FILTER, BlockHash(block.block_hash), block.bloom)) == 1


async def test_empty_logs_are_accepted_when_the_bloom_filter_agrees(ledger: Ledger) -> None:
    block = ledger.blocks[1]
    async with serve_ledger(ledger) as node, HttpRpc([node.url]) as rpc:
        assert await fetch_logs_of_block(rpc, FILTER, BlockHash(block.block_hash), block.bloom) == ()


@pytest.mark.parametrize("ailments", [[], [lack("eth_getBlockReceipts")]])
async def test_bloom_false_positive_is_verified_against_all_receipt_logs(
    ailments: list[Ailment],
) -> None:
    """Other logs can cause a bloom filter false positive, here by supplying the address and the topic separately."""
    ledger, wanted = Ledger(), LogFilter((Address(CONTRACT),), (b"\x71" * 32,))
    ledger.mine(logs=1)
    block = ledger.blocks[-1]
    async with serve_ledger(ledger, *ailments) as node, HttpRpc([node.url]) as rpc:
        assert await fetch_logs_in_receipts(rpc, wanted, BlockHash(block.block_hash), block.bloom) == ()
        with pytest.raises(Retry):
            await fetch_logs_in_receipts(rpc, wanted, BlockHash(block.block_hash), block.bloom | 1)


# ---- batches


def build_calls(count: int) -> list[Call]:
    return [
        Call("eth_getBlockByNumber", (hex(number), False), lambda answer: parse_header(answer).number)
        for number in range(count)
    ]


@pytest.mark.parametrize("limit", [1, 3, 10])
@pytest.mark.parametrize("how", BATCH_REFUSALS)
async def test_call_many_returns_ordered_results_when_long_batches_are_rejected(
    ledger: Ledger, how: str, limit: int
) -> None:
    async with serve_ledger(ledger, refuse_batches(limit, BATCH_REFUSALS[how])) as node, HttpRpc([node.url]) as rpc:
        assert await rpc.call_many(build_calls(60)) == list(range(60))
        asked = len(node.bodies)
        assert await rpc.call_many(build_calls(60)) == list(range(60))
        assert max(_length(body) for body in node.bodies[asked:]) <= limit  # the limit is remembered


async def test_call_many_returns_ordered_results_from_partial_shuffled_responses(ledger: Ledger) -> None:
    async with serve_ledger(ledger, answer_part_of_batches(Backend(ledger), 7)) as node, HttpRpc([node.url]) as rpc:
        assert await rpc.call_many(build_calls(60)) == list(range(60))


async def test_one_bad_call_does_not_shrink_the_batch_size(ledger: Ledger) -> None:
    calls = [*build_calls(30), Call("eth_unknown", ())]
    async with serve_ledger(ledger) as node, HttpRpc([node.url]) as rpc:
        with pytest.raises(Retry):
            await rpc.call_many(calls)
        asked = len(node.bodies)
        await rpc.call_many(build_calls(MAX_BATCH))
        assert len(node.bodies) == asked + 1


async def test_call_many_fails_over_when_one_result_is_unparsable(ledger: Ledger) -> None:
    sick = SickNode([Backend(ledger, results={"eth_gasPrice": None})])
    well = SickNode([Backend(ledger, results={"eth_gasPrice": "0x7"})])
    calls = [Call("eth_blockNumber", (), parse_quantity), Call("eth_gasPrice", (), parse_quantity)]
    async with serve(sick.respond) as first, serve(well.respond) as second, HttpRpc([first.url, second.url]) as rpc:
        assert await rpc.call_many(calls) == [1_200, 7]


def _length(body: Any) -> int:
    return len(body) if isinstance(body, list) else 1
