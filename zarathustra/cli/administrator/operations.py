"""`zarathustra admin operations`, `execute` and `cancel`: manage the timelock's scheduled operations."""

import click

from zarathustra.chain.governing.administration import describe_call
from zarathustra.chain.governing.timelock import ScheduledOperation
from zarathustra.chain.nodes.quantities import format_data
from zarathustra.cli.administrator.calls import administrate, read_verified
from zarathustra.cli.administrator.results import echo_receipt, format_ready, operation_to_document
from zarathustra.cli.context import HASH, Account, echo_json, echo_rows, json_option, network_file_option, owner_options
from zarathustra.cli.history_gaps import build_gap_warning
from zarathustra.sdk.administration.calls import PENDING, build_timelock_reader, cancel_operation, execute_operation
from zarathustra.sdk.network.config import NetworkFile


@click.command()
@click.option("--all", "is_all", is_flag=True, help="Also show executed and cancelled operations.")
@json_option
@network_file_option
def operations(network: NetworkFile, is_all: bool, as_json: bool) -> None:
    """List the timelock's pending operations, with their calls and the time from which they can be executed."""
    on_gap = build_gap_warning("operations scheduled", as_json=as_json)
    every = read_verified(
        network, lambda rpc: build_timelock_reader(rpc, network.record).fetch_operations(on_gap=on_gap)
    )
    shown = [found for found in every if is_all or found.state in PENDING]
    calls = [[describe_call(network.record, call) for call in found.operation.calls] for found in shown]
    if as_json:
        documents = [operation_to_document(found) | {"calls": texts} for found, texts in zip(shown, calls, strict=True)]
        echo_json({"operations": documents})
        return
    for found, texts in zip(shown, calls, strict=True):
        _echo_operation(found, texts)
    if not shown:
        click.echo("no operations")


@click.command()
@click.argument("operation", type=HASH)
@owner_options
def execute(network: NetworkFile, operation: bytes, account: Account, as_json: bool) -> None:
    """Execute the scheduled OPERATION after its delay. Requires the EXECUTOR role."""
    receipt = administrate(network, account, lambda administrator: execute_operation(administrator, operation))
    echo_receipt(receipt, {"executed": format_data(operation)}, as_json=as_json)


@click.command()
@click.argument("operation", type=HASH)
@owner_options
def cancel(network: NetworkFile, operation: bytes, account: Account, as_json: bool) -> None:
    """Cancel the pending timelock OPERATION. Requires the CANCELLER role."""
    receipt = administrate(network, account, lambda administrator: cancel_operation(administrator, operation))
    echo_receipt(receipt, {"cancelled": format_data(operation)}, as_json=as_json)


def _echo_operation(found: ScheduledOperation, calls: list[str]) -> None:
    rows: dict[str, object] = {"operation": format_data(found.operation_id), "state": found.state.value}
    if found.state in PENDING:
        rows["possible"] = format_ready(found)
    if any(found.operation.predecessor):
        rows["only after"] = format_data(found.operation.predecessor)
    echo_rows(rows | {f"call {number}": text for number, text in enumerate(calls, start=1)})
