"""Property tests that a malformed RPC response gives a value or a node error, so that failover can work."""

from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from tests.kit.chain.contract_node import ContractNode
from tests.kit.chain.deployment import DEPLOYMENT
from tests.kit.chain.distorted import DistortedRpc, distorted
from tests.kit.chain.projects import PROJECT, TASK, store_project, store_submission, store_task
from tests.kit.simulated_time import simulate
from zarathustra.chain.events.scan import ChainScanner
from zarathustra.chain.market import MarketReader
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.reader import ChainTaskReader
from zarathustra.chain.sending.pool import AccountView
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.types import Address, BlockNumber, SubmissionIndex

HEAD = BlockNumber(ContractNode.head)
ACCOUNT = Address(bytes(20))
RECEIPT = {"transactionHash": "0x" + "00" * 32, "blockNumber": "0x5", "gasUsed": "0x5208", "status": "0x1", "logs": []}


async def read_spans(rpc: Rpc) -> None:
    async for _ in ChainScanner(rpc, DEPLOYMENT).scan_final(BlockNumber(1), HEAD):
        pass


async def read_blocks(rpc: Rpc) -> None:
    scanner = ChainScanner(rpc, DEPLOYMENT)
    await scanner.fetch_blocks(await scanner.fetch_headers([HEAD]))


READERS: dict[str, Callable[[Rpc], Awaitable[object]]] = {
    "task": lambda rpc: ChainTaskReader(rpc, DEPLOYMENT).fetch_task(TASK),
    "open tasks": lambda rpc: ChainTaskReader(rpc, DEPLOYMENT).fetch_open_tasks(),
    "seed": lambda rpc: ChainTaskReader(rpc, DEPLOYMENT).fetch_seed_header(HEAD),
    "project": lambda rpc: MarketReader(rpc, DEPLOYMENT).fetch_project(PROJECT),
    "submission": lambda rpc: MarketReader(rpc, DEPLOYMENT).fetch_submission(PROJECT, SubmissionIndex(1)),
    "spans": read_spans,
    "blocks": read_blocks,
    "fees": lambda rpc: AccountView(rpc, ACCOUNT).fetch_fees(),
    "progress": lambda rpc: AccountView(rpc, ACCOUNT).fetch_progress([bytes(32)]),
}


def make_node() -> ContractNode:
    node = ContractNode()
    store_project(node)
    store_submission(node)
    store_task(node)
    block = node.rpc.answers["eth_getBlockByNumber"](hex(HEAD), False)
    node.rpc.answers |= {
        "eth_getBlockByNumber": lambda _number, _full: block | {"baseFeePerGas": "0x7", "logsBloom": "0x" + "ff" * 256},
        "eth_getBlockByHash": lambda block_hash, _full: block | {"hash": block_hash},
        "eth_getBlockReceipts": lambda _hash: [],
        "eth_getTransactionReceipt": lambda _hash: RECEIPT,
        "eth_getTransactionCount": lambda _account, _tag: "0x1",
        "eth_maxPriorityFeePerGas": lambda: "0x1",
        "eth_gasPrice": lambda: "0x9",
        "eth_blockNumber": lambda: hex(HEAD),
    }
    return node


def count_requests(name: str) -> int:
    """Return how many requests the named read function sends to a healthy node."""
    bodies: list[Any] = []
    with suppress(Retry, Invalid):
        simulate(READERS[name](DistortedRpc(make_node().rpc, lambda body: bodies.append(body) or body)))
    return len(bodies)


@pytest.mark.parametrize(("name", "requests"), [(name, count_requests(name)) for name in READERS])
@settings(max_examples=40, deadline=None)
@given(data=st.data())
def test_corrupted_rpc_response_gives_a_value_or_an_expected_error(
    name: str, requests: int, data: st.DataObject
) -> None:
    until_sick = iter(range(data.draw(st.integers(0, requests - 1))))

    def distort(body: Any) -> Any:
        return body if next(until_sick, None) is not None else data.draw(distorted(body))

    with suppress(Retry, Invalid):
        simulate(READERS[name](DistortedRpc(make_node().rpc, distort)))
