"""`zarathustra admin admit`, `pause`, `resolve` and the other commands that send a single privileged call."""

from collections.abc import Awaitable, Callable
from typing import Any

import click

from zarathustra.chain.governing import administration
from zarathustra.chain.governing.administration import AdminCall
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.cli.administrator.results import Result, describe, echo_result
from zarathustra.cli.context import ADDRESS, HASH, Account, F, owner_options
from zarathustra.cli.help_layout import CitingCommand
from zarathustra.cli.running import run_with
from zarathustra.core.types import Address, OperatorId, TaskId
from zarathustra.sdk.administration.calls import (
    Administrator,
    execute_call,
    open_administrator,
    open_verified_rpc,
    perform,
)
from zarathustra.sdk.network.config import NetworkFile


def call_options(command: F) -> F:
    """Add the options shared by commands that send a call: the network, the account, --execute and --json."""
    execute = click.option(
        "--execute", is_flag=True, help="Execute this previously scheduled call, instead of scheduling it."
    )
    return execute(owner_options(command))


def read_verified[T](network: NetworkFile, work: Callable[[Rpc], Awaitable[T]]) -> T:
    """Verify the contracts against the network file, then run the async callback `work` with the RPC connection."""
    return run_with(open_verified_rpc(network), work)


def administrate[T](network: NetworkFile, account: Account, work: Callable[[Administrator], Awaitable[T]]) -> T:
    """Unlock the account, and run the async callback `work` with an administrator's connection that signs with it."""
    return run_with(open_administrator(network, account.unlock()), work)


def make_call(call: AdminCall, *, network: NetworkFile, account: Account, execute: bool, as_json: bool) -> None:
    """Send a call directly or through the timelock, and print the result."""
    act: Callable[[Administrator, AdminCall], Awaitable[Result]] = execute_call if execute else perform
    result = administrate(network, account, lambda administrator: act(administrator, call))
    echo_result(result, describe(call, network.record), as_json=as_json)


@click.command()
@click.argument("owner", type=ADDRESS)
@call_options
def admit(owner: Address, **options: Any) -> None:
    """Allow the account OWNER to register one operator.

    If your account has the ADMISSION role, the call is sent at once. If the timelock has it and you are a proposer, the
    call is scheduled. After the delay, run the same command with `--execute`.
    """
    make_call(administration.admit(owner), **options)


@click.command()
@click.argument("owner", type=ADDRESS)
@call_options
def expel(owner: Address, **options: Any) -> None:
    """Revoke the admission of OWNER, if it has not been used yet."""
    make_call(administration.expel(owner), **options)


@click.command("open-registration")
@call_options
def open_registration(**options: Any) -> None:
    """Allow anyone to register an operator. For test networks only: a quorum of attackers could certify anything."""
    make_call(administration.set_registration_open(True), **options)


@click.command("close-registration")
@call_options
def close_registration(**options: Any) -> None:
    """Allow only admitted accounts to register an operator."""
    make_call(administration.set_registration_open(False), **options)


@click.command()
@click.argument("operator", type=ADDRESS)
@call_options
def eject(operator: Address, **options: Any) -> None:
    """Remove OPERATOR from future operator sets. It keeps its stake and can withdraw it."""
    make_call(administration.eject(OperatorId(operator)), **options)


@click.command("set-stake-source")
@click.argument("source", type=ADDRESS)
@call_options
def set_stake_source(source: Address, **options: Any) -> None:
    """Set the contract that reports restaked stake, such as an EigenLayer adapter.

    Pass the zero address to stop counting restaked stake. Requires the PARAMETERS role.
    """
    make_call(administration.set_stake_source(source), **options)


@click.command()
@call_options
def pause(**options: Any) -> None:
    """Pause new work for up to seven days. Withdrawals still work. Requires the GUARDIAN role."""
    make_call(administration.pause(), **options)


@click.command()
@call_options
def unpause(**options: Any) -> None:
    """End the pause now. Requires the GUARDIAN or DEFAULT_ADMIN role."""
    make_call(administration.unpause(), **options)


@click.command(cls=CitingCommand)
@click.argument("task", type=HASH)
@click.option("--overturned/--upheld", "is_overturned", default=None, help="Your ruling; required.")
@call_options
def resolve(task: bytes, is_overturned: bool | None, **options: Any) -> None:
    """Rule on the dispute about TASK. Only the resolver can do this.

    If the verdict is overturned, the reward returns to the pool, the verdict's signers are slashed, and the disputer
    gets its bond back with a fixed reward. If it is upheld, the winner gets the reward and the dispute bond.

    Follow docs/guides/disputes.md first, because an owner's Python evaluator can make an honest verdict look false.
    """
    if is_overturned is None:  # click does not enforce `required` for a boolean flag
        raise click.UsageError("pass your ruling: --overturned or --upheld")
    make_call(administration.resolve(TaskId(task), is_overturned=is_overturned), **options)
