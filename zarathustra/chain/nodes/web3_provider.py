"""The web3.py provider that sends requests through our RPC client, with its failover and response validation.

`Rpc.w3` uses it. You can also give it to your own `AsyncWeb3`:

    async with HttpRpc(["https://one.example", "https://two.example"]) as rpc:
        w3 = AsyncWeb3(FailoverProvider(rpc))
"""

from collections.abc import Sequence
from contextlib import suppress
from functools import lru_cache, partial
from typing import Any, Final, Protocol

from zarathustra.chain.nodes.answers import REVERT_CODE, Call, CallReverted, Parse, keep, take_validators
from zarathustra.chain.nodes.quantities import format_data, parse_data, parse_quantity
from zarathustra.system.recursion_limit import preserve_recursion_limit

with preserve_recursion_limit():
    from web3 import AsyncWeb3
    from web3.eth import AsyncEth
    from web3.method import Method
    from web3.providers.async_base import AsyncJSONBaseProvider
    from web3.types import RPCEndpoint, RPCResponse

# web3.py accepts malformed results, and sees them too late for a failover. So they are validated in the provider.
_VALIDATORS: Final[dict[str, Parse]] = {
    "eth_call": parse_data,
    "eth_estimateGas": parse_quantity,
    "eth_getBalance": parse_quantity,
    "eth_getCode": parse_data,
    "eth_getTransactionCount": parse_quantity,
    "eth_sendTransaction": partial(parse_data, length=32),
}
_ETH_CALL: Final = RPCEndpoint("eth_call")
_format_call_uncached: Final[Any] = Method[Any](_ETH_CALL).request_formatters(_ETH_CALL)


class _Transport(Protocol):
    """The part of `Rpc` that the provider uses."""

    async def call(self, method: str, *params: Any, parse: Parse = keep) -> Any: ...

    async def call_many(self, calls: Sequence[Call]) -> list[Any]: ...


class FailoverProvider(AsyncJSONBaseProvider):
    """Provider over an open `HttpRpc`. If an endpoint fails or returns a malformed result, the next one is tried.

    Requests raise Retry if no endpoint responds. A revert becomes web3.py's `ContractLogicError`. With
    `raises_reverts`, and in a batch, it is raised as `CallReverted`, and web3.py does not interpret the revert data.
    """

    def __init__(self, rpc: _Transport, *, raises_reverts: bool = False) -> None:
        super().__init__()
        self._rpc = rpc
        self._raises_reverts = raises_reverts

    async def make_request(self, method: RPCEndpoint, params: Any) -> RPCResponse:
        """Send one JSON-RPC request for web3.py, with failover between the endpoints."""
        (call,) = _build_calls([(method, params)])
        try:
            return {"jsonrpc": "2.0", "id": 0, "result": await self._rpc.call(method, *params, parse=call.parse)}
        except CallReverted as error:
            if self._raises_reverts:
                raise
            revert = {"code": REVERT_CODE, "message": error.message, "data": format_data(error.data)}
            return {"jsonrpc": "2.0", "id": 0, "error": revert}  # type: ignore[typeddict-item]

    async def make_batch_request(self, requests: list[tuple[RPCEndpoint, Any]]) -> list[RPCResponse]:
        """Send requests to one endpoint, in as few round trips as it allows."""
        results = await self._rpc.call_many(_build_calls(requests))
        return [{"jsonrpc": "2.0", "id": number, "result": result} for number, result in enumerate(results)]

    async def is_connected(self, show_traceback: bool = False) -> bool:
        """Return whether any endpoint responds."""
        try:
            await self._rpc.call("eth_chainId")
        except Exception:
            if show_traceback:
                raise
            return False
        return True


def _format_call(params: Sequence[Any]) -> Any:
    """Apply web3.py's `eth_call` formatters through a cache: they are slow, and services poll the same views."""
    match params:
        case transaction, "latest" | {"blockHash": _} as block:
            with suppress(TypeError):  # an unhashable field, such as an access list
                return dict(_format_transaction(*transaction.items())), block
    return _format_call_uncached(params)


@lru_cache(maxsize=256)
def _format_transaction(*fields: tuple[str, Any]) -> Any:
    return _format_call_uncached((dict(fields), "latest"))[0]


class _Eth(AsyncEth):
    """web3.py's `eth` module, with cached request formatting for `eth_call`."""

    _call = Method[Any](_ETH_CALL, mungers=[AsyncEth.call_munger], request_formatters=lambda _: _format_call)


def build_web3(rpc: _Transport) -> "AsyncWeb3[FailoverProvider]":  # not generic in early web3.py 7
    """Build the web3.py client that services and the SDK use.

    It has no middleware, so it resolves no ENS names and sends no requests of its own, such as `eth_chainId`. CCIP-Read
    is off, because it would let an untrusted contract send us to any URL.
    """
    provider = FailoverProvider(rpc, raises_reverts=True)
    provider.global_ccip_read_enabled = False
    return AsyncWeb3(provider, middleware=[], modules={"eth": _Eth})


def _build_calls(requests: Sequence[tuple[str, Any]]) -> list[Call]:
    validators = take_validators() or [_VALIDATORS.get(method, keep) for method, _ in requests]
    return [
        Call(method, tuple(params), partial(_pass_if_valid, validate))
        for (method, params), validate in zip(requests, validators, strict=True)
    ]


def _pass_if_valid(validate: Parse, result: Any) -> Any:
    validate(result)
    return result
