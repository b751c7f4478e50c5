"""`zarathustra admin deploy-gateways`: add the Gateways contract to an existing deployment."""

from dataclasses import replace
from pathlib import Path

import click

from zarathustra.chain import abi
from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.deployments.deploy import add_gateways
from zarathustra.chain.deployments.deployment import to_document
from zarathustra.cli.administrator.calls import administrate
from zarathustra.cli.context import NEW_FILE, Account, echo_command_result, owner_options
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.files.user_files import reserve_file
from zarathustra.sdk.network.config import NetworkFile, dump_network


@click.command("deploy-gateways")
@click.option("--out", type=NEW_FILE, required=True, help="Where to write the network file with the new contract.")
@owner_options
def deploy_gateways(network: NetworkFile, account: Account, out: Path, as_json: bool) -> None:
    """Add the Gateways contract, in which operators publish their gateways' URLs, to an older deployment.

    The contract has no administrator, so any account may run this. It pays for two transactions. Give the new file to
    all operators and users. Each operator then runs `zarathustra operator set-gateway`.
    """
    if network.record.gateways is not None:
        raise Invalid(Reason.BAD_SETTING, "the network file already has a Gateways contract")
    with reserve_file(out) as write:
        record = administrate(network, account, lambda one: add_gateways(one.sender, one.rpc, network.record))
        write(dump_network(replace(network, record=record)))
    rows = {abi.GATEWAYS: format_address(record.gateways.address)} if record.gateways else {}
    echo_command_result(to_document(record), {**rows, "written to": out}, as_json=as_json)
