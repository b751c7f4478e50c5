"""`zarathustra operator set-gateway`: publish the URL of an operator's gateway on chain."""

from typing import Any

import click

from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.nodes.quantities import format_data
from zarathustra.cli.context import echo_command_result, owner_options
from zarathustra.cli.operator.stake import operator_argument, run_with_account
from zarathustra.core.types import Address, OperatorId
from zarathustra.gateways.directory import normalize_url
from zarathustra.sdk.operators.gateway import publish_gateway


@click.command("set-gateway")
@operator_argument
@click.argument("url", required=False)
@click.option("--remove", is_flag=True, help="Remove the published URL instead.")
@click.option("--no-check", is_flag=True, help="Publish the URL even if this machine cannot reach it.")
@owner_options
def set_gateway(operator: Address, url: str | None, remove: bool, no_check: bool, **options: Any) -> None:
    """Publish the URL at which other operators and users reach an operator's gateway.

    OPERATOR is its signing address, or the folder of its keys. Start the gateway first: the command checks that URL
    is public HTTPS, and that the gateway there names this network and this operator. Use the account that registered
    the operator.
    """
    if remove == (url is not None):
        raise click.UsageError("pass either URL or --remove")
    chosen, as_json = "" if url is None else normalize_url(url), options.pop("as_json")
    receipt = run_with_account(
        lambda client: publish_gateway(client, OperatorId(operator), chosen, is_checked=not no_check), **options
    )
    sent = format_data(receipt.transaction_hash) if receipt else None
    rows = {"operator": format_address(operator), "gateway": chosen or "none", "transaction": sent or "none needed"}
    echo_command_result({"operator": operator, "gateway": chosen, "transaction": sent}, rows, as_json=as_json)
