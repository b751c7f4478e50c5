"""Tests for reconstructing timelock operations from their events."""

from collections.abc import Sequence
from typing import Any

import pytest
from eth_abi.abi import encode
from eth_hash.auto import keccak

from tests.kit.chain.fake_pool import DIALECTS, FakePool
from tests.kit.chain.fake_rpc import FakeRpc, dump_log
from tests.kit.chain.market import DEV_KEYS, make_sender
from tests.kit.derived import derive_bytes
from tests.kit.waiting import within
from zarathustra.chain import abi
from zarathustra.chain.abi import decode_call, encode_call, load_abi
from zarathustra.chain.events.logs import Log
from zarathustra.chain.governing.timelock import (
    Operation,
    OperationState,
    ScheduledOperation,
    TimelockCall,
    TimelockContract,
    TimelockReader,
    derive_operation_state,
    rebuild_operations,
)
from zarathustra.chain.nodes.quantities import format_data
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.types import ZERO32, Address, BlockHash, BlockNumber

TIMELOCK, TARGET = Address(b"\xa1" * 20), Address(b"\x7a" * 20)
FIRST = TimelockCall(TARGET, b"\x01\x02")
SECOND = TimelockCall(TARGET, b"", value=5)
SALT = b"\x5a" * 32


def build_log(event: str, topics: Sequence[bytes], data: bytes) -> Log:
    first = load_abi(abi.TIMELOCK).get_event(event).hash
    place = (BlockNumber(1), BlockHash(derive_bytes(32, "block")), derive_bytes(32, "transaction"), 0)
    return Log(TIMELOCK, (first, *topics), data, *place)


def schedule(operation: Operation) -> list[Log]:
    """Return the logs that scheduling an operation emits."""
    logs = [
        build_log(
            "CallScheduled",
            (operation.operation_id, index.to_bytes(32, "big")),
            encode(
                ["address", "uint256", "bytes", "bytes32", "uint256"],
                [call.target, call.value, call.data, operation.predecessor, 60],
            ),
        )
        for index, call in enumerate(operation.calls)
    ]
    if operation.salt != ZERO32:
        logs.append(build_log("CallSalt", (operation.operation_id,), operation.salt))
    return logs


@pytest.mark.parametrize(
    "operation",
    [
        Operation((FIRST,)),
        Operation((FIRST,), salt=SALT),
        Operation((FIRST,), predecessor=b"\x9e" * 32),
        Operation((FIRST,), is_batch=True),
        Operation((FIRST, SECOND), salt=SALT, is_batch=True),
    ],
)
def test_any_operation_is_rebuilt_from_its_events(operation: Operation) -> None:
    assert rebuild_operations(schedule(operation)) == {operation.operation_id: operation}


def test_operation_rescheduled_after_cancellation_is_listed_once() -> None:
    operation = Operation((FIRST, SECOND), is_batch=True)
    assert rebuild_operations(schedule(operation) * 2) == {operation.operation_id: operation}


def test_operations_are_listed_in_scheduling_order() -> None:
    operations = [Operation((FIRST,), salt=number.to_bytes(32, "big")) for number in (3, 1, 2)]
    logs = [log for operation in operations for log in schedule(operation)]
    assert list(rebuild_operations(logs)) == [operation.operation_id for operation in operations]


@pytest.mark.parametrize("missing", [0, 1, 2])
def test_missing_operation_event_raises_retry(missing: int) -> None:
    logs = schedule(Operation((FIRST, SECOND), salt=SALT, is_batch=True))
    with pytest.raises(Retry):
        rebuild_operations(logs[:missing] + logs[missing + 1 :])


def test_single_call_operation_id_matches_the_contracts_hash() -> None:
    encoded = encode(["address", "uint256", "bytes", "bytes32", "bytes32"], [TARGET, 0, FIRST.data, ZERO32, SALT])
    assert Operation((FIRST,), salt=SALT).operation_id == keccak(encoded)


@pytest.mark.parametrize(
    "timestamp, expected",
    [
        (0, OperationState.CANCELLED),
        (1, OperationState.DONE),
        (99, OperationState.READY),
        (100, OperationState.READY),
        (101, OperationState.WAITING),
        (2**256 - 1, OperationState.WAITING),
    ],
)
def test_operation_state_follows_from_the_contracts_timestamp(timestamp: int, expected: OperationState) -> None:
    assert derive_operation_state(timestamp, now=100) is expected


# ---- on the chain

NOW = 1_000


def make_reader(*operations: Operation, timestamp: int) -> TimelockReader:
    """Return a reader for a fake timelock whose `getTimestamp` gives `timestamp` for every operation."""
    asked = {encode_call(load_abi(abi.TIMELOCK), "getTimestamp", operation.operation_id) for operation in operations}
    logs = [dump_log(log) for operation in operations for log in schedule(operation)]
    header = {"number": "0x9", "hash": "0x" + "11" * 32, "parentHash": "0x" + "22" * 32, "timestamp": hex(NOW)}

    def answer(request: dict[str, str], _block: object) -> str:
        assert bytes.fromhex(request["data"][2:]) in asked
        return format_data(timestamp.to_bytes(32))

    def find_logs(query: dict[str, list[object]]) -> list[dict[str, Any]]:
        ids = query["topics"][1:]
        return [log for log in logs if not ids or log["topics"][1:2] == ids]

    answers = {"eth_getBlockByNumber": lambda _name, _full: header, "eth_getLogs": find_logs, "eth_call": answer}
    return TimelockReader(FakeRpc(answers), TIMELOCK, BlockNumber(0))


@pytest.mark.parametrize(
    ("timestamp", "state", "ready_at", "seconds_left"),
    [
        (0, OperationState.CANCELLED, 0, 0),
        (1, OperationState.DONE, 0, 0),
        (NOW - 10, OperationState.READY, NOW - 10, 0),
        (NOW + 10, OperationState.WAITING, NOW + 10, 10),
    ],
)
async def test_fetched_operation_reports_when_it_can_be_executed(
    timestamp: int, state: OperationState, ready_at: int, seconds_left: int
) -> None:
    operation = Operation((FIRST,))
    (found,) = await make_reader(operation, timestamp=timestamp).fetch_operations()
    assert found == ScheduledOperation(operation, operation.operation_id, state, ready_at, seconds_left)


async def test_fetch_operation_returns_the_requested_one() -> None:
    operation, other = Operation((FIRST,)), Operation((SECOND,))
    reader = make_reader(other, operation, timestamp=NOW)
    assert (await reader.fetch_operation(operation.operation_id)).operation == operation
    with pytest.raises(Invalid, match=r"^not_scheduled:"):
        await reader.fetch_operation(bytes(32))


@pytest.mark.parametrize(
    ("operation", "functions"),
    [
        (Operation((FIRST,)), ["schedule", "execute"]),
        (Operation((FIRST, SECOND), is_batch=True), ["scheduleBatch", "executeBatch"]),
    ],
    ids=["one call", "batch"],
)
async def test_single_and_batch_operations_use_the_matching_timelock_functions(
    operation: Operation, functions: list[str]
) -> None:
    pool = FakePool(DIALECTS["geth"])
    contract = TimelockContract(make_sender(pool, DEV_KEYS[0]), TIMELOCK)
    await within(contract.schedule(operation, 60))
    await within(contract.execute(operation))
    called = [decode_call(load_abi(abi.TIMELOCK), sent["data"]) for sent in pool.contents]
    assert [call and call[0] for call in called] == functions
    assert {sent["to"] for sent in pool.contents} == {TIMELOCK}
