"""`zarathustra submission refund`: takes back the bonds of a competition's claims that have ended."""

import click

from zarathustra.chain.deployments.addresses import format_address
from zarathustra.cli.context import ADDRESS, ID, Account, echo_command_result, signing_options
from zarathustra.cli.running import act
from zarathustra.core.types import Address, ProjectId
from zarathustra.sdk.competitions.entrant.refunds import refund_bonds
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.network.config import Network


@click.command()
@click.argument("project_id", type=ID)
@click.option("--to", type=ADDRESS, help="The address that receives the bonds. By default, your account's.")
@signing_options
def refund(network: Network, account: Account, project_id: int, to: Address | None, as_json: bool) -> None:
    """Take back the bonds that you paid in a competition, once your claims have ended.

    `submission resume` does this too. Use this command if the prize's token has blocked your account.
    """

    async def refund_and_print(client: Client) -> None:
        project = await client.reader.market.fetch_stored_project(ProjectId(project_id))
        token, recipient = await client.reader.tokens.fetch(project.token), to or client.address
        amount = await refund_bonds(client, ProjectId(project_id), to)
        rows = {"refunded": token.format(amount), "to": format_address(recipient)}
        echo_command_result({"refunded": amount, "token": token.address, "to": recipient}, rows, as_json=as_json)

    act(network, account.unlock(), refund_and_print)
