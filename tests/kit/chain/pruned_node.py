"""An RPC proxy that has a real node's state and headers, but not its old logs."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from enum import Enum, auto
from typing import Any

import aiohttp

from tests.kit.chain.rpc_server import Server, serve


class Pruning(Enum):
    EMPTY = auto()  # returns no logs, which the probe for pruning detects
    HIDDEN = auto()  # the same, but it rejects that probe
    ERROR = auto()  # rejects every range that starts too early


@asynccontextmanager
async def serve_pruned(url: str, until: int, pruning: Pruning = Pruning.HIDDEN) -> AsyncIterator[Server]:
    """Serve the node at `url` without its logs up to block `until`."""

    async def answer(call: Any) -> Any:
        if isinstance(call, list):
            return [await answer(one) for one in call]
        async with session.post(url, json=call) as response:
            body = await response.json()
        if call["method"] != "eth_getLogs":
            return body
        logs, (query,) = body.pop("result"), call["params"]
        if pruning is Pruning.HIDDEN and "address" not in query:
            return body | {"error": {"code": -32701, "message": "the filter needs an address"}}
        if pruning is Pruning.ERROR:
            is_old = "fromBlock" in query and int(query["fromBlock"], 16) <= until
            return body | ({"error": {"code": 4444, "message": "history is pruned"}} if is_old else {"result": logs})
        return body | {"result": [log for log in logs if int(log["blockNumber"], 16) > until]}

    async with aiohttp.ClientSession() as session, serve(answer) as server:
        yield server
