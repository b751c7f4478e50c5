"""`zarathustra admin roles` and `check`: show the role holders, and verify the contracts against the network file."""

import click

from zarathustra.chain import abi
from zarathustra.chain.calls import fetch_head
from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.deployments.deployment import DeploymentRecord
from zarathustra.chain.deployments.fitness import validate_chain
from zarathustra.chain.deployments.roles import Role, RoleHolders, fetch_role_holders
from zarathustra.chain.deployments.wiring import Change, fetch_changes, format_value, list_contracts
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.restaking.backings import fetch_backings
from zarathustra.chain.restaking.eigenlayer import Adapter, fetch_adapter
from zarathustra.cli.administrator.calls import read_verified
from zarathustra.cli.administrator.results import format_holders
from zarathustra.cli.context import echo_command_result, json_option, network_file_option
from zarathustra.cli.history_gaps import build_gap_warning
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ZERO_ADDRESS, Address
from zarathustra.sdk.network.config import NetworkFile


@click.command()
@json_option
@network_file_option
def roles(network: NetworkFile, as_json: bool) -> None:
    """Show who holds each role now, and who held it at deployment."""
    record, on_gap = network.record, build_gap_warning("roles granted", as_json=as_json)
    now = read_verified(
        network,
        lambda rpc: fetch_role_holders(rpc, record.addresses, record.deployed_at, initial=record.roles, on_gap=on_gap),
    )
    echo_command_result(roles_to_document(record, now), describe_roles(record, now), as_json=as_json)


@click.command()
@json_option
@network_file_option
def check(network: NetworkFile, as_json: bool) -> None:
    """Verify the contracts against the network file: their code, their links to each other, and their fixed values.

    Fails with `wrong_deployment` at the first difference, and with `unfit_chain` if the chain's randomness or block
    numbers do not suit the protocol. Also shows the stake source, and the parameters that changed since deployment.
    """
    record = network.record

    async def inspect_deployment(rpc: Rpc) -> tuple[list[Change], Address, Adapter | None]:
        await validate_chain(rpc)
        governance = record.get_contract(abi.GOVERNANCE)
        source, _ = await fetch_backings(rpc, governance, (await fetch_head(rpc)).block_hash)
        adapter = await fetch_adapter(rpc, source)
        if adapter is not None and adapter.governance != governance.address:
            raise Invalid(Reason.WRONG_DEPLOYMENT, "the stake source is another network's adapter, so slashes fail")
        return await fetch_changes(rpc, record), source, adapter

    changes, source, adapter = read_verified(network, inspect_deployment)
    addresses = {name: contract.address for name, contract in list_contracts(record)}
    rows = {name: f"{format_address(address)}  as in the file" for name, address in addresses.items()}
    rows |= {f"{change.contract}.{change.getter}": _describe_change(change) for change in changes}
    document: dict[str, object] = {
        "contracts": addresses,
        "changes": [_change_to_document(change) for change in changes],
    }
    document |= {"stake_source": source, "adapter": adapter}
    echo_command_result(document, rows | _describe_source(source, adapter), as_json=as_json)


def _describe_source(source: Address, adapter: Adapter | None) -> dict[str, str]:
    if adapter is None:
        return {} if source == ZERO_ADDRESS else {"stake source": f"{format_address(source)}  unknown code"}
    coordinator = adapter.rewards_coordinator
    return {
        "stake source": f"{format_address(source)}  EigenLayerAdapter of release {adapter.release}",
        "AllocationManager": format_address(adapter.allocation_manager),
        "strategy": format_address(adapter.strategy),
        "slashed tokens go to": format_address(adapter.recipient),
        "RewardsCoordinator": "none" if coordinator == ZERO_ADDRESS else format_address(coordinator),
        **({"warning": "test network: stake can leave before it is slashed"} if adapter.allows_short_delays else {}),
    }


def describe_roles(record: DeploymentRecord, now: RoleHolders) -> dict[str, object]:
    """Return output rows with each role's holders, and its holders at deployment if they differ."""
    fixed = {"resolver": record.parameters.resolver, "treasury": record.parameters.treasury}
    if Role.RESOLVER in record.roles:
        del fixed["resolver"]
    return {
        **{role.name: _describe_holders(before, now[role]) for role, before in record.roles.items()},
        **{name: f"{format_address(account)} (fixed)" for name, account in fixed.items()},
    }


def roles_to_document(record: DeploymentRecord, now: RoleHolders) -> dict[str, object]:
    """Return each role's holders, now and at deployment, as JSON values."""
    holders = {
        role.name: {
            "now": [format_address(holder) for holder in now[role]],
            "at_deployment": [format_address(holder) for holder in before],
        }
        for role, before in record.roles.items()
    }
    return {"roles": holders, "resolver": record.parameters.resolver, "treasury": record.parameters.treasury}


def _describe_holders(before: tuple[Address, ...], now: tuple[Address, ...]) -> str:
    text = format_holders(now)
    return text if set(now) == set(before) else f"{text}  (at deployment: {format_holders(before)})"


def _describe_change(change: Change) -> str:
    return f"changed from {format_value(change.at_deployment)} to {format_value(change.now)}"


def _change_to_document(change: Change) -> dict[str, str]:
    return {
        "contract": change.contract,
        "getter": change.getter,
        "at_deployment": format_value(change.at_deployment),
        "now": format_value(change.now),
    }
