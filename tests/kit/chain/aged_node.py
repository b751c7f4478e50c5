"""An RPC wrapper that appends any number of blocks to a real chain without mining them, and counts the calls."""

from collections.abc import Sequence
from typing import Any

from devnet.parts.provider import FOREIGN_BLOOM, FOREIGN_LOG
from zarathustra.chain.nodes.rpc import Call, Rpc

FEES = {"baseFeePerGas": "0x1"}


class AgedRpc(Rpc):
    """A chain whose latest block is `head`. Every block has the real latest state, and a log of another contract.

    Logs before block `oldest` are silently omitted. A change of `fork` gives all blocks other hashes.
    """

    def __init__(self, inner: Rpc, head: int, *, oldest: int = 0, fork: int = 0, block_seconds: float = 12) -> None:
        self.calls = 0
        self.scanned = 0  # blocks in all log queries
        self._oldest = oldest
        self._fork = fork
        self._block_seconds = block_seconds
        self._inner = inner
        self._head = head

    async def call_many(self, calls: Sequence[Call]) -> list[Any]:
        self.calls += len(calls)
        return [call.parse(await self._respond(call.method, *call.params)) for call in calls]

    async def _respond(self, method: str, *params: Any) -> Any:
        if method == "eth_getBlockByNumber":
            number = self._head if params[0] == "latest" else int(params[0], 16)
            hashes = {
                "hash": f"0x{self._fork:032x}{number + 1:032x}",
                "parentHash": f"0x{self._fork:032x}{number:032x}",
            }
            time = hex(int(self._block_seconds * number))
            return {"number": hex(number), "timestamp": time, "logsBloom": FOREIGN_BLOOM, **hashes, **FEES}
        if method == "eth_blockNumber":
            return hex(self._head)
        if method == "eth_getLogs":
            return await self._fetch_logs(params[0])
        if method in ("eth_call", "eth_getCode", "eth_getStorageAt", "eth_getBalance"):
            params = (*params[:-1], "latest")
        return await self._inner.call(method, *params)

    async def _fetch_logs(self, query: dict[str, Any]) -> Any:
        if "address" not in query:
            return [FOREIGN_LOG] if int(query["blockHash"][-32:], 16) > self._oldest else []
        self.scanned += int(query["toBlock"], 16) + 1 - int(query["fromBlock"], 16)
        first = max(int(query["fromBlock"], 16), self._oldest)
        last = min(int(query["toBlock"], 16), int(await self._inner.call("eth_blockNumber"), 16))
        blocks = {"fromBlock": hex(first), "toBlock": hex(last)}
        return await self._inner.call("eth_getLogs", query | blocks) if first <= last else []

    async def handle(self, body: Any) -> Any:
        """Respond to a JSON-RPC request, for `rpc_server.serve`."""
        if isinstance(body, list):
            return [await self.handle(one) for one in body]
        return {"jsonrpc": "2.0", "id": body["id"], "result": await self.call(body["method"], *body["params"])}
