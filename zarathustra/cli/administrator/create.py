"""`zarathustra network create`: write the folder that runs a network's website, and deploy on a public chain."""

import asyncio
import shlex
import sys
from collections.abc import Mapping
from functools import partial
from pathlib import Path
from typing import Any, Final

import click
from click.core import ParameterSource

from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.deployments.deploy_parameters import (
    ACCOUNTS,
    DeploymentParameters,
    TimelockParameters,
    load_toml,
)
from zarathustra.chain.public_chains import PUBLIC_CHAINS
from zarathustra.chain.restaking.deploy import load_adapter_parameters
from zarathustra.cli import start
from zarathustra.cli.administrator.address import ADDRESS_OPTIONS, address_options, build_address
from zarathustra.cli.administrator.deploy import echo_step, finish_deployment
from zarathustra.cli.administrator.private import create_private
from zarathustra.cli.context import ADDRESS, FILE, Account, Steps, json_option, optional_account_options
from zarathustra.cli.help_layout import SectionedCommand
from zarathustra.cli.hosting import image_option, normalize_domain
from zarathustra.cli.reader.config import adopt_network
from zarathustra.cli.server_check import other_server_option, warn_about_server
from zarathustra.core.errors import Invalid
from zarathustra.core.formatting.amounts import format_ether
from zarathustra.core.reasons import Reason
from zarathustra.files.user_files import read_text
from zarathustra.sdk.administration.deployer import deploy_contracts
from zarathustra.sdk.administration.founding import Founding, check_founding
from zarathustra.sdk.administration.website import WebsiteFolder
from zarathustra.sdk.network.config import NetworkFile

MAX_URLS_BYTES: Final = 16_384
PRIVATE: Final = "private"
PUBLIC_OPTIONS: Final = ("operators", "public_rpc_urls", "rpc_url_file", "preset", "usdc", "key_file")


@click.command(cls=SectionedCommand)
@click.argument("domain")
@click.option(
    "--chain",
    type=click.Choice([PRIVATE, *PUBLIC_CHAINS]),
    required=True,
    help="The chain to deploy on. `private` runs one on your server, with play money.",
)
@click.option(
    "--operator",
    "operators",
    type=ADDRESS,
    multiple=True,
    help="The account of a founding operator, which can register and vote without a delay. Repeat it for each.",
)
@click.option(
    "--public-rpc-url",
    "public_rpc_urls",
    multiple=True,
    help="An RPC endpoint without an API key, which is published for users. A public chain needs one or more.",
)
@click.option(
    "--rpc-url-file",
    type=FILE,
    help="A file with your own RPC URLs, for the deployment and the website. Default: the public ones.",
)
@click.option(
    "--preset",
    type=click.Choice(["production", "test"]),
    default="production",
    show_default=True,
    help="The amounts and delays. Those of `test` are small, so mainnet refuses it.",
)
@click.option("--parameters", type=FILE, help="A TOML file with the roles and parameters that differ from the preset.")
@click.option("--usdc", type=ADDRESS, help="The token to call USDC on a test chain. Default: Circle's, on Sepolia.")
@address_options
@image_option
@other_server_option
@click.option("--yes", is_flag=True, help="Do not ask for confirmation. Required without a terminal.")
@json_option
@optional_account_options
@click.pass_context
def create(
    context: click.Context,
    /,
    domain: str,
    account: Account | None,
    parameters: Path | None,
    as_json: bool,
    **options: Any,
) -> None:
    """Deploy a network, and write the folder DOMAIN, in which `docker compose up -d` starts its website.

    With --chain private, that starts a whole network on this server, and you need no account. On an intranet, DOMAIN
    can be a URL without TLS, such as http://10.0.0.5.

    On a public chain, the network pays prizes in ETH and USDC, and works as soon as its founding operators have
    registered. Your account pays for the deployment, and gets every role that --parameters does not give to another.
    If the command stops early, run it again with the same key: it pays only for the missing contracts.
    """
    steps = Steps(as_json=as_json)
    if options["chain"] == PRIVATE:
        for one in context.command.params:
            if one.name in PUBLIC_OPTIONS and context.get_parameter_source(one.name) is ParameterSource.COMMANDLINE:
                raise click.UsageError(f"{one.opts[0]} is only for a public chain")
        address = build_address(domain, options)
        warn_about_server(is_elsewhere=options["other_server"])
        create_private(address, parameters, ":".join(options["image"]), steps)
    elif any(options[name] for name in ADDRESS_OPTIONS):
        raise click.UsageError("the options for a certificate and a reverse proxy are only for --chain private")
    elif not options["public_rpc_urls"]:
        raise click.UsageError("Missing option '--public-rpc-url'.")
    elif account is None:
        raise click.UsageError("a public chain needs an account: run `zarathustra config init`, or pass --key-file")
    else:
        founding = _build_founding(normalize_domain(domain), account, options)
        warn_about_server(is_elsewhere=options["other_server"])
        _create_public(founding, account, parameters, steps, options)


def _create_public(
    founding: Founding, account: Account, parameters: Path | None, steps: Steps, options: Mapping[str, Any]
) -> None:
    folder, as_json = WebsiteFolder(Path(founding.domain)), steps.as_json
    chosen = founding.build_parameters(load_toml(parameters, dict) if parameters else {})
    eigenlayer = load_adapter_parameters(parameters) if parameters else None
    urls = _read_urls(options["rpc_url_file"]) if options["rpc_url_file"] else founding.public_rpc_urls
    folder.validate_unused()
    cost = asyncio.run(check_founding(founding, urls, parameters=chosen, eigenlayer=eigenlayer))
    _show_plan(steps, founding, chosen)
    steps.add("gas", f"up to about {format_ether(cost)}")
    if not options["yes"]:
        if as_json or not sys.stdin.isatty():
            raise click.UsageError("cannot ask for confirmation here; nothing is missing, so add --yes to continue")
        click.confirm("continue", abort=True)

    key, chain_id, on_step = account.unlock(), founding.chain.chain_id, partial(echo_step, as_json=as_json)
    folder.prepare(start.FOLDER / "deploy" / "compose", urls)
    record = asyncio.run(deploy_contracts(urls, key, chosen, chain_id=chain_id, on_step=on_step, eigenlayer=eigenlayer))
    write = partial(folder.finish, founding, image=":".join(options["image"]))
    installed, rows = finish_deployment(NetworkFile(urls, "", record), key, eigenlayer, write, folder.network_file)
    for name, text in rows.items():
        steps.add(name, text, eigenlayer=installed)
    _show_next_steps(steps, founding, folder)


def _build_founding(domain: str, account: Account, options: Mapping[str, Any]) -> Founding:
    chain = PUBLIC_CHAINS[options["chain"]]
    return Founding(
        domain=domain,
        chain=chain,
        founder=account.address,
        operators=options["operators"],
        public_rpc_urls=options["public_rpc_urls"],
        usdc=options["usdc"] or chain.usdc,
        has_test_preset=options["preset"] == "test",
    )


def _read_urls(path: Path) -> tuple[str, ...]:
    urls = tuple(read_text(path, max_bytes=MAX_URLS_BYTES).replace(",", " ").split())
    if not urls or not all(url.startswith(("https://", "http://")) for url in urls):
        raise Invalid(Reason.BAD_SETTING, "--rpc-url-file must hold only HTTP or HTTPS URLs, one a line", path=path)
    return urls


def _show_plan(steps: Steps, founding: Founding, chosen: DeploymentParameters) -> None:
    steps.add("chain", f"{founding.chain.name}, with the {'test' if founding.has_test_preset else 'production'} preset")
    steps.add("operators", f"{len(chosen.founders)} founding operators")
    steps.add("prizes in", "ETH and USDC" if founding.usdc else "ETH; for USDC on this chain, pass a token with --usdc")
    if isinstance(chosen.admin, TimelockParameters):
        steps.add("administrator", f"{', '.join(map(format_address, chosen.admin.proposers))}, through a timelock")
    else:
        steps.add("administrator", f"{format_address(chosen.admin)}, without a timelock")
    for role in ACCOUNTS:
        steps.add(role, format_address(getattr(chosen, role)))


def _show_next_steps(steps: Steps, founding: Founding, folder: WebsiteFolder) -> None:
    steps.add("website", f"{folder.path} (back it up)", folder=str(folder.path), network=str(folder.network_file))
    usdc = f" and {founding.funding.usdc_bonds:,} USDC" if founding.usdc else ""
    funds, relayer = f"{founding.funding.relayer_eth} ETH{usdc}", folder.relayer_address
    steps.add("relayer", f"{format_address(relayer)}: send it {funds}", relayer=relayer)
    steps.add("start it with", f"cd {shlex.quote(str(folder.path))} && docker compose up -d")
    gas = " --gas '0.01 ETH'" if founding.has_test_preset else ""
    steps.add("operators run", f"zarathustra operator init --network {founding.url} --domain THEIR-DOMAIN{gas}")
    steps.add("users run", f"zarathustra network add main {founding.url}", url=founding.url)
    if not adopt_network(folder.network_file):
        steps.add(
            "your profile",
            f"keeps its other network: pass --network {shlex.quote(str(folder.network_file))} to use this one",
        )
    steps.finish()
