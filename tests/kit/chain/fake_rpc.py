"""A fake RPC node that responds from a table and records its requests."""

from collections.abc import Callable, Mapping, Sequence
from typing import Any

from zarathustra.chain.events.logs import Log
from zarathustra.chain.nodes.answers import Call, Parse, keep
from zarathustra.chain.nodes.quantities import format_data
from zarathustra.chain.nodes.rpc import Rpc

Answer = Callable[..., Any]


class FakeRpc(Rpc):
    """A fake `Rpc`. `answers` maps each method to a function of its parameters, which may raise an RPC error."""

    def __init__(self, answers: Mapping[str, Answer]) -> None:
        self.answers = dict(answers)
        self.calls: list[Call] = []
        self.batches: list[int] = []  # how many calls each batch had

    async def call(self, method: str, *params: Any, parse: Parse = keep) -> Any:
        self.calls.append(Call(method, params))
        return parse(self.answers[method](*params))

    async def call_many(self, calls: Sequence[Call]) -> list[Any]:
        self.batches.append(len(calls))
        return [await self.call(call.method, *call.params, parse=call.parse) for call in calls]


def dump_log(log: Log) -> dict[str, Any]:
    """Format a log as in a JSON-RPC response."""
    return {
        "address": format_data(log.address),
        "topics": [format_data(topic) for topic in log.topics],
        "data": format_data(log.data),
        "blockNumber": hex(log.block_number),
        "blockHash": format_data(log.block_hash),
        "transactionHash": format_data(log.transaction_hash),
        "logIndex": hex(log.log_index),
    }
