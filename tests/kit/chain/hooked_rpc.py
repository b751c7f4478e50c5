"""An RPC wrapper that runs hooks before and after each request."""

from collections.abc import Awaitable, Callable, Sequence
from typing import Any

from zarathustra.chain.nodes.answers import Call, Parse, keep
from zarathustra.chain.nodes.rpc import Rpc

Hook = Callable[[Sequence[Call]], Awaitable[None]]
"""A hook receives the calls of one request. If it raises, the request fails with that exception."""


async def do_nothing(_calls: Sequence[Call]) -> None: ...


class HookedRpc(Rpc):
    """An `Rpc` that calls `before` and `after` around each request to `inner`."""

    def __init__(self, inner: Rpc, *, before: Hook = do_nothing, after: Hook = do_nothing) -> None:
        self._inner = inner
        self._before = before
        self._after = after

    async def call(self, method: str, *params: Any, parse: Parse = keep) -> Any:
        calls = [Call(method, params, parse)]
        await self._before(calls)
        answer = await self._inner.call(method, *params, parse=parse)
        await self._after(calls)
        return answer

    async def call_many(self, calls: Sequence[Call]) -> list[Any]:
        await self._before(calls)
        answers = await self._inner.call_many(calls)
        await self._after(calls)
        return answers
