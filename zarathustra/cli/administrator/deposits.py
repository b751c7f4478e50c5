"""`zarathustra admin stop-deposits` and `resume-deposits`: the guardian's response to a bug in the contracts."""

from collections.abc import Mapping
from typing import Any

import click

from zarathustra.chain.abi import Contract
from zarathustra.chain.deployments.deployment import MAX_MARKET
from zarathustra.chain.deposits import fetch_is_stopped, has_deposit_limits
from zarathustra.chain.governing.administration import STAKE, list_deposit_contracts, set_deposits_stopped
from zarathustra.chain.port import Receipt
from zarathustra.cli.administrator.calls import administrate
from zarathustra.cli.context import Account, StrictIntRange, echo_command_result, owner_options
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.sdk.administration.calls import Administrator, perform
from zarathustra.sdk.network.config import NetworkFile


@click.command("stop-deposits")
@owner_options
def stop_deposits(network: NetworkFile, **options: Any) -> None:
    """Stop new projects, top-ups, submissions and stake. Running competitions finish, and withdrawals still work.

    The stop covers every market in the network file, and does not expire. If the command is interrupted, run it again.
    Requires the GUARDIAN role.
    """
    _switch(list_deposit_contracts(network.record), is_stopped=True, network=network, **options)


@click.command("resume-deposits")
@click.option(
    "--market", "markets", type=StrictIntRange(0, MAX_MARKET), multiple=True, help="A market; the first is 0."
)
@click.option("--stake", is_flag=True, help="Let operators register and add stake again.")
@owner_options
def resume_deposits(network: NetworkFile, markets: tuple[int, ...], stake: bool, **options: Any) -> None:
    """Accept deposits again, in the contracts that you name. Requires the GUARDIAN role."""
    contracts = list_deposit_contracts(network.record)
    names = [f"market {number}" for number in markets]
    if stake:
        names.append(STAKE)
    if not names:
        raise click.UsageError("pass --market NUMBER, --stake, or both")
    if unknown := [name for name in names if name not in contracts]:
        raise Invalid(Reason.BAD_SETTING, f"the network file has no {unknown[0]}")
    _switch({name: contracts[name] for name in names}, is_stopped=False, network=network, **options)


def _switch(
    contracts: Mapping[str, Contract], *, is_stopped: bool, network: NetworkFile, account: Account, as_json: bool
) -> None:
    """Stop or resume deposits where that is possible, and only then report the contracts that cannot be stopped."""
    older = [name for name, contract in contracts.items() if is_stopped and not has_deposit_limits(contract)]
    states = {name: "stopped" if is_stopped else "open" for name in contracts if name not in older}

    async def send_calls(administrator: Administrator) -> None:
        for name in states:
            if await fetch_is_stopped(administrator.rpc, contracts[name]) != is_stopped:
                result = await perform(administrator, set_deposits_stopped(contracts[name], is_stopped=is_stopped))
                if not isinstance(result, Receipt):
                    states[name] = "scheduled: see `zarathustra admin operations`"

    administrate(network, account, send_calls)
    if older:
        why = f"deposits stay open in {' and '.join(older)}: contracts before 0.5.0 have only `zarathustra admin pause`"
        raise Invalid(Reason.EARLIER_CONTRACTS, why, stopped=", ".join(states) or "nothing")
    echo_command_result({"deposits": states}, states, as_json=as_json)
