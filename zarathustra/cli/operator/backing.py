"""`zarathustra operator back`, `read-backing` and `slash-backing`: the single steps of restaking."""

from typing import Any

import click

from zarathustra.chain.port import Receipt
from zarathustra.chain.standing import fetch_standing
from zarathustra.cli.administrator.results import echo_receipt
from zarathustra.cli.context import HASH, owner_options
from zarathustra.cli.operator.stake import operator_argument, run_with_account, send_call
from zarathustra.core.types import Address, OperatorId, Wei
from zarathustra.sdk.client import Client


@click.command()
@operator_argument
@owner_options
def back(operator: Address, **options: Any) -> None:
    """Let your stake at the network's stake source vote for OPERATOR, and be slashed for it, until it has exited.

    The operator still needs the minimum stake here. For EigenLayer, `operator register --restake` does all the steps.
    """
    send_call("backed", operator, lambda client, one: client.governance.back_operator(one), **options)


@click.command("read-backing")
@operator_argument
@owner_options
def read(operator: Address, as_json: bool, **options: Any) -> None:
    """Read the stake that backs OPERATOR. Any account may.

    Less stake counts from the next sealed set on. More counts if it is still there when you read again, after the
    network's activation delay.
    """

    async def work(client: Client) -> tuple[Receipt, Wei]:
        reader = client.reader
        one = (await fetch_standing(reader.rpc, reader.deployment, OperatorId(operator))).operator
        votes = await client.governance.fetch_backing(one)
        return await client.governance.read_backing(one), votes

    receipt, votes = run_with_account(work, **options)
    echo_receipt(receipt, {"votes of this stake": str(votes)}, as_json=as_json)


@click.command("slash-backing")
@operator_argument
@click.argument("case", type=HASH)
@owner_options
def slash(operator: Address, case: bytes, **options: Any) -> None:
    """Execute the pending slash of OPERATOR in CASE, which `operator status` shows. Keepers do this by themselves."""
    send_call(
        "slashed the backing of", operator, lambda client, one: client.governance.slash_backing(one, case), **options
    )
