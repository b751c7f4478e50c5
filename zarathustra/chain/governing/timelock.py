"""Client for OpenZeppelin's TimelockController, which enforces a delay between `schedule` and `execute`.

    schedule ──→ WAITING ── delay ──→ READY ── execute ──→ DONE
                    └────── cancel ─────┴──→ CANCELLED

The contract stores only an operation's hash. Its calls are in the logs of its scheduling, so anyone who knows the id
can reconstruct the operation and, with the EXECUTOR role, execute it.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from enum import StrEnum
from functools import partial
from itertools import count
from typing import Any, Final, NamedTuple

from zarathustra.chain import abi
from zarathustra.chain.abi import Contract, decode_event, load_abi
from zarathustra.chain.calls import ViewCall, fetch_head, fetch_view, fetch_views
from zarathustra.chain.codec import encode
from zarathustra.chain.contracts import SendingContract
from zarathustra.chain.events.archive import OnGap, fetch_all_logs, fetch_available_logs
from zarathustra.chain.events.logs import Log, LogFilter
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.port import Receipt
from zarathustra.chain.sending.transactions import Sender
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.keccak import keccak
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ZERO32, Address, BlockNumber

DONE_TIMESTAMP: Final = 1  # OpenZeppelin's mark for an executed operation
RECENT_BLOCKS: Final = 100_800  # two weeks of 12 s blocks, in which most operations are executed
SALTS_AT_ONCE: Final = 8  # cancelled operations leave no trace in storage, so one unused salt does not end a search

_ABI: Final = load_abi(abi.TIMELOCK)
_SCHEDULED: Final = _ABI.get_event("CallScheduled")
_SALT: Final = _ABI.get_event("CallSalt")


class OperationState(StrEnum):
    """The state of a timelock operation. The module's docstring shows the transitions."""

    WAITING = "waiting"
    READY = "ready"
    DONE = "done"
    CANCELLED = "cancelled"


class TimelockCall(NamedTuple):
    """The target, calldata and ETH value of one call that the timelock executes."""

    target: Address
    data: bytes
    value: int = 0


@dataclass(frozen=True)
class Operation:
    """A timelock operation: calls that are scheduled together and executed in order."""

    calls: tuple[TimelockCall, ...]
    salt: bytes = ZERO32  # lets the same calls be scheduled again
    predecessor: bytes = ZERO32  # an operation that must be executed first; zero for none
    is_batch: bool = False  # scheduled with `scheduleBatch`, which hashes differently

    @property
    def operation_id(self) -> bytes:
        """The operation's id: the hash under which the timelock stores it."""
        if self.is_batch:
            types = ["address[]", "uint256[]", "bytes[]", "bytes32", "bytes32"]
        else:
            types = ["address", "uint256", "bytes", "bytes32", "bytes32"]
        return keccak(encode(types, self.arguments))

    @property
    def arguments(self) -> tuple[object, ...]:
        """The arguments of `execute` or `executeBatch`."""
        targets, data, values = zip(*self.calls, strict=True)
        if self.is_batch:
            return targets, values, data, self.predecessor, self.salt
        return targets[0], values[0], data[0], self.predecessor, self.salt


@dataclass(frozen=True)
class ScheduledOperation:
    """A timelock operation with its current state. `ready_at` is 0 if it is done or cancelled."""

    operation: Operation
    operation_id: bytes
    state: OperationState
    ready_at: int  # Unix seconds
    seconds_left: int  # measured from the latest block's timestamp


def build_numbered(calls: tuple[TimelockCall, ...], number: int) -> Operation:
    """Build an operation whose salt is a small number, so that its id can be found again from its calls alone."""
    return Operation(calls, salt=number.to_bytes(32, "big"), is_batch=len(calls) > 1)


def derive_operation_state(timestamp: int, now: int) -> OperationState:
    """Derive a scheduled operation's state from the result of `getTimestamp`."""
    if timestamp == 0:
        return OperationState.CANCELLED
    if timestamp == DONE_TIMESTAMP:
        return OperationState.DONE
    return OperationState.READY if timestamp <= now else OperationState.WAITING


def rebuild_operations(logs: Iterable[Log]) -> Mapping[bytes, Operation]:
    """Reconstruct timelock operations from CallScheduled and CallSalt logs, in the order of scheduling.

    Raises Retry(RPC_ERROR) if an operation does not hash to its id, which means that the node omitted a log.
    """
    calls: dict[bytes, dict[int, Mapping[str, Any]]] = {}
    salts: dict[bytes, bytes] = {}
    for log in logs:
        if log.topics[0] == _SALT.hash:
            salts[log.topics[1]] = decode_event(_SALT, log.topics, log.data)["salt"]
            continue
        event = decode_event(_SCHEDULED, log.topics, log.data)
        calls.setdefault(event["id"], {})[event["index"]] = event  # a rescheduled operation repeats its logs
    return {operation_id: _rebuild(operation_id, calls[operation_id], salts) for operation_id in calls}


def _rebuild(operation_id: bytes, events: Mapping[int, Mapping[str, Any]], salts: Mapping[bytes, bytes]) -> Operation:
    calls = tuple(_parse_call(events[index]) for index in sorted(events))
    salt, predecessor = salts.get(operation_id, ZERO32), next(iter(events.values()))["predecessor"]
    for is_batch in (len(calls) > 1, True):
        operation = Operation(calls, salt, predecessor, is_batch)
        if operation.operation_id == operation_id:
            return operation
    raise Retry(Reason.RPC_ERROR, "node lacks events of a timelock operation", operation="0x" + operation_id.hex())


def _parse_call(event: Mapping[str, Any]) -> TimelockCall:
    return TimelockCall(Address(bytes.fromhex(event["target"][2:])), event["data"], event["value"])


class TimelockReader:
    """Reads a timelock's operations and delay. Only a full list needs the logs since `deployed_at`."""

    def __init__(self, rpc: Rpc, address: Address, deployed_at: BlockNumber) -> None:
        self._rpc = rpc
        self._contract = Contract(_ABI, address)
        self._deployed_at = deployed_at
        self._filter = LogFilter((address,), (_SCHEDULED.hash, _SALT.hash))

    async def fetch_min_delay(self) -> int:
        """Return the timelock's minimum delay in seconds."""
        head = await fetch_head(self._rpc)
        view = ViewCall(self._contract, "getMinDelay")
        return int(view.parse((await fetch_views(self._rpc, head.block_hash, [view]))[0])[0])

    async def fetch_operations(self, *, on_gap: OnGap | None = None) -> tuple[ScheduledOperation, ...]:
        """Return all operations that were ever scheduled, oldest first. `on_gap` accepts a node without old logs."""
        logs = await fetch_all_logs(self._rpc, self._filter, self._deployed_at, on_gap=on_gap)
        return await self._fetch_states(rebuild_operations(logs))

    async def fetch_recent(self) -> tuple[ScheduledOperation, ...]:
        """Return the operations of the last RECENT_BLOCKS, as far as the node has their logs."""
        return await self._fetch_states(rebuild_operations(await self._fetch_recent_logs()))

    async def fetch_operation(self, operation_id: bytes) -> ScheduledOperation:
        """Return an operation by id. Raises Invalid(NOT_SCHEDULED) if it was never scheduled."""
        for fetch in (self._fetch_recent_logs, partial(fetch_all_logs, self._rpc, self._filter, self._deployed_at)):
            if found := rebuild_operations(log for log in await fetch() if log.topics[1] == operation_id):
                return (await self._fetch_states(found))[0]
        raise Invalid(Reason.NOT_SCHEDULED, "find operation", operation="0x" + operation_id.hex())

    async def fetch_numbered(self, calls: tuple[TimelockCall, ...]) -> list[ScheduledOperation]:
        """Return the pending and executed operations that `build_numbered` makes of these calls. This needs no logs."""
        found = list[ScheduledOperation]()
        for first in count(step=SALTS_AT_ONCE):
            batch = [build_numbered(calls, number) for number in range(first, first + SALTS_AT_ONCE)]
            states = await self._fetch_states({one.operation_id: one for one in batch})
            if not (stored := [one for one in states if one.state is not OperationState.CANCELLED]):
                break
            found += stored
        return found

    async def fetch_scheduled(self, operation: Operation) -> ScheduledOperation:
        """Return the state of an operation that was just scheduled. Raises Retry(STALE_HEAD) if the node lags."""
        (found,) = await self._fetch_states({operation.operation_id: operation})
        if found.state is OperationState.CANCELLED:
            raise Retry(Reason.STALE_HEAD, "the node does not know the scheduled operation yet")
        return found

    async def fetch_is_pending(self, operation_id: bytes) -> bool:
        """Return whether an operation is waiting or ready. This needs no logs."""
        view = ViewCall(self._contract, "getTimestamp", (operation_id,))
        return bool(view.parse(await fetch_view(self._rpc, view))[0] > DONE_TIMESTAMP)

    async def _fetch_recent_logs(self) -> list[Log]:
        head = (await fetch_head(self._rpc)).number
        first = max(self._deployed_at, head - RECENT_BLOCKS)
        _, logs = await fetch_available_logs(self._rpc, self._filter, first, head)
        return logs

    async def _fetch_states(self, operations: Mapping[bytes, Operation]) -> tuple[ScheduledOperation, ...]:
        head = await fetch_head(self._rpc)
        views = [ViewCall(self._contract, "getTimestamp", (operation_id,)) for operation_id in operations]
        answers = await fetch_views(self._rpc, head.block_hash, views)
        timestamps = [view.parse(answer)[0] for view, answer in zip(views, answers, strict=True)]
        return tuple(
            _build_scheduled(operation_id, operation, timestamp, head.timestamp_s)
            for (operation_id, operation), timestamp in zip(operations.items(), timestamps, strict=True)
        )


def _build_scheduled(operation_id: bytes, operation: Operation, timestamp: int, now: int) -> ScheduledOperation:
    return ScheduledOperation(
        operation=operation,
        operation_id=operation_id,
        state=derive_operation_state(timestamp, now),
        ready_at=timestamp if timestamp > DONE_TIMESTAMP else 0,
        seconds_left=max(0, timestamp - now),
    )


class TimelockContract:
    """Sends the transactions that schedule, execute and cancel timelock operations."""

    def __init__(self, sender: Sender, address: Address) -> None:
        self._contract = SendingContract(sender, Contract(_ABI, address))

    async def schedule(self, operation: Operation, delay_s: int) -> Receipt:
        """Schedule an operation. Requires the PROPOSER role."""
        function = "scheduleBatch" if operation.is_batch else "schedule"
        return (await self._contract.send(function, *operation.arguments, delay_s)).receipt

    async def execute(self, operation: Operation) -> Receipt:
        """Execute a READY operation. Requires the EXECUTOR role."""
        function = "executeBatch" if operation.is_batch else "execute"
        return (await self._contract.send(function, *operation.arguments)).receipt

    async def cancel(self, operation_id: bytes) -> Receipt:
        """Cancel a WAITING or READY operation. Requires the CANCELLER role."""
        return (await self._contract.send("cancel", operation_id)).receipt
