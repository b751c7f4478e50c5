"""`python -m devnet.testnet` bootstraps a network whose chain, Kafka and content store run in other containers.

It writes `deployment.json` and each operator's development keys to `--directory`. With `--release`, it runs in a
Kubernetes cluster and also stores them as Secrets and a ConfigMap of that Helm release. A network that has already been
bootstrapped is left unchanged.
"""

import argparse
import asyncio
import shutil
import sys
from collections.abc import Awaitable, Callable
from contextlib import AsyncExitStack
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

from devnet.bootstrap import create_all_topics, deploy_contracts, in_a_hurry, register_operators
from devnet.cluster import Cluster, in_cluster, read_files
from devnet.keys import create_administrator_key, create_operator_keys
from devnet.parts.anvil import Anvil
from zarathustra.bus.kafka.access import BusAccess
from zarathustra.bus.kafka.admin import fetch_broker_count
from zarathustra.chain.abi import GOVERNANCE
from zarathustra.chain.deployments.deployment import dump_record, load_record
from zarathustra.chain.nodes.quantities import format_data
from zarathustra.chain.nodes.rpc import HttpRpc, Rpc
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.formats.architecture import EXACT, FLOAT32
from zarathustra.formats.versions import OPT_IN_FORMATS
from zarathustra.sdk.network.config import NetworkFile, save_network
from zarathustra.telemetry.log import configure_logging, get_logger

START_SECONDS: Final = 300.0  # the time limit for the chain and Kafka to start, including image pulls
POLL_SECONDS: Final = 1.0
DEPLOYMENT: Final = "deployment.json"  # written last, so it marks a completed bootstrap
ENGINES: Final = (FLOAT32, EXACT)  # the default image has no torch, which the engine `cpu` needs
LOST_CHAIN: Final = "the chain no longer has this network's contracts: see 'Start over' in docs/guides/test-networks.md"


@dataclass(frozen=True)
class Parts:
    """The endpoints of the external services, and the number of operators to register."""

    rpc_url: str
    bootstrap_servers: str
    ipfs_url: str
    operators: int
    upload_url: str = ""


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m devnet.testnet", description=__doc__)
    parser.add_argument("--rpc-url", required=True, help="an anvil with the default chain id")
    parser.add_argument("--bootstrap-servers", required=True, help="Kafka's brokers")
    parser.add_argument("--ipfs-url", required=True, help="the content store, as contributors reach it")
    parser.add_argument("--upload-url", default="", help="the upload service; with it, the network offers competitions")
    parser.add_argument("--operators", type=int, default=3)
    parser.add_argument("--directory", type=Path, required=True, help="an existing folder")
    parser.add_argument("--release", help="also store the files in this cluster, for the named Helm release")
    arguments = parser.parse_args()
    parts = Parts(
        arguments.rpc_url, arguments.bootstrap_servers, arguments.ipfs_url, arguments.operators, arguments.upload_url
    )
    configure_logging("testnet", stream=sys.stdout)
    try:
        asyncio.run(run(parts, arguments.directory, arguments.release))
    except Invalid as error:
        sys.exit(str(error))
    return 0


async def run(parts: Parts, directory: Path, release: str | None) -> None:
    """Bootstrap the test network, unless an earlier run did.

    If `release` names a Helm release, the keys and the deployment file are also stored in the Kubernetes cluster.
    """
    async with AsyncExitStack() as stack:
        cluster = None if release is None else await stack.enter_async_context(in_cluster(release))
        if cluster is not None and (files := await cluster.fetch_config("deployment")):
            (directory / DEPLOYMENT).write_text(files[DEPLOYMENT], encoding="utf-8")
        async with HttpRpc([parts.rpc_url]) as rpc:
            async with asyncio.timeout(START_SECONDS):
                await wait_until_answered(lambda: rpc.call("eth_chainId"))
                await wait_until_answered(lambda: fetch_broker_count(BusAccess(parts.bootstrap_servers)))
            if (directory / DEPLOYMENT).exists():
                await require_contracts(rpc, directory / DEPLOYMENT)
                get_logger().info("The network was founded before")
                return
            await found_network(parts, rpc, directory)
        if cluster is not None:
            await publish(cluster, parts, directory)
    get_logger().info("The network is founded", operators=parts.operators)


async def require_contracts(rpc: Rpc, deployment_file: Path) -> None:
    """Raise Invalid(WRONG_DEPLOYMENT) if the chain has lost the deployed contracts."""
    governance = load_record(deployment_file).deployment.get_contract(GOVERNANCE).address
    if await rpc.call("eth_getCode", format_data(governance), "latest") == "0x":
        raise Invalid(Reason.WRONG_DEPLOYMENT, LOST_CHAIN)


async def found_network(parts: Parts, rpc: Rpc, directory: Path) -> None:
    """Deploy the contracts, register operators with new keys, create the Kafka topics, and write the files."""
    _remove_leftover_keys(directory)
    chain = Anvil()  # never started; used only for its RPC calls
    operators = [create_operator_keys(number, directory / f"operator-{number}") for number in _operator_numbers(parts)]
    administrator = create_administrator_key(directory / "administrator")
    await chain.end_setup(rpc)  # otherwise each block that is mined on demand advances the clock by a second
    async with in_a_hurry(chain, rpc):
        record = await deploy_contracts(chain, rpc, administrator, administrator.address, parts.operators)
        file = NetworkFile((parts.rpc_url,), parts.ipfs_url, record, engines=ENGINES)
        await register_operators(chain, rpc, file.network, operators)
    await create_all_topics(parts.bootstrap_servers, file.network.deployment, operators)
    if parts.upload_url:
        file = replace(file, formats=OPT_IN_FORMATS, upload_url=parts.upload_url)
    save_network(file, directory / "network.json")
    (directory / DEPLOYMENT).write_text(dump_record(record), encoding="utf-8")


async def publish(cluster: Cluster, parts: Parts, directory: Path) -> None:
    """Write the Secrets that the services mount, and then the ConfigMap that marks the bootstrap as complete.

    No service starts without that ConfigMap, so the Secrets of an interrupted run can safely be replaced.
    """
    for name in ("administrator", *(f"operator-{number}" for number in _operator_numbers(parts))):
        await cluster.write("Secret", name, read_files(directory / name))
    await cluster.write("ConfigMap", "deployment", {file: directory / file for file in (DEPLOYMENT, "network.json")})


async def wait_until_answered(ask: Callable[[], Awaitable[object]]) -> None:
    """Wait for a service to come up, by calling `ask` until it no longer raises Retry or OSError."""
    logged = ""
    while True:
        try:
            await ask()
        except (Retry, OSError) as error:
            if str(error) != logged:
                get_logger().warning("Waiting for the network", error=(logged := str(error)))
            await asyncio.sleep(POLL_SECONDS)
        else:
            return


def _remove_leftover_keys(directory: Path) -> None:
    """Remove the keys of a run that was interrupted: no service has seen them."""
    for leftover in (*directory.glob("operator-*"), directory / "administrator"):
        shutil.rmtree(leftover, ignore_errors=True)


def _operator_numbers(parts: Parts) -> range:
    return range(1, parts.operators + 1)


if __name__ == "__main__":
    sys.exit(main())
