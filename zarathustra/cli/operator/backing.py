"""`zarathustra operator back`, `read-backing` and `slash-backing`: the individual steps of restaking."""

from typing import Any

import click

from zarathustra.chain.port import Receipt
from zarathustra.chain.standing import fetch_standing
from zarathustra.cli.administrator.results import echo_receipt
from zarathustra.cli.context import HASH, owner_options
from zarathustra.cli.operator.restaking import describe_restaking
from zarathustra.cli.operator.stake import operator_argument, run_with_account, send_call
from zarathustra.core.types import Address, OperatorId, Wei
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.operators.restaking import Restaking, fetch_restaking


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
    rows = {"votes of this stake": str(votes)} | describe_restaking(restaking, options["network"].record.parameters)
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
