"""`zarathustra operator register`, `status`, `top-up`, `claim` and the other commands that manage stake."""

from collections.abc import Awaitable, Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

import click

from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.deployments.deployment import DeploymentRecord
from zarathustra.chain.deployments.wiring import validate_deployment
from zarathustra.chain.events.search import EventSearch
from zarathustra.chain.port import Receipt
from zarathustra.chain.standing import Standing, fetch_standing
from zarathustra.chain.stored import OperatorStatus
from zarathustra.cli.administrator.results import echo_receipt
from zarathustra.cli.context import (
    ADDRESS,
    FOLDER,
    OPERATOR,
    Account,
    echo_command_result,
    json_option,
    network_file_option,
    owner_options,
)
from zarathustra.cli.operator.restaking import build_document, describe_restaking, restake_option
from zarathustra.cli.paying import open_payment, paying_once
from zarathustra.cli.running import act, read, read_token
from zarathustra.cli.server_check import other_server_option, validate_server
from zarathustra.core.errors import Invalid
from zarathustra.core.events import Credited
from zarathustra.core.formatting.amounts import Token
from zarathustra.core.reasons import Reason
from zarathustra.core.task import Operator
from zarathustra.core.types import Address, BlockNumber, OperatorId, SetVersion, Wei
from zarathustra.sdk.network.client import Client, Reader
from zarathustra.sdk.network.config import NetworkFile
from zarathustra.sdk.operators import transactions as operators
from zarathustra.sdk.operators.fee_sharing import Forwarding, find_vault, forward_fees
from zarathustra.sdk.operators.joining import Costs, add_restaking, fetch_costs, fetch_obstacles, register_keys
from zarathustra.sdk.operators.key_folder import KeyFolder
from zarathustra.sdk.operators.restaking import Restaking, fetch_restaking, refresh_stale_backings, restake

operator_argument = click.argument("operator", type=OPERATOR)


def run_with_account[T](work: Callable[[Client], Awaitable[T]], *, network: NetworkFile, account: Account) -> T:
    """Verify the contracts, so that stake cannot go to a wrong address, then run the async callback `work`."""

    async def verify_and_run(client: Client) -> T:
        await validate_deployment(client.reader.rpc, network.record)
        return await work(client)

    return act(network.network, account.unlock(), verify_and_run)


def read_stake_token(network: NetworkFile) -> Token:
    """Return the token that the network's operators stake."""
    return read_token(network.network, network.record.parameters.stake_token)


def parse_stake(text: str, token: Token) -> Wei:
    """Parse an amount of stake. Raises a usage error if it is malformed, or in another token."""
    try:
        return token.parse(text)
    except Invalid as error:
        raise click.BadParameter(error.message) from error


@click.command()
@click.argument("folder", type=FOLDER)
@click.option(
    "--stake", metavar="AMOUNT", help="Your deposit, such as '32 ETH'. With --restake, the minimum by default."
)
@restake_option
@click.option("--rewards-receiver", type=ADDRESS, help="The account that fees are credited to. Default: yours.")
@other_server_option
@owner_options
def register(
    folder: Path, stake: str | None, percent: int | None, rewards_receiver: Address | None, **options: Any
) -> None:
    """Register the operator whose keys are in FOLDER. Your account pays the stake, and only it can withdraw it.

    The operator starts voting with the first operator set that is sealed after the network's activation delay. With
    --restake, your account must be an operator in EigenLayer. Finished steps are then skipped, so you can also add
    restaked stake to a registered operator.
    """
    if stake is None and percent is None:
        raise click.UsageError("Missing option '--stake'.")
    validate_server(is_elsewhere=options.pop("other_server"))
    keys, record, as_json = KeyFolder(folder), options["network"].record, options.pop("as_json")
    token = read_stake_token(options["network"])
    deposit = record.parameters.min_stake if stake is None else parse_stake(stake, token)

    async def register_and_restake(client: Client) -> tuple[Standing, Restaking | None]:
        reader = client.reader
        costs = (
            None if percent is None else await _plan_registration(client, record, keys, stake=deposit, percent=percent)
        )
        if costs is None or costs.stake:
            await register_keys(
                client, keys, stake=deposit, stake_token=token.address, rewards_receiver=rewards_receiver
            )
        if costs and costs.restaking:
            await restake(client, keys.operator_id, costs.restaking)
        standing = await fetch_standing(reader.rpc, reader.deployment, keys.operator_id)
        return standing, await fetch_restaking(reader, standing.operator) if costs else None

    standing, restaking = run_with_account(register_and_restake, **options)
    slot = standing.record.slot
    rows = {"registered": format_address(Address(keys.operator_id)), "slot": slot}
    document = {"registered": keys.operator_id, "slot": slot, "stake": standing.record.stake}
    if restaking is not None:
        rows |= {"stake": token.format(standing.record.stake)} | describe_restaking(restaking, record.parameters, token)
        document |= {"restaking": build_document(restaking, record.parameters)}
    echo_command_result(document, rows, as_json=as_json)


async def _plan_registration(
    client: Client, record: DeploymentRecord, keys: KeyFolder, *, stake: Wei, percent: int
) -> Costs:
    """Return the remaining costs of registering and restaking. Raises Invalid listing every obstacle."""
    costs = await fetch_costs(client.reader, record, keys, stake=stake, gas=Wei(0))
    costs = await add_restaking(client.reader, costs, keys, owner=client.address, percent=percent)
    if obstacles := await fetch_obstacles(client.reader, record, client.address, costs):
        advice = ". ".join(f"{name}: {text}" for name, text in obstacles.items())
        raise Invalid(Reason.BAD_SETTING, f"nothing was sent. {advice}")
    return costs


@click.command()
@operator_argument
@json_option
@network_file_option
def status(network: NetworkFile, operator: Address, as_json: bool) -> None:
    """Show an operator: its state, its own and restaked stake, and whether it is in the newest sealed set.

    OPERATOR is its signing address, or the folder of its keys.
    """

    async def fetch_operator_status(reader: Reader) -> tuple[Standing, Operator | None, Restaking | None]:
        standing = await fetch_standing(reader.rpc, reader.deployment, OperatorId(operator))
        return (
            standing,
            await operators.fetch_operator_set_entry(reader, standing),
            await fetch_restaking(reader, standing.operator),
        )

    (standing, seat, restaking), parameters = read(network.network, fetch_operator_status), network.record.parameters
    document = {**vars(standing), "unclaimed": standing.unclaimed, "sealed_stake": seat and seat.stake}
    token = read_stake_token(network)
    rows = {**_describe(standing, seat, token), **describe_restaking(restaking, parameters, token)}
    if restaking and (problems := restaking.list_problems()):
        rows["warning"] = ". ".join(problems)
    echo_command_result(document | {"restaking": build_document(restaking, parameters)}, rows, as_json=as_json)


def _describe(standing: Standing, seat: Operator | None, stake_token: Token) -> Mapping[str, object]:
    record = standing.record
    rows = {"operator": format_address(Address(standing.operator)), "status": record.status.name}
    if record.status is OperatorStatus.NONE:
        return rows
    return {
        **rows,
        "signing key": format_address(Address(record.signing_key)),
        "owner": format_address(record.owner),
        "fees go to": format_address(record.rewards_receiver),
        "stake": stake_token.format(record.stake),
        "in sealed set": f"{standing.set_version}, with {stake_token.format(seat.stake)}" if seat else "no",
        "unclaimed": f"{standing.unclaimed} settlements",
    }


@click.command("top-up")
@operator_argument
@click.argument("amount")
@owner_options
def top_up(operator: Address, amount: str, **options: Any) -> None:
    """Add AMOUNT to an operator's stake.

    If the command is interrupted, run it again: it never pays twice.
    """
    record, account = options["network"].record, options["account"]
    token, added = record.parameters.stake_token, parse_stake(amount, read_stake_token(options["network"]))
    payment = open_payment(record.deployment, account.address, f"top up operator {format_address(operator)}", added)
    with paying_once(payment, as_json=options["as_json"]):
        send_call(
            "topped up",
            operator,
            lambda client, one: operators.top_up_stake(client, one, added, stake_token=token, payment=payment),
            **options,
        )


@click.command()
@operator_argument
@owner_options
def claim(operator: Address, as_json: bool, **options: Any) -> None:
    """Credit an operator's fees to its rewards receiver, which can then run `zarathustra account withdraw`.

    After `operator share-fees`, the fees go to EigenLayer instead. Any account can run this command.
    """

    async def claim_and_forward(client: Client) -> tuple[Receipt | None, Sequence[Credited], list[Forwarding]]:
        reader = client.reader
        standing = await fetch_standing(reader.rpc, reader.deployment, OperatorId(operator))
        receiver = standing.record.rewards_receiver
        vault = None if receiver == standing.record.owner else await find_vault(reader, standing)
        if vault is None or vault.address != receiver:
            return *await _claim_fees(client, standing.operator), []
        receipt, fees = await _claim_fees(client, standing.operator) if standing.unclaimed else (None, ())
        return receipt, fees, await forward_fees(client, vault)

    receipt, fees, forwarded = run_with_account(claim_and_forward, **options)
    network, addresses = options["network"].network, {*(fee.token for fee in fees), *(one.token for one in forwarded)}
    tokens = {address: read_token(network, address) for address in addresses}
    credited = ", ".join(tokens[fee.token].format(fee.amount) for fee in fees)
    rows = {"claimed for": format_address(operator), "credited": credited or "nothing: no certificate has its vote"}
    rows |= _describe_forwarding(forwarded, tokens)
    if receipt is None:
        rows["credited"] = "nothing new"
        echo_command_result(rows, rows, as_json=as_json)
    else:
        echo_receipt(receipt, rows, as_json=as_json)


async def _claim_fees(client: Client, operator: OperatorId) -> tuple[Receipt, Sequence[Credited]]:
    reader = client.reader
    before = await reader.tasks.fetch_block_number()
    receipt = await operators.claim_fees(client, operator)
    search = EventSearch(reader.rpc, reader.deployment)
    return receipt, await search.find_fees(operator, BlockNumber(before + 1), receipt.block_number)


def _describe_forwarding(results: Sequence[Forwarding], tokens: Mapping[Address, Token]) -> dict[str, str]:
    amounts = [(tokens[one.token].format(one.amount), one.obstacle) for one in results]
    rows = {
        "sent to EigenLayer": ", ".join(amount for amount, obstacle in amounts if not obstacle),
        "still in the vault": "; ".join(f"{amount}: {obstacle}" for amount, obstacle in amounts if obstacle),
    }
    return {label: text for label, text in rows.items() if text}


@click.command()
@operator_argument
@owner_options
def unjail(operator: Address, **options: Any) -> None:
    """Reactivate a jailed operator. Its stake must be at least the network's minimum."""
    send_call("unjailed", operator, lambda client, one: client.governance.unjail(one), **options)


@click.command()
@operator_argument
@owner_options
def deregister(operator: Address, **options: Any) -> None:
    """Remove an operator from all future operator sets.

    Keep its services running until the tasks of earlier sets have settled. Unbonding starts when the next set is
    sealed. After that period, `zarathustra operator withdraw-stake` pays out the stake.
    """
    send_call("deregistered", operator, lambda client, one: client.governance.deregister_operator(one), **options)


@click.command("withdraw-stake")
@operator_argument
@click.option("--to", type=ADDRESS, help="The account that receives the stake. Default: yours.")
@owner_options
def withdraw_stake(operator: Address, to: Address | None, **options: Any) -> None:
    """Withdraw the whole stake of a deregistered operator, after its unbonding period."""
    send_call(
        "paid the stake of",
        operator,
        lambda client, one: client.governance.complete_deregistration(one, to or client.address),
        **options,
    )


@click.command("release-slot")
@operator_argument
@owner_options
def release_slot(operator: Address, **options: Any) -> None:
    """Free the slot of an operator that has left without withdrawing its stake.

    Any account can do this after the unbonding period. The stake is credited to its owner, who can collect it with
    `zarathustra account withdraw`.
    """
    send_call("freed the slot of", operator, lambda client, one: client.governance.release_slot(one), **options)


@click.command()
@owner_options
def seal(as_json: bool, **options: Any) -> None:
    """Seal the next operator set: a snapshot of the active operators and their votes, used by new tasks.

    Any account can do this once per epoch, or right after an operator has left. Changes in restaked stake are read
    first.
    """

    async def update_stakes_and_seal(client: Client) -> SetVersion:
        await refresh_stale_backings(client)
        return await operators.seal_operator_set(client)

    version = run_with_account(update_stakes_and_seal, **options)
    echo_command_result({"set_version": version}, {"sealed set": version}, as_json=as_json)


def send_call(
    done: str,
    operator: Address,
    act: Callable[[Client, OperatorId], Awaitable[Receipt]],
    *,
    as_json: bool,
    **options: Any,
) -> None:
    """Send one transaction for an operator, and print its receipt."""

    async def send_for_operator(client: Client) -> Receipt:
        reader = client.reader
        return await act(client, (await fetch_standing(reader.rpc, reader.deployment, OperatorId(operator))).operator)

    echo_receipt(run_with_account(send_for_operator, **options), {done: format_address(operator)}, as_json=as_json)
