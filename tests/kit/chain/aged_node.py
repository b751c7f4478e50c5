"""An RPC wrapper that appends any number of blocks to a real chain without mining them, and counts the calls."""

from collections.abc import Sequence
from typing import Any

from devnet.parts.provider import FOREIGN_BLOOM, FOREIGN_LOG
from zarathustra.chain.nodes.rpc import Call, Rpc


class AgedRpc(Rpc):
    """A chain whose latest block is `head`. Every block has the real latest state, and a log of another contract."""

    def __init__(self, inner: Rpc, head: int) -> None:
        self.calls = 0
        self._inner = inner
        self._head = head

    async def call_many(self, calls: Sequence[Call]) -> list[Any]:
        self.calls += len(calls)
        return [call.parse(await self._respond(call.method, *call.params)) for call in calls]

    async def _respond(self, method: str, *params: Any) -> Any:
        if method == "eth_getBlockByNumber":
            number = self._head if params[0] == "latest" else int(params[0], 16)
            hashes = {"hash": f"0x{number + 1:064x}", "parentHash": f"0x{number:064x}"}
            return {"number": hex(number), "timestamp": hex(12 * number), "logsBloom": FOREIGN_BLOOM, **hashes}
        if method == "eth_getLogs":
            return await self._fetch_logs(params[0]) if "address" in params[0] else [FOREIGN_LOG]
        if method in ("eth_call", "eth_getCode"):
            params = (params[0], "latest")
        return await self._inner.call(method, *params)

    async def _fetch_logs(self, query: dict[str, Any]) -> Any:
        last = min(int(query["toBlock"], 16), int(await self._inner.call("eth_blockNumber"), 16))
        is_real = int(query["fromBlock"], 16) <= last
        return await self._inner.call("eth_getLogs", query | {"toBlock": hex(last)}) if is_real else []
