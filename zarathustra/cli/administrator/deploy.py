"""`zarathustra admin deploy`: deploy all contracts, and write the deployment and network files."""

import asyncio
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any

import click

from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.deployments.deploy_parameters import load_parameters
from zarathustra.chain.deployments.deployment import DeploymentRecord, dump_record, to_document
from zarathustra.chain.deployments.factory import Step
from zarathustra.chain.port import Receipt
from zarathustra.chain.restaking.deploy import AdapterParameters, load_adapter_parameters
from zarathustra.cli.administrator.adapter import install_adapter
from zarathustra.cli.administrator.results import format_holders
from zarathustra.cli.context import (
    FILE,
    NEW_FILE,
    Account,
    StrictIntRange,
    account_options,
    echo_command_result,
    json_option,
)
from zarathustra.cli.help_layout import SectionedCommand
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.files.user_files import WriteFile, reserve_file
from zarathustra.formats.architecture import ENGINES
from zarathustra.formats.opt_in import add_standard_formats
from zarathustra.formats.versions import KNOWN_FORMATS
from zarathustra.runtime.network_file import may_hold_secret
from zarathustra.sdk.administration.deployer import deploy_contracts
from zarathustra.sdk.network.config import PROCESSOR_ENGINES, NetworkFile, dump_network
from zarathustra.signing.keys import EcdsaSecretKey

Write = Callable[[DeploymentRecord], None]


@dataclass(frozen=True)
class Outputs:
    """The files that `admin deploy` writes: a deployment file and, optionally, a network file.

    The deployment file has the contract addresses. The network file also has the node URLs, for use with --network.
    """

    deployment: Path
    network: Path | None
    rpc_urls: tuple[str, ...]
    ipfs_api_url: str | None
    formats: tuple[str, ...] = ()
    upload_url: str = ""
    engines: tuple[str, ...] = ()

    def __post_init__(self) -> None:
        if self.network is None and self.ipfs_api_url is not None:
            raise click.UsageError("--ipfs-api-url goes into the network file: add --network-out")
        if self.network is None and (self.formats or self.upload_url or self.engines):
            raise click.UsageError("--engine, --format and --upload-url go into the network file: add --network-out")
        if self.network == self.deployment:
            raise click.UsageError("--out and --network-out must be different files")

    def reserve(self, stack: ExitStack, *, is_overwriting: bool) -> Write:
        """Check that all files are writable before any gas is spent, and return a function that writes them."""
        write_deployment = stack.enter_context(reserve_file(self.deployment, is_overwriting=is_overwriting))
        write_network: WriteFile | None = None
        if self.network is not None:
            write_network = stack.enter_context(reserve_file(self.network, is_overwriting=is_overwriting))

        def write(record: DeploymentRecord) -> None:
            write_deployment(dump_record(record))
            if write_network is not None:
                engines = self.engines or PROCESSOR_ENGINES
                file = NetworkFile(self.rpc_urls, self.ipfs_api_url or "", record, engines=engines)
                formats = add_standard_formats(self.formats or KNOWN_FORMATS)
                write_network(dump_network(replace(file, formats=formats, upload_url=self.upload_url)))
                if any(map(may_hold_secret, self.rpc_urls)):
                    click.echo(f"Do not publish {self.network}: its RPC URL seems to hold an API key.", err=True)

        return write


@click.command(cls=SectionedCommand)
@click.argument("parameters", type=FILE)
@click.option("--rpc-url", "rpc_urls", multiple=True, required=True, help="An RPC node's URL. Can be repeated.")
@click.option(
    "--chain-id",
    type=StrictIntRange(1),
    required=True,
    help="The expected chain id. A node on another chain is rejected.",
)
@click.option("--out", type=NEW_FILE, required=True, help="The deployment file to write.")
@click.option("--network-out", type=NEW_FILE, help="Also write a network file, for --network.")
@click.option("--ipfs-api-url", help="An IPFS API URL, for the network file. Not needed with gateways.")
@click.option(
    "--format",
    "formats",
    type=click.Choice(KNOWN_FORMATS),
    metavar="FORMAT",
    multiple=True,
    help="A new format that all operators enable in FORMATS, for the network file. Can be repeated. Default: all.",
)
@click.option(
    "--engine",
    "engines",
    type=click.Choice(ENGINES),
    multiple=True,
    help="An engine that all operators run, for the network file. Can be repeated. "
    f"Default: {', '.join(PROCESSOR_ENGINES)}. Only cpu and cuda need torch.",
)
@click.option("--upload-url", default="", help="A shared upload service, for the network file.")
@click.option("--force", is_flag=True, help="Overwrite existing files.")
@json_option
@account_options
def deploy(parameters: Path, account: Account, chain_id: int, force: bool, as_json: bool, **options: Any) -> None:
    """Deploy all contracts with PARAMETERS (TOML), and write the deployment file.

    `contracts/deployments/example.toml` lists all parameters. The command first checks that the chain's randomness and
    block numbers suit the protocol. Your account pays for ten or eleven transactions and gets no role. If the
    command stops early, run it again with the same key: it pays only for the missing contracts.

    If PARAMETERS has an [eigenlayer] table, the command continues like `zarathustra admin deploy-adapter`. To open a
    public network with a website, use `zarathustra network create` instead.
    """
    outputs = Outputs(
        deployment=options["out"],
        network=options["network_out"],
        rpc_urls=options["rpc_urls"],
        ipfs_api_url=options["ipfs_api_url"],
        formats=options["formats"],
        upload_url=options["upload_url"],
        engines=options["engines"],
    )
    chosen, eigenlayer = load_parameters(parameters), load_adapter_parameters(parameters)
    key = account.unlock()

    with ExitStack() as stack:
        write = outputs.reserve(stack, is_overwriting=force)
        work = deploy_contracts(
            outputs.rpc_urls,
            key,
            chosen,
            chain_id=chain_id,
            on_step=partial(echo_step, as_json=as_json),
            eigenlayer=eigenlayer,
        )
        record = asyncio.run(work)
        network = NetworkFile(outputs.rpc_urls, "", record)
        installed, adapter_rows = finish_deployment(network, key, eigenlayer, write, outputs.deployment)

    document = to_document(record) | ({"eigenlayer": installed} if installed else {})
    rows = describe_deployment(record) | {"written to": outputs.deployment} | adapter_rows
    echo_command_result(document, rows, as_json=as_json)


def echo_step(step: Step, receipt: Receipt, *, as_json: bool) -> None:
    """Print a contract that has been deployed."""
    line = f"{step.contract:<22}{format_address(step.address)}  block {receipt.block_number}  {receipt.gas_used} gas"
    click.echo(line, err=as_json)


def finish_deployment(
    network: NetworkFile, key: EcdsaSecretKey, adapter: AdapterParameters | None, write: Write, written: Path
) -> tuple[dict[str, object], dict[str, object]]:
    """Install the adapter, if any, and write a new deployment's files. Return the result of `install_adapter`.

    The files come last, because the command refuses to run again once they exist.
    """
    try:
        result = install_adapter(network, key, adapter) if adapter else ({}, {})
    except Invalid:  # running it again would not help, and the network works without an adapter
        save_or_print_record(network.record, write)
        click.echo(f"{written} is written. Continue with `zarathustra admin deploy-adapter`.", err=True)
        raise
    save_or_print_record(network.record, write)
    return result


def describe_deployment(record: DeploymentRecord) -> dict[str, object]:
    """Return output rows with a new deployment's block and role holders."""
    return {
        "deployed at": f"block {record.deployed_at} of chain {record.chain_id}",
        **{role.name: format_holders(holders) for role, holders in record.roles.items()},
        "resolver": format_address(record.parameters.resolver),
        "treasury": format_address(record.parameters.treasury),
    }


def save_or_print_record(record: DeploymentRecord, write: Write) -> None:
    """Write the deployment file. If that fails, print it instead, because the contracts are already paid for."""
    try:
        write(record)
    except OSError as error:
        click.echo(dump_record(record))
        raise Invalid(Reason.BAD_SETTING, "write deployment file: keep what is printed above", cause=error) from error
