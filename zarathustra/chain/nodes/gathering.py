"""Automatic batching of concurrent JSON-RPC calls. A service checks all its tasks at each new block.

call ─┐
call ─┼─ same event loop iteration ─▶ one batch request ─▶ each caller gets its own results
call ─┘                                      ╰─ on failure, each caller retries alone and gets its own error

Identical calls in one batch are sent once. Nothing is cached: a call never joins a request that has already left.
"""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Any, Final

from zarathustra.chain.nodes.answers import Call, Parse, keep
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.core.errors import ZarathustraError
from zarathustra.core.types import BlockNumber

SENDING: Final = "eth_sendRawTransaction"  # never batched: a retry would be rejected as a duplicate


@dataclass
class _Batch:
    """Calls that share one request. `answering` is the request's task, which starts once the batch is closed."""

    calls: list[Call] = field(default_factory=list)
    answering: asyncio.Task[list[Any]] | None = None


class BatchingRpc(Rpc):
    """An `Rpc` wrapper that merges concurrent calls into batch requests. Results and errors are unchanged."""

    def __init__(self, rpc: Rpc) -> None:
        """Wrap a client that has made its first call, from which it learns whether its node keeps all logs."""
        self.keeps_all_logs = rpc.keeps_all_logs
        self._rpc = rpc
        self._open: _Batch | None = None

    def require_block(self, number: BlockNumber) -> None:
        """Require that reads of the latest state come from a node that has this block."""
        self._rpc.require_block(number)

    async def call(self, method: str, *params: Any, parse: Parse = keep) -> Any:
        """Make one JSON-RPC call, batched with concurrent calls unless it broadcasts a transaction."""
        if method == SENDING:
            return await self._rpc.call(method, *params, parse=parse)
        return await super().call(method, *params, parse=parse)

    async def call_many(self, calls: Sequence[Call]) -> list[Any]:
        """Make several JSON-RPC calls in one batch with any concurrent calls, and return their results in order."""
        batch = self._open = self._open or _Batch()
        first = len(batch.calls)
        batch.calls += calls
        await asyncio.sleep(0)  # let concurrent callers join
        if self._open is batch:
            self._open = None
        if len(batch.calls) == len(calls):
            return await self._rpc.call_many(calls)

        if batch.answering is None:
            batch.answering = asyncio.create_task(self._call_distinct(batch.calls))
            batch.answering.add_done_callback(_retrieve_exception)
        await asyncio.wait({batch.answering})  # unlike a plain await, a cancelled caller does not cancel the task
        if isinstance(batch.answering.exception(), ZarathustraError):
            return await self._rpc.call_many(calls)
        return batch.answering.result()[first : first + len(calls)]

    async def _call_distinct(self, calls: Sequence[Call]) -> list[Any]:
        groups: dict[str, list[Call]] = {}
        keys = [repr((call.method, call.params)) for call in calls]
        for key, call in zip(keys, calls, strict=True):
            groups.setdefault(key, []).append(call)
        merged = [group[0]._replace(parse=partial(_parse_for_each, group)) for group in groups.values()]
        results = dict(zip(groups, map(iter, await self._rpc.call_many(merged)), strict=True))
        return [next(results[key]) for key in keys]


def _parse_for_each(calls: Sequence[Call], response: Any) -> list[Any]:
    return [call.parse(response) for call in calls]


def _retrieve_exception(answering: "asyncio.Future[list[Any]]") -> None:
    """Mark a task's exception as retrieved, so that asyncio does not log it if all callers were cancelled."""
    if not answering.cancelled():
        answering.exception()
