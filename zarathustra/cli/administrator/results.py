"""Output formatting for the admin commands: transaction receipts and timelock operations."""

from collections.abc import Mapping
from datetime import timedelta
from typing import Any

from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.deployments.deployment import DeploymentRecord
from zarathustra.chain.deployments.roles import ANYONE
from zarathustra.chain.governing.administration import AdminCall, describe_call
from zarathustra.chain.governing.timelock import OperationState, ScheduledOperation
from zarathustra.chain.nodes.quantities import format_data
from zarathustra.chain.port import Receipt
from zarathustra.cli.context import echo_command_result, echo_json, echo_rows
from zarathustra.core.types import Address
from zarathustra.sdk.administration.calls import NEVER, format_time

Result = Receipt | ScheduledOperation


def echo_result(result: Result, what: str, *, as_json: bool) -> None:
    """Print a call's receipt or, if it was scheduled, when and how to execute it."""
    if isinstance(result, Receipt):
        echo_receipt(result, {"done": what}, as_json=as_json)
    elif as_json:
        echo_json({"scheduled": what, **operation_to_document(result)})
    else:
        operation = format_data(result.operation_id)
        rows = {"scheduled": what, "operation": operation, "possible": format_ready(result)}
        echo_rows({**rows, "then run": f"zarathustra admin execute {operation}"})


def echo_receipt(receipt: Receipt, what: Mapping[str, str], *, as_json: bool) -> None:
    """Print a successful transaction's hash and block."""
    rows = {**what, "transaction": format_data(receipt.transaction_hash), "block": receipt.block_number}
    echo_command_result({**rows, "gas_used": receipt.gas_used}, rows, as_json=as_json)


def describe(call: AdminCall, record: DeploymentRecord) -> str:
    """Format an admin call as text, such as `AvsGovernance.admit(0x…)`."""
    return describe_call(record, call.to_timelock_call(record))


def operation_to_document(found: ScheduledOperation) -> dict[str, Any]:
    """Return a timelock operation's id, state and timing as JSON values."""
    return {
        "operation": format_data(found.operation_id),
        "state": found.state.value,
        "ready_at": found.ready_at,
        "seconds_left": found.seconds_left,
    }


def format_ready(found: ScheduledOperation) -> str:
    """Format when an operation becomes executable, as a date and as the time left."""
    if found.state is OperationState.READY:
        return "now"
    when = format_time(found.ready_at)
    return when if when == NEVER else f"from {when}, in {timedelta(seconds=found.seconds_left)}"


def format_holders(holders: tuple[Address, ...]) -> str:
    """Return the holders of a role as text."""
    return " ".join("anyone" if holder == ANYONE else format_address(holder) for holder in holders) or "none"
