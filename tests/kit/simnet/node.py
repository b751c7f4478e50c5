"""The simnet's RPC client, which calls anvil synchronously and caches its responses.

Each request blocks the event loop. Requests therefore never overtake each other, and every run sends them in the same
order. Most requests are repeats, so responses are cached while they remain valid.
"""

import asyncio
import json
from collections.abc import Iterable, Sequence
from http.client import HTTPConnection
from typing import Any, Final, Self

from zarathustra.chain.nodes.answers import Call, build_body, parse_response, read_results
from zarathustra.chain.nodes.rpc import Rpc

CHANGES: Final = ("anvil_", "evm_", "eth_send")  # prefixes of methods that change the chain
REPLACEMENTS: Final = ("anvil_reorg", "evm_revert")  # methods that remove blocks
LASTING: Final = ("eth_call", "eth_getBlockByNumber", "eth_getCode", "eth_getLogs")  # stable for an existing block
MOVING: Final = ('"latest"', '"pending"', '"finalized"')  # block tags whose meaning changes
PATIENCE_S: Final = 60.0  # request timeout, in real seconds
HEADERS: Final = {"Content-Type": "application/json"}


class Node(Rpc):
    """A blocking, caching `Rpc` for anvil. Use it as a context manager."""

    def __init__(self, port: int) -> None:
        self._connection = HTTPConnection("127.0.0.1", port, timeout=PATIENCE_S)
        self._known: dict[tuple[str, str], Any] = {}

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._connection.close()

    async def call_many(self, calls: Sequence[Call]) -> list[Any]:
        await asyncio.sleep(0)  # as with a real connection, other tasks run first
        if any(call.method.startswith(CHANGES) for call in calls):
            is_longer = not any(call.method in REPLACEMENTS for call in calls)
            self._known = {name: answer for name, answer in self._known.items() if is_longer and _lasts(name, answer)}
            return read_results(calls, self._ask(calls))
        names = [(call.method, json.dumps(call.params)) for call in calls]
        unknown = {name: call for name, call in zip(names, calls, strict=True) if name not in self._known}
        if unknown:
            self._known.update(zip(unknown, self._ask_each(unknown.values()), strict=True))
        answers = [{**self._known[name], "id": number} for number, name in enumerate(names)]
        return read_results(calls, answers)

    def _ask_each(self, calls: Iterable[Call]) -> list[Any]:
        """Return the responses in the order of the calls, including errors."""
        answers = self._ask(list(calls))
        return sorted(answers, key=lambda answer: answer["id"]) if isinstance(answers, list) else [answers]

    def _ask(self, calls: Sequence[Call]) -> Any:
        self._connection.request("POST", "/", json.dumps(build_body(calls)), HEADERS)
        response = self._connection.getresponse()
        return parse_response(response.status, response.headers, response.read())


def _lasts(name: tuple[str, str], answer: Any) -> bool:
    """Return whether a cached response stays valid when new blocks are mined."""
    method, parameters = name
    return method in LASTING and answer.get("result") is not None and not any(word in parameters for word in MOVING)
