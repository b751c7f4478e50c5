"""Temporary faults that the simnet can inject into a service's RPC node, bus connection and clock."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, Final

from zarathustra.bus.memory import MemoryBroker
from zarathustra.bus.records import Delivery, Partition
from zarathustra.chain.nodes.answers import Call
from zarathustra.core.types import BlockNumber

HEAD_NAMES: Final = ("latest", "pending")


class LateBroker(MemoryBroker):
    """An in-memory broker that can delay delivery from selected partitions."""

    def __init__(self, *, now_ms: Callable[[], int]) -> None:
        super().__init__(now_ms=now_ms)
        self.held: set[Partition] = set()  # call `announce` after removing a partition

    def read(self, partition: Partition, offset: int, limit: int) -> list[Delivery]:
        return [] if partition in self.held else super().read(partition, offset, limit)


@dataclass
class Ailments:
    """The faults that currently affect one service. They persist when it restarts."""

    is_cut_off: bool = False  # the RPC node is unreachable
    last_block: BlockNumber | None = None  # the RPC node is stuck at this block
    lost_answers: int = 0  # the next n RPC requests are executed, but their responses are lost
    lost_acknowledgements: int = 0  # the next n records are written, but not acknowledged
    send_delay_s: float = 0.0  # per record, so that other records overtake it
    clock_offset_ms: int = 0


def look_back(call: Call, head: BlockNumber) -> Call:
    """Rewrite a call so that its result is that of a node stuck at block `head`."""
    if call.method == "eth_blockNumber":
        return call._replace(parse=lambda _: call.parse(hex(head)))

    def parse(answer: Any) -> Any:
        return call.parse(None if _is_above(answer, head) else answer)

    return Call(call.method, tuple([_limit(parameter, head) for parameter in call.params]), parse)


def _limit(parameter: Any, head: BlockNumber) -> Any:
    if isinstance(parameter, dict) and "toBlock" in parameter:
        return {**parameter, "toBlock": hex(min(int(parameter["toBlock"], 16), head))}
    return hex(head) if parameter in HEAD_NAMES else parameter


def _is_above(answer: Any, head: BlockNumber) -> bool:
    """Return whether a response is a block, transaction or receipt newer than `head`."""
    number = (answer.get("number") or answer.get("blockNumber")) if isinstance(answer, dict) else None
    return number is not None and int(number, 16) > head
