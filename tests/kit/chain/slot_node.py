"""A node whose blocks come in slots of simulated time, with logs and bloom filters."""

import asyncio
from collections import Counter
from collections.abc import Callable, Sequence
from itertools import count
from typing import Any

from tests.kit.simulated_time import now_ms
from zarathustra.chain.events.blooms import BLOOM_LENGTH, compute_bloom
from zarathustra.chain.nodes.quantities import format_data
from zarathustra.chain.nodes.rpc import Call, Rpc


class SlotNode(Rpc):
    """Serves headers and log ranges, and counts the calls by method."""

    def __init__(self) -> None:
        self.blocks: list[dict[str, Any]] = []
        self.calls = Counter[str]()
        self.bloom: int | None = None  # replaces the true filters
        self.unindexed = 0  # the latest blocks, whose logs are omitted
        self.max_logs = 10_000  # a longer response is silently truncated
        self.choose_lag: Callable[[], int] = lambda: 0  # the blocks that the node which serves a batch lacks
        self._hashes = (f"0x{number:064x}" for number in count(1))
        self.mine()

    def mine(self, events: Sequence[tuple[bytes, bytes]] = ()) -> None:
        """Add a block with a log for each address and topic."""
        number, block_hash = hex(len(self.blocks)), next(self._hashes)
        shared = {"blockNumber": number, "blockHash": block_hash, "transactionHash": block_hash, "data": "0x"}
        bloom = compute_bloom(item for event in events for item in event) if self.bloom is None else self.bloom
        block = {
            "number": number,
            "hash": block_hash,
            "parentHash": self.blocks[-1]["hash"] if self.blocks else format_data(bytes(32)),
            "timestamp": hex(now_ms() // 1_000),
            "logsBloom": format_data(bloom.to_bytes(BLOOM_LENGTH, "big")),
            "transactions": [block_hash] if events else [],
            "logs": [
                shared | {"address": format_data(address), "topics": [format_data(topic)], "logIndex": hex(index)}
                for index, (address, topic) in enumerate(events)
            ],
        }
        self.blocks.append(block)

    async def keep_mining(self, block_seconds: float) -> None:
        while True:
            await asyncio.sleep(block_seconds)
            self.mine()

    async def call_many(self, calls: Sequence[Call]) -> list[Any]:
        self.calls.update(call.method for call in calls)
        methods = {"eth_getBlockByNumber": self._find_block, "eth_getLogs": self._find_logs}
        known = self.blocks[: len(self.blocks) - self.choose_lag()]
        return [call.parse(methods[call.method](call.params[0], known)) for call in calls]

    def _find_block(self, name: Any, known: Sequence[Any]) -> Any:
        return next((block for block in reversed(known) if name in ("latest", block["number"])), None)

    def _find_logs(self, query: Any, known: Sequence[Any]) -> Any:
        indexed = known[: len(known) - self.unindexed]
        if "blockHash" in query:  # the probe for pruned logs
            return [log for block in indexed if block["hash"] == query["blockHash"] for log in block["logs"]]
        blocks = indexed[int(query["fromBlock"], 16) : int(query["toBlock"], 16) + 1]
        logs = [log for block in blocks for log in block["logs"] if log["address"] in query["address"]]
        return [log for log in logs if "topics" not in query or log["topics"][0] in query["topics"][0]][: self.max_logs]
