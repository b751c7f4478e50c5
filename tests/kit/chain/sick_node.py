"""A scripted JSON-RPC node that reproduces the faults of real nodes and RPC providers.

    ledger ◀─ backends (may lag or lack blocks) ◀─ round-robin load balancer ◀─ ailments

An ailment is an injected fault. It sees each request first and may respond in place of the node. The faults come from
public reports about geth, Nethermind, Besu, Erigon, Reth and hosted providers.
"""

from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from typing import Any

from aiohttp import web

from tests.kit.chain.ledger import Ledger, LedgerBlock
from tests.kit.chain.rpc_server import Respond, Server, cut_off, hang, refuse_with, respond_with_status, serve

Ailment = Callable[[Any], Any]
"""An injected fault. It maps a request body to a response like `Respond`, or to None to let the node respond."""

# The forms in which providers reject a call, for any reason.
REFUSALS: dict[str, Respond] = {
    "code-32005": refuse_with({"code": -32005, "message": "query returned more than 10000 results"}),
    "code-32602": refuse_with({"code": -32602, "message": "range 1000 exceeds limit of 300"}),
    "code-32001": refuse_with({"code": -32001, "message": "Unable to complete request at this time."}),
    "code-32603": refuse_with({"code": -32603, "message": "query timeout of 10 seconds exceeded"}),
    "bare-text": refuse_with("Internal server error. Forwarder error: 1000."),
    "status-400-json": refuse_with({"code": -32600, "message": "up to a 300 block range"}, 400),
    "status-400-text": respond_with_status(400, "You can make eth_getLogs requests with up to a 300 block range"),
    "status-413-text": respond_with_status(413, "response too large"),
    "status-504-page": respond_with_status(504, "<html>504 Gateway Time-out</html>"),
    "cut-off": cut_off(),
    "no-answer": hang,
}


class NodeError(Exception):
    """A JSON-RPC error."""

    def __init__(self, code: int, message: str) -> None:
        super().__init__(message)
        self.body = {"code": code, "message": message}


@dataclass
class Backend:
    """One node behind the load balancer. It serves the ledger up to `lag` blocks below the head.

    `lacking` selects the response to a request for the logs of a missing block: `error`, `empty` or `null`. Blocks
    before `pruned` are unavailable.
    """

    ledger: Ledger
    lag: int = 0
    pruned: int = 0
    lacking: str = "error"
    results: dict[str, Any] = field(default_factory=dict)  # fixed results by method; they override the ledger

    @property
    def shown(self) -> list[LedgerBlock]:
        return self.ledger.blocks[: len(self.ledger.blocks) - self.lag]

    def answer(self, method: str, params: list[Any]) -> Any:
        """Return the result of a JSON-RPC call, or raise NodeError."""
        if method in self.results:
            return self.results[method]
        match method:
            case "eth_chainId":
                return hex(self.ledger.chain_id)
            case "eth_blockNumber":
                return hex(len(self.shown) - 1)
            case "eth_getBlockByNumber":
                return _to_json(self._find(params[0]))
            case "eth_getBlockByHash":
                return _to_json(self._find_by_hash(params[0]))
            case "eth_getBlockReceipts":
                block = self._find_by_hash(params[0])
                return None if block is None else block.list_receipts()
            case "eth_getLogs":
                return self._find_logs(params[0])
        raise NodeError(-32601, f"the method {method} does not exist")

    def _find(self, name: str) -> LedgerBlock | None:
        if name == "latest":
            return self.shown[-1]
        if name == "finalized":
            final = self.ledger.final
            return None if final is None else self.shown[min(final, len(self.shown) - 1)]
        number = int(name, 16)
        return self.shown[number] if self.pruned <= number < len(self.shown) else None

    def _find_by_hash(self, name: str) -> LedgerBlock | None:
        return next((block for block in self.shown if block.block_hash.hex() == name[2:]), None)

    def _find_logs(self, query: dict[str, Any]) -> Any:
        if "blockHash" in query:
            block = self._find_by_hash(query["blockHash"])
            if block is None:
                if self.lacking == "error":
                    raise NodeError(-32000, "unknown block")
                return [] if self.lacking == "empty" else None
            blocks = [block]
        else:
            blocks = self.shown[max(self.pruned, int(query["fromBlock"], 16)) : int(query["toBlock"], 16) + 1]
        logs = [log for block in blocks for log in block.list_logs()]
        if "topics" not in query:
            return logs
        first = query["topics"][0]
        return [log for log in logs if log["address"] in query["address"] and log["topics"][0] in first]


@dataclass
class SickNode:
    """An RPC endpoint that sends requests to its backends round-robin, unless an injected fault responds first."""

    backends: list[Backend]
    ailments: list[Ailment] = field(default_factory=list)
    _turn: int = -1

    def respond(self, body: Any) -> Any:
        for ailment in self.ailments:
            answer = ailment(body)
            if answer is not None:
                return answer
        self._turn += 1
        backend = self.backends[self._turn % len(self.backends)]
        answers = [_answer(backend, call) for call in _calls_of(body)]
        return answers if isinstance(body, list) else answers[0]


@asynccontextmanager
async def serve_ledger(ledger: Ledger, *ailments: Ailment, lag: int = 0) -> AsyncIterator[Server]:
    """Serve a ledger from a single backend, with the given faults."""
    async with serve(SickNode([Backend(ledger, lag=lag)], list(ailments)).respond) as server:
        yield server


# Injectable faults


def refuse_ranges(limit: int, how: Respond) -> Ailment:
    """Reject `eth_getLogs` requests that span more than `limit` blocks."""
    return lambda body: how(body) if any(_count_blocks(call) > limit for call in _calls_of(body)) else None


def refuse_batches(limit: int, how: Respond) -> Ailment:
    """Reject batches of more than `limit` calls."""
    return lambda body: how(body) if isinstance(body, list) and len(body) > limit else None


def cut_logs(limit: int, backend: Backend) -> Ailment:
    """Silently truncate log results to the first `limit` logs."""

    def ail(body: Any) -> Any:
        answers = [_answer(backend, call) for call in _calls_of(body)]
        for answer in answers:
            if isinstance(answer["result"], list):
                answer["result"] = answer["result"][:limit]
        return answers if isinstance(body, list) else answers[0]

    return ail


def answer_part_of_batches(backend: Backend, keep: int) -> Ailment:
    """Respond to only the first `keep` calls of a batch, in reverse order."""

    def ail(body: Any) -> Any:
        if not isinstance(body, list) or len(body) <= keep:
            return None
        return [_answer(backend, call) for call in reversed(body[:keep])]

    return ail


def limit_rate(times: int, *, retry_after: str | None = None, code: int | None = None) -> Ailment:
    """Rate-limit the next `times` requests, with HTTP 429 or, if `code` is given, a JSON-RPC error."""
    left = [times]

    def ail(body: Any) -> web.Response | None:
        left[0] -= 1
        if left[0] < 0:
            return None
        error = {"code": code or -32005, "message": "daily request count exceeded, request rate limited"}
        headers = {} if retry_after is None else {"Retry-After": retry_after}
        number = None if isinstance(body, list) else body["id"]
        status = 200 if code else 429
        return web.json_response({"jsonrpc": "2.0", "id": number, "error": error}, status=status, headers=headers)

    return ail


def lack(method: str) -> Ailment:
    """Reject a method as unsupported."""
    refuse = refuse_with({"code": -32601, "message": f"the method {method} does not exist/is not available"})
    return lambda body: refuse(body) if any(call["method"] == method for call in _calls_of(body)) else None


def answer_null(*methods: str) -> Ailment:
    """Return null for these methods."""

    def ail(body: Any) -> Any:
        if isinstance(body, list) or body["method"] not in methods:
            return None
        return {"jsonrpc": "2.0", "id": body["id"], "result": None}

    return ail


def _calls_of(body: Any) -> list[dict[str, Any]]:
    return body if isinstance(body, list) else [body]


def _count_blocks(call: dict[str, Any]) -> int:
    query = call["params"][0] if call["method"] == "eth_getLogs" else {}
    return int(query["toBlock"], 16) - int(query["fromBlock"], 16) + 1 if "fromBlock" in query else 0


def _answer(backend: Backend, call: dict[str, Any]) -> dict[str, Any]:
    try:
        return {"jsonrpc": "2.0", "id": call["id"], "result": backend.answer(call["method"], call["params"])}
    except NodeError as error:
        return {"jsonrpc": "2.0", "id": call["id"], "error": error.body}


def _to_json(block: LedgerBlock | None) -> dict[str, Any] | None:
    return None if block is None else block.to_json()
