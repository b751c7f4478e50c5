"""The commands of a network on one server: `network create --chain private`, and those that take its folder."""

import asyncio
import shlex
from functools import partial
from pathlib import Path
from typing import Any, Final

import click
from yarl import URL

from zarathustra.chain.contract_releases import NEWEST, Release
from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.deployments.deploy_parameters import load_toml
from zarathustra.chain.deployments.deployment import load_record
from zarathustra.cli import start
from zarathustra.cli.administrator.address import address_options, build_address, show_address
from zarathustra.cli.administrator.deploy import echo_step
from zarathustra.cli.context import ADDRESS, AMOUNT, FOLDER, Steps, echo_command_result, json_option
from zarathustra.cli.extras import require_package
from zarathustra.cli.hosting import parse_image
from zarathustra.cli.running import act
from zarathustra.cli.server_check import require_sandbox
from zarathustra.core.errors import Invalid
from zarathustra.core.formatting.amounts import format_ether
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, Wei
from zarathustra.formats.pinned_base import parse_base_names
from zarathustra.runtime.network_file import DEFAULT_MAX_TFLOP
from zarathustra.runtime.version import VERSION
from zarathustra.sdk.administration.new_market import has_market_since
from zarathustra.sdk.administration.private_chain import (
    add_market,
    admit_account,
    announce_bases,
    announce_large_models,
    bootstrap_network,
)
from zarathustra.sdk.administration.private_network import CHAIN_URL, PrivateFolder
from zarathustra.sdk.administration.server_address import ServerAddress, format_ranges, parse_ranges
from zarathustra.sdk.administration.upgrade import plan_upgrade
from zarathustra.sdk.network.config import load_network

TEMPLATES: Final = start.FOLDER / "deploy" / "compose"
UP: Final = "docker compose up -d --wait"
RESTART: Final = f"docker compose down && {UP}"  # `up` alone notices no change in a mounted file
EVERYBODY: Final = "anybody who can reach the server"


def create_private(address: ServerAddress, parameters: Path | None, image: str, steps: Steps) -> None:
    """Write the folder of a network on one server, and print the next steps."""
    require_package("aiokafka")  # its extra also has the library that writes the operator's BLS keystore
    url = address.url
    folder = PrivateFolder(Path(str(url.host)))
    folder.create(address, TEMPLATES, load_toml(parameters, dict) if parameters else {}, image=image)
    steps.add("chain", "private, with play money")
    show_address(address, steps)
    steps.add("open to", f"{EVERYBODY}, until you run `zarathustra network allow`")
    steps.add("folder", f"{folder.path} (all keys and data: back it up)", folder=str(folder.path))
    steps.add("start it with", f"cd {shlex.quote(str(folder.path))} && {UP}")
    steps.add("hosts run", f"zarathustra config init --network {url} --allow-private-network")
    steps.add("admit each with", f"zarathustra network admit {shlex.quote(str(folder.path))} THEIR-ADDRESS")
    steps.finish()


@click.command(hidden=True)
@click.argument("folder", type=FOLDER)
@click.option("--url", required=True, help="The website's URL.")
@click.option("--chain-id", type=int, required=True, help="The private chain's id.")
@click.option("--port", type=int, help="The port that Docker publishes.")
@click.option("--proxies", default="", help="The reverse proxies in front of the server, if any.")
@click.option("--large", type=bool, envvar="LARGE", help="Whether to announce the engine for large models.")
@click.option("--bases", envvar="BASES", default="", help="The base models to announce.")
@click.option(
    "--max-tflop", type=click.IntRange(min=1), envvar="MAX_TFLOP", default=DEFAULT_MAX_TFLOP, help="Their budget."
)
def bootstrap(
    folder: Path,
    url: str,
    chain_id: int,
    port: int | None,
    proxies: str,
    large: bool | None,
    bases: str,
    max_tflop: int,
) -> None:
    """Deploy the contracts of the private network in FOLDER. `docker compose up` runs this for you."""
    is_unpublished = port is not None and not proxies and URL(url).port != port
    if is_unpublished or url.endswith("/"):  # somebody has edited .env
        advice = f"run `zarathustra network set-address FOLDER {url}`"
        raise Invalid(Reason.BAD_SETTING, f"URL does not fit the other settings in .env: {advice}")
    if not PrivateFolder(folder).network_file.exists():
        require_sandbox()  # the folder may come from another machine, and a container may lack what its host has
    on_step = partial(echo_step, as_json=False)
    asyncio.run(bootstrap_network(PrivateFolder(folder), url, rpc_url=CHAIN_URL, chain_id=chain_id, on_step=on_step))
    if large is not None:
        announce_large_models(PrivateFolder(folder), is_enabled=large)
    announce_bases(PrivateFolder(folder), parse_base_names(bases), max_tflop)
    click.echo(f"The contracts of {url} are ready.")


@click.command()
@click.argument("folder", type=FOLDER)
@click.argument("address", type=ADDRESS)
@click.option(
    "--balance", type=AMOUNT, default="100 ETH", show_default=True, help="The play money that it should have."
)
@click.option("--operator", "as_operator", is_flag=True, help="Also let the account register one operator.")
@json_option
def admit(folder: Path, address: Address, balance: Wei, as_operator: bool, as_json: bool) -> None:
    """Give ADDRESS play money on the private network in FOLDER, to publish projects and to pay bonds.

    Run it again to top the account up. Entrants of competitions need no admission.
    """
    private = _require_started(folder)
    work = partial(admit_account, account=address, balance=balance, as_operator=as_operator)
    held = act(load_network(private.network_file), private.load_administrator_key(), work)
    rows = {
        "admitted": f"{format_address(address)}, as a member{' and an operator' if as_operator else ''}",
        "balance": f"{format_ether(held)} of play money",
    }
    echo_command_result({"account": address, "balance": held, "is_operator": as_operator}, rows, as_json=as_json)


@click.command()
@click.argument("folder", type=FOLDER)
@click.argument("ranges", nargs=-1, required=True)
@json_option
def allow(folder: Path, ranges: tuple[str, ...], as_json: bool) -> None:
    """Limit the private network in FOLDER to visitors from RANGES, such as 10.0.0.0/8 and 2001:db8::/32.

    The list replaces the previous one, and `all` lifts the limit. Include the server's own address.
    """
    allowed, steps = () if ranges == ("all",) else parse_ranges(ranges), Steps(as_json=as_json)
    PrivateFolder(folder).allow(allowed)
    steps.add("open to", format_ranges(allowed) or EVERYBODY, ranges=list(map(str, allowed)))
    steps.add("apply it with", f"cd {shlex.quote(str(folder))} && {UP}")
    steps.finish()


@click.command("set-address")
@click.argument("folder", type=FOLDER)
@click.argument("url")
@address_options
@json_option
def set_address(folder: Path, url: str, as_json: bool, **options: Any) -> None:
    """Move the private network in FOLDER to URL, or change its certificate or reverse proxy.

    The options replace the previous ones. Without any, an https:// URL gets an automatic certificate.
    """
    private, address, steps = PrivateFolder(folder), build_address(url, options), Steps(as_json=as_json)
    private.validate()
    previous = private.read_variables()["URL"]
    private.set_address(address)
    show_address(address, steps)
    if previous != str(address.url):
        steps.add("first", f"entrants without a join link back up their browser's account at {previous}/account")
    steps.add("apply it with", f"cd {shlex.quote(str(folder))} && {UP}")
    if previous != str(address.url):
        steps.add("users then run", f"zarathustra network add THEIR-PROFILE {address.url} --allow-private-network")
    steps.finish()


@click.command()
@click.argument("folder", type=FOLDER)
@click.option("--image", help="The new container image. Default: the folder's repository, with this release's tag.")
@click.option(
    "--replace-edited", is_flag=True, help="Also replace Compose, Caddy and alert files that you have edited."
)
@json_option
def upgrade(folder: Path, image: str | None, replace_edited: bool, as_json: bool) -> None:
    """Upgrade the private network in FOLDER to this release, and list the changes.

    This updates its Compose and Caddy files, alerts, images and formats. It keeps the keys, the data and your settings,
    and saves a copy of each file that it changes. It is safe to run it more than once.
    """
    tagged, steps = ":".join(parse_image(image)) if image else "", Steps(as_json=as_json)
    planned = plan_upgrade(PrivateFolder(folder), TEMPLATES, image=tagged, replaces_edited=replace_edited)
    changes = {one.file: one.summary.splitlines() for one in planned.changes}
    steps.note(previous=planned.previous, version=VERSION, changes=changes)
    if changes:
        backup = planned.apply()
        steps.add("upgraded", f"from {planned.previous} to {VERSION}")
        for file, lines in changes.items():
            for line in lines:
                steps.add("changed", f"{file}: {line}")
        steps.add("previous files", backup, backup=str(backup))
        steps.add("apply it with", f"cd {shlex.quote(str(folder))} && {RESTART}")
    else:
        steps.add("up to date", f"{folder} has the files of {VERSION}")
    deployment_file = planned.folder.deployment_file
    if deployment_file.exists() and not has_market_since(record := load_record(deployment_file), NEWEST):
        steps.add("warning", _describe_old_market(record.deployment.get_newest_release()))
        steps.add(
            "new market",
            f"once all operators have upgraded, run `zarathustra network add-market {shlex.quote(str(folder))}`",
        )
    steps.finish()


def _describe_old_market(release: Release) -> str:
    warning = "this network's market makes a model public before it is paid for"
    if release.caps_rewards:
        return warning
    return f"{warning}, and lets contributors be paid repeatedly for the same progress"


@click.command("add-market")
@click.argument("folder", type=FOLDER)
@json_option
def add_market_command(folder: Path, as_json: bool) -> None:
    """Give the running private network in FOLDER this release's market, for its new projects.

    Existing projects continue in their own market. All operators must have upgraded, because earlier releases cannot
    read the new network file. This takes about a minute, and it is safe to run it more than once.

    Operators with two thirds of the stake must have published their keys for sealed models. The command publishes the
    key of this server's operator, and names any others that must restart with the updated deployment file first.
    """
    private, steps = _require_started(folder), Steps(as_json=as_json)
    url = private.read_variables()["URL"]
    record = asyncio.run(add_market(private))
    number = record.deployment.newest_market
    steps.note(market=number, contracts=NEWEST.name)
    if record.markets:  # also after a repetition, since the first run may have stopped before it printed these steps
        steps.add("market", f"{number}, with contracts {NEWEST.name}")
        steps.add("other operators", f"restart their services with {private.deployment_file}")
        steps.add("apply it with", f"cd {shlex.quote(str(folder))} && {RESTART}")
        steps.add("users upgrade", f"and run zarathustra network add THEIR-PROFILE {url} --allow-private-network")
    else:
        steps.add("up to date", f"the network was founded with contracts {NEWEST.name}")
    steps.finish()


def _require_started(folder: Path) -> PrivateFolder:
    private = PrivateFolder(folder)
    private.validate()
    if not private.network_file.exists():
        raise Invalid(Reason.BAD_SETTING, f"the network has not started: run `{UP}` in {folder}")
    return private
