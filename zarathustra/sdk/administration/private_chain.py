"""The administrator's transactions on a private chain: its contracts, its first operator, and play money for hosts."""

import shlex
from collections.abc import Callable
from dataclasses import replace
from typing import Final

from zarathustra.chain.deployments.deploy_parameters import load_parameters
from zarathustra.chain.deployments.deployment import DeploymentRecord, dump_record, load_record
from zarathustra.chain.deployments.factory import Step
from zarathustra.chain.deployments.wiring import validate_deployment
from zarathustra.chain.port import Receipt
from zarathustra.chain.sending.flights import Transaction
from zarathustra.chain.standing import fetch_is_admitted, fetch_standing
from zarathustra.chain.stored import OperatorStatus
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, Wei
from zarathustra.formats.architecture import FLOAT32_LARGE
from zarathustra.formats.versions import KNOWN_FORMATS
from zarathustra.runtime.version import VERSION
from zarathustra.sdk.administration.deployer import deploy_contracts
from zarathustra.sdk.administration.folder_release import load_release
from zarathustra.sdk.administration.new_market import add_newest_market, build_changed_files
from zarathustra.sdk.administration.private_network import PrivateFolder
from zarathustra.sdk.network.client import Client, open_client
from zarathustra.sdk.network.config import PROCESSOR_ENGINES, NetworkFile, dump_network, load_network_file
from zarathustra.sdk.network.published import RELAYER_PATH
from zarathustra.sdk.operators.gateway import publish_gateway
from zarathustra.sdk.operators.joining import register_keys
from zarathustra.sdk.operators.key_folder import KeyFolder
from zarathustra.system.atomic_files import SHARED, replace_file

RPC_PATH, GATEWAY_PATH = "/rpc", "/gateway"  # as in deploy/compose/private.caddy
FOUNDING_STAKES: Final = 1_000  # minimum stakes, so that operators who join and then vanish cannot block the quorum


async def bootstrap_network(
    folder: PrivateFolder, url: str, *, rpc_url: str, chain_id: int, on_step: Callable[[Step, Receipt], None]
) -> None:
    """Deploy the contracts, register the operator, and publish `url` on chain and in the network file.

    Finished steps are skipped. Raises Invalid(WRONG_DEPLOYMENT) if the chain has lost the contracts.
    """
    key, keys = folder.load_administrator_key(), folder.operator
    if not folder.deployment_file.exists():
        parameters = load_parameters(folder.parameters_file)
        deployed = await deploy_contracts([rpc_url], key, parameters, chain_id=chain_id, on_step=on_step)
        replace_file(folder.deployment_file, dump_record(deployed).encode(), mode=SHARED)
    record = load_record(folder.deployment_file)
    published = load_network_file(folder.network_file) if folder.network_file.exists() else None
    file = move_network_file(published, url) if published else build_network_file(url, record)
    async with open_client(replace(file.network, rpc_urls=(rpc_url,)), key) as client:
        await validate_deployment(client.reader.rpc, record)
        if published is None:
            await _found_operator(client, keys, record)
        await publish_gateway(client, keys.operator_id, url + GATEWAY_PATH, is_checked=False)  # it starts after us
    if file != published:
        replace_file(folder.network_file, dump_network(file).encode(), mode=SHARED)


async def _found_operator(client: Client, keys: KeyFolder, record: DeploymentRecord) -> None:
    standing = await fetch_standing(client.reader.rpc, record.deployment, keys.operator_id)
    if standing.record.status is OperatorStatus.NONE:
        stake = Wei(FOUNDING_STAKES * record.parameters.min_stake)
        await register_keys(client, keys, stake=stake, stake_token=record.parameters.stake_token)
    if not await client.reader.market.fetch_latest_set_version():  # so that the network works as soon as it is up
        await client.governance.seal_operator_set()


async def add_market(folder: PrivateFolder) -> DeploymentRecord:
    """Give the running network the newest market, and update its files, which the services read at their next start.

    Raises Invalid(BAD_SETTING) if the folder still runs an earlier release, whose services could not read those files.
    It does so too if other operators must first publish their keys, for which they need the updated deployment file.
    """
    if (version := load_release(folder.path).version) != VERSION:
        advice = f"first run `zarathustra network upgrade {shlex.quote(str(folder.path))}`"
        raise Invalid(Reason.BAD_SETTING, f"{folder.path} runs release {version}, which lacks the new market: {advice}")
    published = load_network_file(folder.network_file)
    current = replace(published, record=load_record(folder.deployment_file))

    def save(record: DeploymentRecord) -> None:
        for name, text in build_changed_files(published, record).items():
            folder.save(f"public/{name}", text.encode())

    signing_keys = [folder.operator.load_signing_key()]
    return await add_newest_market(current, folder.load_administrator_key(), signing_keys=signing_keys, save=save)


def announce_large_models(folder: PrivateFolder, *, is_enabled: bool) -> None:
    """Add the large engine to the network file, or remove it."""
    file = load_network_file(folder.network_file)
    if (FLOAT32_LARGE in file.engines) != is_enabled:
        others = tuple(engine for engine in file.engines if engine != FLOAT32_LARGE)
        file = replace(file, engines=(*others, FLOAT32_LARGE) if is_enabled else others)
        replace_file(folder.network_file, dump_network(file).encode(), mode=SHARED)


def announce_bases(folder: PrivateFolder, bases: tuple[str, ...], max_tflop: int) -> None:
    """Write the base models, and the budget for scoring on them, into the network file."""
    file = load_network_file(folder.network_file)
    announced = replace(file, bases=bases, max_tflop=max_tflop)
    if announced != file:
        replace_file(folder.network_file, dump_network(announced).encode(), mode=SHARED)


def move_network_file(file: NetworkFile, url: str) -> NetworkFile:
    """Replace the server's own URLs, and keep everything that its administrator has added to the file."""
    old = next((one.removesuffix(RPC_PATH) for one in file.rpc_urls if one.endswith(RPC_PATH)), url)
    moved = {old + path: url + path for path in (RPC_PATH, RELAYER_PATH)}
    rpc_urls = tuple(moved.get(one, one) for one in file.rpc_urls)
    return replace(file, rpc_urls=rpc_urls, relayers=tuple(moved.get(one, one) for one in file.relayers))


def build_network_file(url: str, record: DeploymentRecord) -> NetworkFile:
    return NetworkFile(
        rpc_urls=(url + RPC_PATH,),
        ipfs_api_url="",
        record=record,
        engines=PROCESSOR_ENGINES,
        formats=KNOWN_FORMATS,
        relayers=(url + RELAYER_PATH,),
        is_private=True,
    )


async def admit_account(client: Client, account: Address, balance: Wei, *, as_operator: bool) -> Wei:
    """Top an account up to `balance`, and return what it has. With `as_operator`, it may also register an operator."""
    reader = client.reader
    if (held := await reader.market.fetch_balance(account)) < balance:
        await client.sender.send(Transaction(account, b"", Wei(balance - held)))
    if as_operator and not await fetch_is_admitted(reader.rpc, reader.deployment, account):
        await client.governance.admit(account)
    return max(held, balance)
