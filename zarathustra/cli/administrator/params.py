"""`zarathustra admin params`: show and change the contracts' parameters."""

from collections.abc import Mapping
from dataclasses import asdict, fields, replace
from datetime import timedelta
from typing import Any

import click

from zarathustra.chain.deposits import fetch_prize_cap
from zarathustra.chain.governing.administration import (
    Settings,
    fetch_min_fee,
    fetch_settings,
    set_center_parameters,
    set_prize_cap,
    set_token,
)
from zarathustra.chain.nodes.quantities import format_data
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.reader import CenterParameters
from zarathustra.chain.stored import MarketLimits
from zarathustra.cli.administrator.calls import call_options, make_call, read_verified
from zarathustra.cli.context import ADDRESS, StrictIntRange, echo_command_result, json_option, network_file_option
from zarathustra.cli.help_layout import SectionedGroup
from zarathustra.core.formatting.amounts import format_ether
from zarathustra.core.types import Address, Wei
from zarathustra.sdk.administration.calls import format_time
from zarathustra.sdk.network.config import NetworkFile


@click.group(cls=SectionedGroup)
def params() -> None:
    """Show and change the contracts' parameters."""


@params.command()
@click.option("--token", "tokens", type=ADDRESS, multiple=True, help="Also show this ERC-20 token's limits.")
@json_option
@network_file_option
def show(network: NetworkFile, tokens: tuple[Address, ...], as_json: bool) -> None:
    """Show the current on-chain parameters."""

    async def fetch_settings_and_fees(rpc: Rpc) -> tuple[Settings, dict[str, Wei], dict[str, Wei]]:
        fees = {format_data(token): await fetch_min_fee(rpc, network.record, token) for token in tokens}
        market = network.record.deployment.get_newest_market()
        caps = {format_data(token): await fetch_prize_cap(rpc, market, token) for token in tokens}
        return await fetch_settings(rpc, network.record), fees, caps

    settings, fees, caps = read_verified(network, fetch_settings_and_fees)
    document = {"settings": settings, "token_min_fees": fees, "token_prize_caps": caps}
    rows = describe_settings(settings, fees) | {f"prize cap of {token}": cap or "none" for token, cap in caps.items()}
    echo_command_result(document, rows, as_json=as_json)


@params.command("set")
@click.option("--min-operators", type=StrictIntRange(1, 128), help="Minimum size of the operator set for new tasks.")
@click.option(
    "--turn-blocks", type=StrictIntRange(1, 2**32 - 1), help="Length of an operator's turn to post, in blocks."
)
@click.option(
    "--guilty-slash-bps", type=StrictIntRange(0, 10_000), help="Slash for a rejected proposal, up to contracts 0.3.0."
)
@click.option(
    "--conflict-slash-bps", type=StrictIntRange(0, 10_000), help="Slash for conflicting votes, in basis points."
)
@click.option(
    "--overturned-slash-bps",
    type=StrictIntRange(0, 10_000),
    help="Slash for signing an overturned verdict, in basis points.",
)
@call_options
def set_command(network: NetworkFile, **options: Any) -> None:
    """Change AttestationCenter's parameters. Those that you omit keep their value.

    Requires the PARAMETERS role, directly or through the timelock. With `--execute`, pass the same values again. If
    another parameter has changed meanwhile, run `zarathustra admin execute` with the operation's id instead.
    """
    names = [field.name for field in fields(CenterParameters)]
    changes = {name: value for name in names if (value := options.pop(name)) is not None}
    if not changes:
        raise click.UsageError("pass at least one parameter")
    now = read_verified(network, lambda rpc: fetch_settings(rpc, network.record)).center
    make_call(set_center_parameters(replace(now, **changes)), network=network, **options)


@params.command("set-token")
@click.argument("token", type=ADDRESS)
@click.argument("min_fee", type=StrictIntRange(0, 2**96 - 1))
@call_options
def set_token_command(token: Address, min_fee: int, **options: Any) -> None:
    """Set the minimum fee of new projects that pay in TOKEN, in its smallest unit. A fee of 0 disallows the token.

    The zero address means ETH. Never allow a token that rebases, charges a fee on transfers, or can freeze the market's
    balance, because credits might then be impossible to pay. Requires the PARAMETERS role.

    Keep the minimum fees of all tokens at the same value: their ratio is the exchange rate at which fees cover gas.
    """
    make_call(set_token(token, Wei(min_fee)), **options)


@params.command("set-prize-cap")
@click.argument("token", type=ADDRESS)
@click.argument("cap", type=StrictIntRange(0, 2**96 - 1))
@call_options
def set_prize_cap_command(token: Address, cap: int, **options: Any) -> None:
    """Cap the reward pool of each project that pays in TOKEN, in its smallest unit. A CAP of 0 removes the cap.

    The zero address means ETH. Prizes that are already published are paid in full. Requires the PARAMETERS role.
    """
    make_call(set_prize_cap(token, Wei(cap)), **options)


def describe_settings(settings: Settings, token_min_fees: Mapping[str, Wei]) -> dict[str, object]:
    """Return output rows with the parameters and their units, in display order."""
    limits = settings.limits
    return {
        "paused": f"until {format_time(settings.paused_until)}" if settings.is_paused else "no",
        "deposits": f"stopped: {', '.join(settings.stopped_deposits)}" if settings.stopped_deposits else "open",
        "registration": "open to anyone" if settings.is_registration_open else "admitted accounts only",
        "admin delay": str(timedelta(seconds=settings.admin_delay_s)),
        **_describe_fields(settings.center),
        **{
            name: value
            for name, value in _describe_fields(limits).items()
            if name not in {"dispute bond", "coin min fee"}
        },
        "dispute bond": format_ether(limits.dispute_bond),
        "min fee": format_ether(settings.coin_min_fee),
        "prize cap": format_ether(settings.coin_prize_cap) if settings.coin_prize_cap else "none",
        **{f"min fee of {token}": fee or "not allowed" for token, fee in token_min_fees.items()},
    }


def _describe_fields(values: CenterParameters | MarketLimits) -> dict[str, object]:
    return {name.replace("_", " "): value for name, value in asdict(values).items()}
