"""Tests log readers on a node that reports pruned logs with the error 4444, as `reth --full` does."""

from typing import Any

import pytest

from tests.kit.chain.contract_node import ContractNode
from tests.kit.chain.deployment import DEPLOYMENT
from zarathustra.chain import abi
from zarathustra.chain.awaited_keys import KeylessWins
from zarathustra.chain.calls import fetch_head
from zarathustra.chain.events.logs import LogFilter
from zarathustra.chain.events.window import RECHECK_BLOCKS, LogWindow
from zarathustra.chain.nodes.answers import HistoryPruned, build_error
from zarathustra.core.errors import Invalid
from zarathustra.core.events import KeyAwaited, MetadataChanged

PRUNED = {"code": 4444, "message": "pruned history unavailable"}
MARKET = DEPLOYMENT.get_contract(abi.MODEL_SUBMISSION)
CHANGES = LogFilter((MARKET.address,), (MARKET.abi.get_event("MetadataChanged").hash,))
BLOCKS = [20, 49, 50, 90]


def build_node() -> ContractNode:
    return ContractNode(events=[(block, MetadataChanged(1, "bafk")) for block in BLOCKS])


async def read(window: LogWindow, node: ContractNode) -> list[int]:
    return [log.block_number for log in await window.fetch(1, await fetch_head(node.rpc))]


@pytest.mark.parametrize("oldest", [21, 50, 51, 91])
async def test_window_starts_at_the_oldest_logs_of_the_node_only_if_asked_to(oldest: int) -> None:
    node = build_node()
    node.prune_logs(before=oldest)
    assert await read(LogWindow(node.rpc, CHANGES, skips_pruned=True), node) == [n for n in BLOCKS if n >= oldest]
    with pytest.raises(HistoryPruned, match=r"pruned.*--prune\.receipts\.before"):
        await read(LogWindow(node.rpc, CHANGES), node)


async def test_window_keeps_the_logs_that_the_node_has_pruned_since() -> None:
    node = build_node()
    window = LogWindow(node.rpc, CHANGES, skips_pruned=True)
    await read(window, node)
    node.prune_logs(before=60)
    node.head += RECHECK_BLOCKS
    assert await read(window, node) == BLOCKS


async def test_node_without_any_logs_is_not_taken_for_a_quiet_chain() -> None:
    def refuse(_query: Any) -> None:
        raise build_error(PRUNED)

    node = build_node()
    node.rpc.answers["eth_getLogs"] = refuse
    with pytest.raises(HistoryPruned):
        await read(LogWindow(node.rpc, CHANGES, skips_pruned=True), node)


async def test_keeper_reads_the_state_of_a_win_after_the_pruned_blocks() -> None:
    node = ContractNode(events=[(20, KeyAwaited(1, 1, 1, 3_620)), (90, KeyAwaited(1, 2, 1, 3_690))])
    node.prune_logs(before=50)
    with pytest.raises(Invalid, match="call reverts"):  # the node has no views
        await KeylessWins(node.rpc, DEPLOYMENT).fetch_all()
