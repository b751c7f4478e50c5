"""`python -m devnet.testnet` bootstraps a network whose chain, brokers and content stores run in other containers.

It writes `deployment.json`, the development keys, and each site's list of operators to `--directory`. With
`--release`, it runs in a Kubernetes cluster and also stores them as Secrets and ConfigMaps of that Helm release. A
network that has already been bootstrapped keeps its contracts and keys, and gets updated network files. With
`--add-market`, it also gets a new market.
"""

import argparse
import asyncio
import shutil
import sys
from collections.abc import Awaitable, Callable, Sequence
from contextlib import AsyncExitStack
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Final

from devnet.bootstrap import (
    FAUCET,
    assign_to_sites,
    create_all_topics,
    deploy_contracts,
    in_a_hurry,
    publish_gateways,
    register_operators,
)
from devnet.cluster import Cluster, in_cluster, read_files
from devnet.keys import create_administrator_key, create_operator_keys, create_relayer_key, format_operators
from devnet.new_market import add_market
from devnet.parts.funding import LastingChain, fund_account, identify_chain
from devnet.published_ports import use_published_ports
from zarathustra.bus.kafka.access import BusAccess
from zarathustra.bus.kafka.admin import fetch_broker_count
from zarathustra.chain.abi import GOVERNANCE
from zarathustra.chain.contract_releases import NEWEST, RELEASES
from zarathustra.chain.deployments.deploy_parameters import GUARANTEE_FIELDS, HOLDOUT_FIELDS, DeploymentParameters
from zarathustra.chain.deployments.deployment import dump_record, load_record
from zarathustra.chain.nodes.quantities import format_data
from zarathustra.chain.nodes.rpc import HttpRpc, Rpc
from zarathustra.chain.reader import ChainTaskReader
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import SetVersion
from zarathustra.formats.architecture import EXACT, FLOAT32
from zarathustra.formats.opt_in import add_standard_formats
from zarathustra.formats.pinned_base import parse_base_names
from zarathustra.formats.versions import KNOWN_FORMATS
from zarathustra.sdk.administration.new_market import has_market_since
from zarathustra.sdk.administration.private_network import PRESET
from zarathustra.sdk.network.config import NetworkFile, load_network_file, save_network
from zarathustra.system.manual import link_pages
from zarathustra.telemetry.log import configure_logging, get_logger

START_SECONDS: Final = 300.0  # the time limit for the chain and Kafka to start, including image pulls
POLL_SECONDS: Final = 1.0
DEPLOYMENT: Final = "deployment.json"  # written last, so it marks a completed bootstrap
NETWORK: Final = "network.json"
PUBLIC_NETWORK: Final = "public-network.json"  # the website publishes it
ENGINES: Final = (FLOAT32, EXACT)  # the default image has no torch, which the engine `cpu` needs
# Competitions have the periods of a network on one server. Disputes stay optional, so `helm test` is paid in minutes.
LASTING_PERIODS: Final = {
    name: PRESET.get(name, getattr(DeploymentParameters, name)) for name in (*HOLDOUT_FIELDS, *GUARANTEE_FIELDS)
}
START_OVER: Final = link_pages("see docs/guides/test-networks.md#start-over")
LOST_CHAIN: Final = f"the chain no longer has this network's contracts: {START_OVER}"
WITHOUT_MARKET: Final = (
    "The network's own services wait for the market. To run them meanwhile, start again with an empty ADD_MARKET "
    "(testnet.addMarket in Helm)"
)
NO_GATEWAYS: Final = f"an earlier release founded this network, and its sites cannot find each other: {START_OVER}"


@dataclass(frozen=True)
class Parts:
    """The endpoints of the external services, and the number of operators to register.

    `bootstrap_servers` is the first site's Kafka, and `other_brokers` are those of further sites. `gateway_urls` is
    empty, or has one URL for each site. The network file announces `formats`, `bases`, and `engines` unless that is
    empty. `market` names the release of the contracts whose market an older network is to get.
    """

    rpc_url: str
    bootstrap_servers: str
    ipfs_url: str
    operators: int
    upload_url: str = ""
    other_brokers: Sequence[str] = ()
    gateway_urls: Sequence[str] = ()
    relayer_url: str = ""
    engines: tuple[str, ...] = ()
    formats: tuple[str, ...] = KNOWN_FORMATS
    market: str = ""
    bases: tuple[str, ...] = ()

    @property
    def brokers(self) -> tuple[str, ...]:
        return (self.bootstrap_servers, *self.other_brokers)


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m devnet.testnet", description=__doc__)
    parser.add_argument("--rpc-url", required=True, help="anvil or services.chain, with the chain id 31337")
    parser.add_argument("--bootstrap-servers", required=True, action="append", help="a site's Kafka; repeatable")
    parser.add_argument("--gateway-url", default=[], action="append", help="each site's gateway, as its peers reach it")
    parser.add_argument("--relayer-url", default="", help="the relayer, as entrants reach it")
    parser.add_argument("--ipfs-url", required=True, help="the content store, as users reach it")
    parser.add_argument("--upload-url", default="", help="the upload service; with it, the network offers competitions")
    parser.add_argument("--operators", type=int, default=3)
    parser.add_argument("--directory", type=Path, required=True, help="an existing folder")
    parser.add_argument("--release", help="also store the files in this cluster, for the named Helm release")
    parser.add_argument("--network-config", default="network", help="that release's ConfigMap for the network files")
    parser.add_argument("--engines", type=_split_names, default=(), help="the operators' engines, comma-separated")
    parser.add_argument("--formats", type=_split_names, default=KNOWN_FORMATS, help="their FORMATS; by default, all")
    parser.add_argument("--bases", default="", help="the base models in their BASES")
    parser.add_argument("--add-market", default="", metavar=NEWEST.name, help="give an older network this market")
    arguments = parser.parse_args()
    first, *others = arguments.bootstrap_servers
    if (others or arguments.gateway_url) and len(arguments.gateway_url) != 1 + len(others):
        parser.error("pass one --gateway-url for each --bootstrap-servers")
    parts = Parts(
        arguments.rpc_url,
        first,
        arguments.ipfs_url,
        arguments.operators,
        arguments.upload_url,
        other_brokers=others,
        gateway_urls=arguments.gateway_url,
        relayer_url=arguments.relayer_url,
        engines=arguments.engines,
        formats=arguments.formats,
        market=arguments.add_market,
    )
    configure_logging("testnet", stream=sys.stdout)
    try:
        parts = replace(parts, bases=parse_base_names(arguments.bases))
        asyncio.run(run(parts, arguments.directory, arguments.release, network_config=arguments.network_config))
    except Invalid as error:
        sys.exit(str(error))
    return 0


async def run(parts: Parts, directory: Path, release: str | None, *, network_config: str = "network") -> None:
    """Bootstrap the test network, unless an earlier run did.

    If `release` names a Helm release, the keys and the deployment file are also stored in the Kubernetes cluster.
    """
    async with AsyncExitStack() as stack:
        cluster = None if release is None else await stack.enter_async_context(in_cluster(release))
        if cluster is not None and (files := await cluster.fetch_config("deployment")):
            for name, text in files.items():
                (directory / name).write_text(text, encoding="utf-8")
        async with HttpRpc([parts.rpc_url]) as rpc:
            async with asyncio.timeout(START_SECONDS):
                await wait_until_answered(lambda: rpc.call("eth_chainId"))
                for servers in parts.brokers:
                    await wait_until_answered(partial(fetch_broker_count, BusAccess(servers)))
            is_founded = (directory / DEPLOYMENT).exists()
            await (
                require_contracts(rpc, directory / DEPLOYMENT) if is_founded else found_network(parts, rpc, directory)
            )
            if cluster is not None and not is_founded:
                await publish(cluster, parts, directory)
            await equip_services(parts, rpc, directory, cluster)
        if parts.market:
            try:
                await add_requested_market(parts, directory, cluster)
            except (
                Invalid
            ) as error:  # operators who joined later need the address of OperatorKeys to publish their keys
                await update_network_files(replace(parts, market=""), directory, cluster, network_config)
                raise Invalid(error.reason, f"{error.message}. {WITHOUT_MARKET}") from error
        await update_network_files(parts, directory, cluster, network_config)
    get_logger().info("The network was founded before" if is_founded else "The network is founded")


async def equip_services(parts: Parts, rpc: Rpc, directory: Path, cluster: Cluster | None) -> None:
    """Write each gateway's list of operators, and fund the relayer. Every run does so, for upgrades."""
    deployment = load_record(directory / DEPLOYMENT).deployment
    if parts.other_brokers and deployment.gateways is None:
        raise Invalid(Reason.WRONG_DEPLOYMENT, NO_GATEWAYS)
    founders = (await ChainTaskReader(rpc, deployment).fetch_operator_set(SetVersion(1))).operators
    if cluster is not None and len(founders) != parts.operators:
        raise Invalid(Reason.BAD_SETTING, f"testnet.operators must stay {len(founders)}; to change it, {START_OVER}")
    files = {}
    for number, operators in enumerate(assign_to_sites(founders, len(parts.brokers)), start=1):
        files[f"site-{number}"] = directory / f"site-{number}"
        files[f"site-{number}"].write_text(format_operators(one.operator_id for one in operators), encoding="utf-8")
    await fund_account(rpc, create_relayer_key(directory / "relayer"), FAUCET)
    if cluster is not None:
        await cluster.write("ConfigMap", "sites", files)
        await cluster.write("Secret", "relayer", read_files(directory / "relayer"))


async def add_requested_market(parts: Parts, directory: Path, cluster: Cluster | None) -> None:
    """Add the market. The request names a release, so that a saved setting never adds a later release's market."""
    record = load_record(directory / DEPLOYMENT)
    if any(release.name == parts.market and has_market_since(record, release) for release in RELEASES):
        return
    if parts.market != NEWEST.name:
        raise Invalid(Reason.BAD_SETTING, f"this release can add the market {NEWEST.name}, but not {parts.market}")
    if cluster is not None:
        for name in _list_key_folders(parts):
            await cluster.download_keys(name, directory / name)
    await add_market(directory, parts.rpc_url)
    get_logger().info("The market is added", contracts=NEWEST.name)


async def update_network_files(parts: Parts, directory: Path, cluster: Cluster | None, network_config: str) -> None:
    """Announce the current markets, formats, engines and services, to clients inside and outside the containers."""
    previous = load_network_file(directory / NETWORK)
    file = replace(
        previous,
        record=load_record(directory / DEPLOYMENT),
        engines=parts.engines or previous.engines,
        formats=add_standard_formats(parts.formats),
        bases=parts.bases,
        upload_url=parts.upload_url,
        relayers=(parts.relayer_url,) if parts.relayer_url else (),
    )
    save_network(file, directory / NETWORK)
    save_network(use_published_ports(file), directory / PUBLIC_NETWORK)
    if cluster is not None:
        await cluster.write("ConfigMap", "deployment", {name: directory / name for name in (DEPLOYMENT, NETWORK)})
        files = {name: directory / name for name in (DEPLOYMENT, NETWORK, PUBLIC_NETWORK)}
        await cluster.write("ConfigMap", network_config, files)
        if parts.market:  # the pods wait for this copy, and return to the other if a later upgrade omits the value
            await cluster.write("ConfigMap", f"{network_config}-{parts.market}", files)


async def require_contracts(rpc: Rpc, deployment_file: Path) -> None:
    """Raise Invalid(WRONG_DEPLOYMENT) if the chain has lost the deployed contracts."""
    governance = load_record(deployment_file).deployment.get_contract(GOVERNANCE).address
    if await rpc.call("eth_getCode", format_data(governance), "latest") == "0x":
        raise Invalid(Reason.WRONG_DEPLOYMENT, LOST_CHAIN)


async def found_network(parts: Parts, rpc: Rpc, directory: Path) -> None:
    """Deploy the contracts, register operators with new keys, create the Kafka topics, and write the files."""
    _remove_leftover_keys(directory)
    chain = await identify_chain(rpc)
    periods = LASTING_PERIODS if isinstance(chain, LastingChain) else {}
    operators = [create_operator_keys(number, directory / f"operator-{number}") for number in _operator_numbers(parts)]
    administrator = create_administrator_key(directory / "administrator")
    await chain.end_setup(rpc)  # otherwise each block that is mined on demand advances the clock by a second
    async with in_a_hurry(chain, rpc):
        record = await deploy_contracts(
            chain, rpc, administrator, administrator.address, parts.operators, overrides=periods
        )
        file = NetworkFile((parts.rpc_url,), parts.ipfs_url, record, engines=ENGINES)
        await register_operators(chain, rpc, file.network, operators)
        sites = assign_to_sites(operators, len(parts.brokers))
        urls = [(keys, url) for own, url in zip(sites, parts.gateway_urls, strict=False) for keys in own]
        await publish_gateways(file.network, urls)
    for servers, own in zip(parts.brokers, sites, strict=True):
        await create_all_topics(servers, file.network.deployment, own)
    save_network(file, directory / NETWORK)
    (directory / DEPLOYMENT).write_text(dump_record(record), encoding="utf-8")


async def publish(cluster: Cluster, parts: Parts, directory: Path) -> None:
    """Write the Secrets that the services mount, and then the ConfigMap that marks the bootstrap as complete.

    No service starts without that ConfigMap, so the Secrets of an interrupted run can safely be replaced.
    """
    for name in _list_key_folders(parts):
        await cluster.write("Secret", name, read_files(directory / name))
    await cluster.write("ConfigMap", "deployment", {file: directory / file for file in (DEPLOYMENT, NETWORK)})


async def wait_until_answered[T](ask: Callable[[], Awaitable[T]]) -> T:
    """Wait for a service to come up, by calling `ask` until it no longer raises Retry or OSError."""
    logged = ""
    while True:
        try:
            return await ask()
        except (Retry, OSError) as error:
            if str(error) != logged:
                get_logger().warning("Waiting for the network", error=(logged := str(error)))
            await asyncio.sleep(POLL_SECONDS)


def _remove_leftover_keys(directory: Path) -> None:
    """Remove the keys of a run that was interrupted: no service has seen them."""
    for leftover in (*directory.glob("operator-*"), directory / "administrator"):
        shutil.rmtree(leftover, ignore_errors=True)


def _split_names(text: str) -> tuple[str, ...]:
    return tuple(text.replace(",", " ").split())


def _list_key_folders(parts: Parts) -> list[str]:
    return ["administrator", *(f"operator-{number}" for number in _operator_numbers(parts))]


def _operator_numbers(parts: Parts) -> range:
    return range(1, parts.operators + 1)


if __name__ == "__main__":
    sys.exit(main())
