"""`zarathustra admin deploy-adapter` and `set-avs-metadata`: let a network use stake restaked in EigenLayer."""

from pathlib import Path
from typing import Any

import click

from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.governing.administration import set_avs_metadata, set_stake_source
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.port import Receipt
from zarathustra.chain.restaking.backings import BackingTracker
from zarathustra.chain.restaking.deploy import AdapterParameters, load_adapter_parameters
from zarathustra.chain.restaking.eigenlayer import Adapter, fetch_adapter
from zarathustra.cli.administrator.calls import call_options, make_call, read_verified
from zarathustra.cli.administrator.results import Result, format_ready, operation_to_document
from zarathustra.cli.context import FILE, Account, echo_command_result, owner_options
from zarathustra.cli.running import run_with
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ZERO_ADDRESS, Address
from zarathustra.sdk.administration.calls import Administrator, open_administrator, perform
from zarathustra.sdk.administration.deployer import find_or_deploy_adapter
from zarathustra.sdk.network.config import NetworkFile
from zarathustra.signing.keys import EcdsaSecretKey


@click.command("deploy-adapter")
@click.argument("parameters", type=FILE)
@owner_options
def deploy_adapter(parameters: Path, network: NetworkFile, account: Account, as_json: bool) -> None:
    """Deploy an EigenLayer adapter from the table [eigenlayer] in PARAMETERS (TOML), and make it the stake source.

    If your account may only propose to the timelock, that call is scheduled. If it has no role, the command prints
    what an administrator must run. It is safe to run again: it does not pay for the same adapter twice.
    """
    chosen = load_adapter_parameters(parameters)
    if chosen is None:
        raise Invalid(Reason.BAD_SETTING, "the file has no table [eigenlayer]", path=parameters)
    document, rows = install_adapter(network, account.unlock(), chosen)
    echo_command_result(document, rows, as_json=as_json)


@click.command("set-avs-metadata")
@click.argument("uri")
@call_options
def set_metadata(uri: str, **options: Any) -> None:
    """Change the URI of the AVS metadata that EigenLayer's apps show. Requires the PARAMETERS role."""
    network: NetworkFile = options["network"]

    async def fetch_stake_source(rpc: Rpc) -> Adapter | None:
        return await fetch_adapter(rpc, (await BackingTracker(rpc, network.record.deployment).fetch()).source)

    adapter = read_verified(network, fetch_stake_source)
    if adapter is None or not adapter.is_current:
        raise Invalid(Reason.BAD_SETTING, "this network has no EigenLayer adapter of release 0.4.0 or later")
    make_call(set_avs_metadata(adapter.address, uri), **options)


def install_adapter(
    network: NetworkFile, key: EcdsaSecretKey, chosen: AdapterParameters
) -> tuple[dict[str, object], dict[str, object]]:
    """Deploy the contract that lets operators use EigenLayer stake (the adapter), and activate it if permitted.

    Depending on the role of `key`, the adapter becomes the network's stake source at once, is scheduled in the
    timelock, or is only deployed. Returns the result twice: as a JSON document, and as rows for the terminal.
    """

    async def install(administrator: Administrator) -> tuple[Address, bool, Result | None]:
        adapter, is_active = await find_or_deploy_adapter(administrator, chosen)
        if is_active:
            return adapter, True, None
        try:
            result = await perform(administrator, set_stake_source(adapter))
        except Invalid as error:
            if error.reason is not Reason.MISSING_ROLE:
                raise
            return adapter, False, None
        return adapter, isinstance(result, Receipt), result

    adapter, is_active, result = run_with(open_administrator(network, key), install)
    document: dict[str, object] = {"adapter": adapter, "is_stake_source": is_active}
    rows: dict[str, object] = {"adapter": format_address(adapter)}
    if ZERO_ADDRESS in (chosen.rewards_coordinator, chosen.weth):
        rows["warning"] = "without rewards_coordinator and weth, operators cannot share all fees with delegators"
    if result is not None and not isinstance(result, Receipt):
        command = f"zarathustra admin execute 0x{result.operation_id.hex()}"
        rows |= {"stake source": f"scheduled, possible {format_ready(result)}", "then run": command}
        return document | operation_to_document(result), rows
    if is_active:
        return document, rows | {"stake source": "the adapter"}
    command = f"zarathustra admin set-stake-source {format_address(adapter)}"
    return document, rows | {"stake source": "not set: your account has no role", "as admin, run": command}
