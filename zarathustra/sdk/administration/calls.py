"""Sends administrators' calls, either directly or by scheduling and later executing them through the timelock."""

import asyncio
from collections.abc import AsyncIterator, Iterable, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass
from datetime import UTC, datetime
from itertools import count
from typing import Final

from zarathustra.chain import abi
from zarathustra.chain.contracts import SendingContract
from zarathustra.chain.deployments.deployment import DeploymentRecord
from zarathustra.chain.deployments.factory import insist
from zarathustra.chain.deployments.roles import Role
from zarathustra.chain.deployments.wiring import validate_deployment
from zarathustra.chain.governing.administration import (
    AdminCall,
    Route,
    choose_route,
    fetch_permission,
    simulate_from,
    validate_holder,
)
from zarathustra.chain.governing.timelock import (
    OperationState,
    ScheduledOperation,
    TimelockCall,
    TimelockContract,
    TimelockReader,
    build_numbered,
)
from zarathustra.chain.nodes.quantities import format_data
from zarathustra.chain.nodes.rpc import HttpRpc, Rpc
from zarathustra.chain.port import Receipt
from zarathustra.chain.sending.transactions import DEFAULT_POLL_S, Sender
from zarathustra.chain.sending.wallet import UserAccountSender
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address
from zarathustra.sdk.network.client import log_intent
from zarathustra.sdk.network.config import NetworkFile
from zarathustra.signing.keys import EcdsaSecretKey

PENDING: Final = frozenset({OperationState.WAITING, OperationState.READY})
LAST_SHOWN_S: Final = int(datetime(9999, 12, 31, tzinfo=UTC).timestamp())  # the latest time that datetime can hold
NEVER: Final = "never"


@dataclass(frozen=True)
class Administrator:
    """A connection to a deployment, with the account that signs an administrator's transactions."""

    rpc: Rpc
    record: DeploymentRecord
    sender: Sender

    @property
    def timelock(self) -> Address:
        """The timelock's address. Raises Invalid(NOT_SCHEDULED) if the deployment has none."""
        return find_timelock(self.record)

    @property
    def reader(self) -> TimelockReader:
        """A reader for the timelock's operations. Raises Invalid(NOT_SCHEDULED) if the deployment has no timelock."""
        return build_timelock_reader(self.rpc, self.record)


@asynccontextmanager
async def open_verified_rpc(file: NetworkFile) -> AsyncIterator[Rpc]:
    """Connect to a network's RPC nodes. Raises Invalid if the contracts on chain differ from the network file."""
    async with HttpRpc(file.rpc_urls, chain_id=file.record.chain_id) as rpc:
        await validate_deployment(rpc, file.record)
        yield rpc


@asynccontextmanager
async def open_administrator(
    file: NetworkFile, key: EcdsaSecretKey, *, poll_seconds: float = DEFAULT_POLL_S
) -> AsyncIterator[Administrator]:
    """Verify the contracts against the network file, and connect with an administrator's key.

    Use a key in only one connection at a time.
    """
    async with open_verified_rpc(file) as rpc:
        sender = UserAccountSender(
            rpc, key.reveal(), chain_id=file.record.chain_id, on_intent=log_intent, poll_s=poll_seconds
        )
        yield Administrator(rpc, file.record, sender)


async def perform(administrator: Administrator, call: AdminCall) -> Receipt | ScheduledOperation:
    """Send an admin call directly if the account has the required role, or else schedule it in the timelock.

    A pending call is not scheduled twice. Raises Invalid(MISSING_ROLE) if the account can do neither, and
    Invalid(REVERTED) if the contract rejects the call.
    """
    rpc, record, account = administrator.rpc, administrator.record, administrator.sender.address
    permission = await fetch_permission(rpc, record, account, call.authority)
    if choose_route(permission, authority=call.authority, account=account) is Route.DIRECT:
        contract = SendingContract(administrator.sender, call.get_target(record))
        return (await contract.send(call.function, *call.arguments)).receipt
    return await schedule(administrator, (call.to_timelock_call(record),))


async def perform_and_wait(administrator: Administrator, calls: Sequence[AdminCall], *, poll_seconds: float) -> None:
    """Perform calls, and execute those that need the timelock after its delay, which is short on a test network."""
    results = [await perform(administrator, call) for call in calls]
    for call, result in zip(calls, results, strict=True):
        if isinstance(result, ScheduledOperation):
            while (await administrator.reader.fetch_operation(result.operation_id)).state is OperationState.WAITING:
                await asyncio.sleep(poll_seconds)
            await execute_call(administrator, call)


async def schedule(administrator: Administrator, calls: tuple[TimelockCall, ...]) -> ScheduledOperation:
    """Schedule calls with the timelock's minimum delay, unless they are already pending. Each is simulated first."""
    reader = administrator.reader
    same = [known for known in await reader.fetch_recent() if known.operation.calls == calls]  # with any salt
    same += await reader.fetch_numbered(calls)
    pending = find_first_pending(same)
    if pending is not None:
        return pending

    for call in calls:  # report a revert now, not after the timelock's delay
        await simulate_from(administrator.rpc, administrator.timelock, call)
    used = {known.operation for known in same}
    operation = next(one for number in count() if (one := build_numbered(calls, number)) not in used)
    contract = TimelockContract(administrator.sender, administrator.timelock)
    await contract.schedule(operation, await reader.fetch_min_delay())
    return await insist(lambda: reader.fetch_scheduled(operation))


async def execute_call(administrator: Administrator, call: AdminCall) -> Receipt:
    """Execute the pending timelock operation that consists of this call.

    Raises Invalid with NOT_SCHEDULED, TOO_EARLY, MISSING_ROLE or REVERTED if that is not possible.
    """
    wanted = (call.to_timelock_call(administrator.record),)
    pending = find_first_pending(await administrator.reader.fetch_numbered(wanted))
    if pending is None:  # another tool may have scheduled it, with a salt of its own
        every = await administrator.reader.fetch_operations()
        pending = find_first_pending(known for known in every if known.operation.calls == wanted)
    if pending is None:
        raise Invalid(Reason.NOT_SCHEDULED, "find a scheduled call", function=f"{call.contract}.{call.function}")
    return await _execute(administrator, pending)


async def execute_operation(administrator: Administrator, operation_id: bytes) -> Receipt:
    """Execute a scheduled timelock operation by its id.

    Raises Invalid: NOT_SCHEDULED when it is unknown, done or cancelled, TOO_EARLY, MISSING_ROLE, or REVERTED with the
    error of the call that reverts.
    """
    return await _execute(administrator, await administrator.reader.fetch_operation(operation_id))


async def cancel_operation(administrator: Administrator, operation_id: bytes) -> Receipt:
    """Cancel a timelock operation by its id. Raises Invalid if it is not pending or the account lacks the role."""
    if not await administrator.reader.fetch_is_pending(operation_id):
        _require_pending(await administrator.reader.fetch_operation(operation_id))  # only logs tell why
    await validate_holder(administrator.rpc, administrator.record, administrator.sender.address, Role.CANCELLER)
    return await TimelockContract(administrator.sender, administrator.timelock).cancel(operation_id)


def find_timelock(record: DeploymentRecord) -> Address:
    """Return the timelock's address. Raises Invalid(NOT_SCHEDULED) if the deployment has none."""
    address = record.addresses.get(abi.TIMELOCK)
    if address is None:
        raise Invalid(Reason.NOT_SCHEDULED, "this deployment has no timelock")
    return address


def build_timelock_reader(rpc: Rpc, record: DeploymentRecord) -> TimelockReader:
    """Return a reader for the deployment's timelock. Raises Invalid(NOT_SCHEDULED) if it has none."""
    return TimelockReader(rpc, find_timelock(record), record.deployed_at)


def find_first_pending(operations: Iterable[ScheduledOperation]) -> ScheduledOperation | None:
    """Return the pending operation that becomes executable first, or None if none is pending."""
    pending = [known for known in operations if known.state in PENDING]
    return min(pending, key=lambda known: known.ready_at, default=None)


def format_time(seconds: int) -> str:
    """Format a Unix time in UTC. A proposer can choose any delay, so times after the year 9999 become "never"."""
    if seconds > LAST_SHOWN_S:
        return NEVER
    return datetime.fromtimestamp(seconds, UTC).strftime("%Y-%m-%d %H:%M:%S UTC")


async def _execute(administrator: Administrator, found: ScheduledOperation) -> Receipt:
    _require_pending(found)
    if found.state is OperationState.WAITING:
        raise Invalid(
            Reason.TOO_EARLY,
            "execute operation",
            operation=format_data(found.operation_id),
            possible_from=format_time(found.ready_at),
            seconds_left=found.seconds_left,
        )
    await validate_holder(administrator.rpc, administrator.record, administrator.sender.address, Role.EXECUTOR)
    return await TimelockContract(administrator.sender, administrator.timelock).execute(found.operation)


def _require_pending(found: ScheduledOperation) -> None:
    if found.state not in PENDING:
        raise Invalid(
            Reason.NOT_SCHEDULED,
            "operation is not pending",
            operation=format_data(found.operation_id),
            state=found.state.value,
        )
