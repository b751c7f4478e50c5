"""`zarathustra operator share-fees`, and the individual steps of restaking: `back`, `read-backing`, `slash-backing`."""

from typing import Any

import click

from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.port import Receipt
from zarathustra.chain.standing import fetch_standing
from zarathustra.cli.administrator.results import echo_receipt
from zarathustra.cli.context import HASH, echo_command_result, owner_options
from zarathustra.cli.operator.restaking import describe_restaking
from zarathustra.cli.operator.stake import operator_argument, read_stake_token, run_with_account, send_call
from zarathustra.core.types import Address, Bps, OperatorId, Wei
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.operators.fee_sharing import Vault, fetch_commission, share_fees
from zarathustra.sdk.operators.restaking import Restaking, fetch_restaking


@click.command("share-fees")
@operator_argument
@owner_options
def share(operator: Address, as_json: bool, **options: Any) -> None:
    """Share OPERATOR's fees with its delegators in EigenLayer, including the fees that are not claimed yet.

    From then on, `operator claim` sends the fees to EigenLayer, where you and your delegators claim your parts.
    """

    async def set_up(client: Client) -> tuple[Vault, Bps]:
        reader = client.reader
        vault = await share_fees(client, await fetch_standing(reader.rpc, reader.deployment, OperatorId(operator)))
        return vault, await fetch_commission(reader, vault)

    vault, commission = run_with_account(set_up, **options)
    rows = {
        "fees go to": f"{format_address(vault.address)}, the vault of {format_address(vault.account)}",
        "your part": f"{commission / 100:g} %; the rest is divided by delegated stake, including your own",
        "next": "run `zarathustra operator claim` at least every four weeks",
    }
    echo_command_result({"vault": vault.address, "commission_bps": commission}, rows, as_json=as_json)


@click.command()
@operator_argument
@owner_options
def back(operator: Address, **options: Any) -> None:
    """Link your stake in the network's stake source to OPERATOR, until the operator has exited.

    The stake adds to the operator's votes, and is slashed with it. The operator still needs the minimum deposit. For
    EigenLayer, `operator register --restake` does all the steps.
    """
    send_call("backed", operator, lambda client, one: client.governance.back_operator(one), **options)


@click.command("read-backing")
@operator_argument
@owner_options
def read(operator: Address, as_json: bool, **options: Any) -> None:
    """Update OPERATOR's votes from its restaked stake. Any account can do this, and keepers do it automatically.

    A decrease applies from the next sealed operator set. An increase applies only if a second reading, after the
    network's activation delay, confirms it.
    """

    async def update_restaked_stake(client: Client) -> tuple[Receipt, Wei, Restaking | None]:
        reader = client.reader
        one = (await fetch_standing(reader.rpc, reader.deployment, OperatorId(operator))).operator
        votes = await client.governance.fetch_backing(one)
        return await client.governance.read_backing(one), votes, await fetch_restaking(reader, one)

    receipt, votes, restaking = run_with_account(update_restaked_stake, **options)
    parameters, token = options["network"].record.parameters, read_stake_token(options["network"])
    rows = {"votes of this stake": str(votes)} | describe_restaking(restaking, parameters, token)
    echo_receipt(receipt, rows, as_json=as_json)


@click.command("slash-backing")
@operator_argument
@click.argument("case", type=HASH)
@owner_options
def slash(operator: Address, case: bytes, **options: Any) -> None:
    """Execute the pending slash of OPERATOR in CASE, which `operator status` shows. Keepers do this automatically."""
    send_call(
        "slashed the backing of", operator, lambda client, one: client.governance.slash_backing(one, case), **options
    )
