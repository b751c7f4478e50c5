"""A JSON-RPC proxy that gives a development chain the limits of a hosted RPC provider, and counts the requests."""

import asyncio
import math
import random
import time
from collections import Counter, defaultdict
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass
from http import HTTPStatus
from typing import Any, Final

import aiohttp
from aiohttp import web

from devnet.parts.chain import HOST

# Infura's prices. A call in a batch costs the same as a single one.
CREDITS: Final = {"eth_chainId": 5, "eth_getLogs": 255, "eth_estimateGas": 300, "eth_getBlockReceipts": 1_000}
DEFAULT_CREDITS: Final = 80
BURST_SECONDS: Final = 10  # an API key can save up this much of its throughput
LAGGING_FRACTION: Final = 1 / 3  # of the requests that follow a new block
MAX_REQUEST_BYTES: Final = 16 << 20
STATE_METHODS: Final = frozenset(  # their last parameter names a block
    {"eth_call", "eth_estimateGas", "eth_getBalance", "eth_getCode", "eth_getStorageAt", "eth_getTransactionCount"}
)
FOREIGN_LOG: Final = {"address": "0x" + "11" * 20, "topics": [], "data": "0x"}
FOREIGN_BLOOM: Final = "0x" + "00" * 255 + "01"

Json = dict[str, Any]


@dataclass(frozen=True)
class Limits:
    """A provider's limits. `math.inf` lifts one."""

    log_range: float = 10_000  # blocks in one `eth_getLogs`
    credits_per_second: float = 2_000  # for each API key
    state_blocks: float = 128  # older state is an error
    log_blocks: float = math.inf  # older logs are silently omitted
    lag_seconds: float = 2.0  # until all nodes have a new block


class _RejectedError(Exception):
    """A call exceeds one of the provider's limits."""


def compute_credits(calls: Mapping[str, int]) -> int:
    """Return what Infura charges for these numbers of calls by method."""
    return sum(CREDITS.get(method, DEFAULT_CREDITS) * count for method, count in calls.items())


@asynccontextmanager
async def serve_provider(node_url: str, limits: Limits | None = None) -> AsyncIterator[Provider]:
    """Run a provider on loopback, in front of the node at `node_url`."""
    async with aiohttp.ClientSession() as session:
        provider = Provider(session, node_url, limits or Limits())
        app = web.Application(client_max_size=MAX_REQUEST_BYTES)
        app.add_routes([web.post("/{key}/{client}", provider.handle)])
        runner = web.AppRunner(app, access_log=None, shutdown_timeout=0.1)
        await runner.setup()
        try:
            await web.TCPSite(runner, HOST, 0).start()
            provider.port = runner.addresses[0][1]
            yield provider
        finally:
            await runner.cleanup()


class Provider:
    """The proxy's state. For each client, `calls` counts calls by method, and `rejections` counts errors by message."""

    def __init__(self, session: aiohttp.ClientSession, node_url: str, limits: Limits) -> None:
        self.limits = limits
        self.port = 0
        self.calls = defaultdict[str, Counter[str]](Counter)
        self.rejections = defaultdict[str, Counter[str]](Counter)
        self._session = session
        self._node_url = node_url
        self._busy_until = defaultdict[str, float](float)  # when each key's spent credits are refilled
        self._head, self._head_since = 0, -math.inf
        self._skipped: list[range] = []
        self._random = random.Random(0)

    def get_url(self, client: str, *, key: str | None = None) -> str:
        """Return the URL whose calls are counted for `client`. Clients with one API key share its rate limit."""
        return f"http://{HOST}:{self.port}/{key or client}/{client}"

    async def skip_blocks(self, count: int, *, seconds_each: int = 12) -> None:
        """Mine blocks on anvil that seem to hold other contracts' logs, as nearly all blocks of a public chain do.

        Their headers do not match their hashes, so none of them can be a task's seed block.
        """
        first = await self._fetch_head() + 1
        self._skipped.append(range(first, first + count))
        await self._forward("anvil_mine", hex(count), hex(seconds_each))

    async def handle(self, request: web.Request) -> web.Response:
        """Respond to a call or a batch. One node serves a whole batch."""
        body, client = await request.json(), request.match_info["client"]
        calls = body if isinstance(body, list) else [body]
        methods = Counter(call["method"] for call in calls)
        if not self._spend(request.match_info["key"], compute_credits(methods)):
            status = HTTPStatus.TOO_MANY_REQUESTS
            return web.json_response(self._reject(client, calls[0], status.phrase, code=status), status=status)
        self.calls[client] += methods
        head = await self._pick_node()
        responses = await asyncio.gather(*(self._respond(client, call, head) for call in calls))
        return web.json_response(responses if isinstance(body, list) else responses[0])

    def _spend(self, key: str, amount: int) -> bool:
        now = time.monotonic()
        until = max(now, self._busy_until[key]) + amount / self.limits.credits_per_second
        if until > now + BURST_SECONDS:
            return False
        self._busy_until[key] = until
        return True

    async def _pick_node(self) -> int:
        """Return the latest block of the node that serves the next request."""
        head, now = await self._fetch_head(), time.monotonic()
        if head != self._head:
            self._head, self._head_since = head, now
        lags = now - self._head_since < self.limits.lag_seconds and self._random.random() < LAGGING_FRACTION
        return max(0, head - lags)

    async def _respond(self, client: str, call: Json, head: int) -> Json:
        try:
            response = await self._execute(call["method"], call.get("params") or [], head)
        except _RejectedError as error:
            return self._reject(client, call, str(error))
        return response | {"jsonrpc": "2.0", "id": call.get("id")}

    def _reject(self, client: str, call: Json, message: str, *, code: int = -32_000) -> Json:
        self.rejections[client][message] += 1
        return {"jsonrpc": "2.0", "id": call.get("id"), "error": {"code": code, "message": message}}

    async def _execute(self, method: str, params: Sequence[Any], head: int) -> Json:
        if not method.startswith(("eth_", "net_", "web3_")) or method == "eth_sendTransaction":
            raise _RejectedError("the method does not exist")
        if method == "eth_blockNumber":
            return {"result": hex(head)}
        if method == "eth_getLogs":
            return await self._fetch_logs(params[0], head)
        if head < self._head or method == "eth_getBlockByNumber":  # a block may have been mined meanwhile
            params = [hex(head) if one == "latest" else one for one in params]
        if method in ("eth_getBlockByNumber", "eth_getBlockByHash"):
            return {"result": self._present_block((await self._forward(method, *params)).get("result"), head)}
        names_block = method in STATE_METHODS and len(params) > 1
        if names_block and await self._find_block(params[-1], head) < head - self.limits.state_blocks:
            raise _RejectedError("historical state is not available")
        return await self._forward(method, *params)

    def _present_block(self, block: Json | None, head: int) -> Json | None:
        if block is None or int(block["number"], 16) > head:
            return None
        is_filled = self._is_skipped(int(block["number"], 16)) and not int(block["logsBloom"], 16)
        return block | {"logsBloom": FOREIGN_BLOOM} if is_filled else block

    async def _fetch_logs(self, query: Json, head: int) -> Json:
        if "blockHash" in query:
            first = last = await self._find_block(query, head)
        else:
            first, last = (_parse_block(query.get(end, "latest"), head) for end in ("fromBlock", "toBlock"))
        if last - first >= self.limits.log_range:
            raise _RejectedError(f"the range exceeds the limit of {self.limits.log_range} blocks")
        response = await self._forward("eth_getLogs", query)
        if "error" in response:
            return response
        logs = response["result"]
        if "address" not in query and self._is_skipped(first):
            logs.append(FOREIGN_LOG | {"blockNumber": hex(first)})
        return {"result": [log for log in logs if 0 <= head - int(log["blockNumber"], 16) <= self.limits.log_blocks]}

    async def _find_block(self, name: str | Json, head: int) -> int:
        """Return the number of a block that is named by tag, number or hash, and that the node must have."""
        if isinstance(name, str):
            number = _parse_block(name, head)
        else:
            block = (await self._forward("eth_getBlockByHash", name.get("blockHash"), False)).get("result")
            number = int(block["number"], 16) if block else head + 1
        if number > head:
            raise _RejectedError("header not found")
        return number

    def _is_skipped(self, number: int) -> bool:
        return any(number in blocks for blocks in self._skipped)

    async def _fetch_head(self) -> int:
        return int((await self._forward("eth_blockNumber"))["result"], 16)

    async def _forward(self, method: str, *params: Any) -> Json:
        call = {"jsonrpc": "2.0", "id": 1, "method": method, "params": params}
        async with self._session.post(self._node_url, json=call) as response:
            return dict(await response.json())


def _parse_block(name: str, head: int) -> int:
    return int(name, 16) if name.startswith("0x") else 0 if name == "earliest" else head
