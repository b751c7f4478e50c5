"""Adapter that sends our JSON-RPC requests through a user's own web3.py provider and middleware."""

import asyncio
import inspect
from collections.abc import Mapping, Sequence
from typing import Any, Final

from zarathustra.chain.nodes.answers import Call, read_results
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason

# The ENS middleware is left out: we never send names, and it fails on a block hash parameter (web3 8.0).
NAME_SERVICE: Final = "ens_name_to_address"


class Web3Rpc(Rpc):
    """An `Rpc` over a user's `Web3` or `AsyncWeb3`. Responses are validated as strictly as in `HttpRpc`."""

    def __init__(self, w3: Any) -> None:
        self._w3 = w3
        layers = w3.middleware_onion.middleware
        self._middleware = type(w3.middleware_onion)([layer for layer in layers if layer[1] != NAME_SERVICE])

    async def call_many(self, calls: Sequence[Call]) -> list[Any]:
        """Make the calls one by one, because not every web3.py provider supports batches."""
        return [read_results([call], _to_plain(await self._ask(call)))[0] for call in calls]

    async def _ask(self, call: Call) -> Any:
        try:
            request = self._w3.provider.request_func(self._w3, self._middleware)
            if inspect.isawaitable(request):
                return await (await request)(call.method, list(call.params))
            return await asyncio.to_thread(request, call.method, list(call.params))
        except Exception as error:
            cause = f"{type(error).__name__}: {error}"
            raise Retry(
                Reason.RPC_UNREACHABLE, "the web3.py provider failed", method=call.method, error=cause
            ) from error


def _to_plain(value: Any) -> Any:
    """Convert web3.py's `AttributeDict` and `HexBytes` values back to plain JSON."""
    if isinstance(value, Mapping):
        return {name: _to_plain(item) for name, item in value.items()}
    if isinstance(value, bytes):
        return "0x" + value.hex()
    return [_to_plain(item) for item in value] if isinstance(value, list | tuple) else value
