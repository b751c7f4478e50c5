"""The commands of a network on one server: `network create --chain private`, `bootstrap` and `admit`."""

import asyncio
import re
from functools import partial
from pathlib import Path
from typing import Final

import click
from yarl import URL

from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.deployments.deploy_parameters import load_toml
from zarathustra.cli import start
from zarathustra.cli.administrator.deploy import echo_step
from zarathustra.cli.context import ADDRESS, AMOUNT, FOLDER, Steps, echo_command_result, json_option
from zarathustra.cli.extras import require_package
from zarathustra.cli.running import act
from zarathustra.core.errors import Invalid
from zarathustra.core.formatting.amounts import format_ether
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, Wei
from zarathustra.sdk.administration.private_chain import admit_account, bootstrap_network
from zarathustra.sdk.administration.private_network import CHAIN_URL, PrivateFolder
from zarathustra.sdk.network.config import load_network
from zarathustra.store.endpoints import is_loopback

_ADDRESS: Final = re.compile(r"(?:(https?)://)?((?:[a-z0-9][a-z0-9-]*\.)*[a-z0-9][a-z0-9-]*)(?::([1-9]\d{0,4}))?/?")
_NOT_IN_PUBLIC_DNS: Final = re.compile(r"[^.]+|.*\.(\d+|local|lan|internal|home|corp|arpa)")
MAX_PORT: Final = 65_535
# A container would reach the service with this name, instead of the server.
SERVICE_NAMES: Final = frozenset({*start.SERVICES, "broker", "relayer-evaluator", "prometheus"})


def parse_server_url(text: str) -> URL:
    """Parse the address at which users reach the server. A bare domain name means HTTPS. Raises BadParameter."""
    if not (found := _ADDRESS.fullmatch(text.lower())) or int(found[3] or 0) > MAX_PORT:
        raise click.BadParameter("expected a domain name such as ml.example.org, or a URL such as http://10.0.0.5:8080")
    scheme, host, port = found.groups()
    if is_loopback(host) or host in SERVICE_NAMES or host.startswith("0."):
        raise click.BadParameter(f"containers cannot reach the server as {host}: use its address in your network")
    has_own_ca = scheme == "https" and host.endswith(".internal")  # Caddy signs these itself
    if scheme != "http" and (port or (_NOT_IN_PUBLIC_DNS.fullmatch(host) and not has_own_ca)):
        plain = f"http://{host}{f':{port}' if port else ''}"
        raise click.BadParameter(
            f"a TLS certificate needs a public domain name and port 443. Without TLS, pass {plain}"
        )
    return URL(str(URL.build(scheme=scheme or "https", host=host, port=int(port) if port else None)))


def create_private(address: str, parameters: Path | None, image: str, steps: Steps) -> None:
    """Write the folder of a network on one server, and print the next steps."""
    require_package("aiokafka")  # its extra also has the library that writes the operator's BLS keystore
    url = parse_server_url(address)
    folder = PrivateFolder(Path(str(url.host)))
    folder.create(
        url, start.FOLDER / "deploy" / "compose", load_toml(parameters, dict) if parameters else {}, image=image
    )
    steps.add("chain", "private, with play money")
    steps.add(
        "website", url if url.scheme == "https" else f"{url} (not encrypted: keep it on your intranet)", url=str(url)
    )
    steps.add("folder", f"{folder.path} (all keys and data: back it up)", folder=str(folder.path))
    steps.add("start it with", f"cd {folder.path} && docker compose up -d --wait")
    steps.add("hosts run", f"zarathustra config init --network {url} --private")
    steps.add("admit each with", f"zarathustra network admit {folder.path} THEIR-ADDRESS")
    steps.finish()


@click.command(hidden=True)
@click.argument("folder", type=FOLDER)
@click.option("--url", required=True, help="The website's URL.")
@click.option("--chain-id", type=int, required=True, help="The private chain's id.")
def bootstrap(folder: Path, url: str, chain_id: int) -> None:
    """Deploy the contracts of the private network in FOLDER. `docker compose up` runs this for you."""
    on_step = partial(echo_step, as_json=False)
    asyncio.run(bootstrap_network(PrivateFolder(folder), url, rpc_url=CHAIN_URL, chain_id=chain_id, on_step=on_step))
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
    """Let ADDRESS host competitions on the private network in FOLDER, by giving it play money.

    Run it again to top the account up. Entrants need no admission.
    """
    private = PrivateFolder(folder)
    if not private.administrator_key.exists():
        raise Invalid(Reason.BAD_SETTING, f"{folder} is not a folder from `network create --chain private`")
    if not private.network_file.exists():
        raise Invalid(Reason.BAD_SETTING, f"the network has not started: run `docker compose up -d --wait` in {folder}")
    work = partial(admit_account, account=address, balance=balance, as_operator=as_operator)
    held = act(load_network(private.network_file), private.load_administrator_key(), work)
    rows = {
        "admitted": f"{format_address(address)}, as a host{' and an operator' if as_operator else ''}",
        "balance": f"{format_ether(held)} of play money",
    }
    echo_command_result({"account": address, "balance": held, "is_operator": as_operator}, rows, as_json=as_json)
