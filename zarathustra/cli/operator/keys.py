"""`zarathustra operator keygen`, `fund`, `publish-key`, `rotate` and `export-env`: the commands for its keys."""

import shlex
from pathlib import Path
from typing import Any

import click

from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.deployments.deployment import dump_record
from zarathustra.chain.nodes.quantities import format_data
from zarathustra.chain.operator_keys import get_key_domain
from zarathustra.chain.port import Receipt
from zarathustra.chain.sending.flights import Transaction
from zarathustra.cli.administrator.results import echo_receipt
from zarathustra.cli.context import (
    AMOUNT,
    FOLDER,
    echo_command_result,
    echo_json,
    json_option,
    network_file_option,
    owner_options,
)
from zarathustra.cli.operator.stake import run_with_account
from zarathustra.cli.paying import open_payment, paying_once
from zarathustra.core.formatting.amounts import format_ether
from zarathustra.core.types import Address, Wei
from zarathustra.files.user_files import reserve_file
from zarathustra.formats.opt_in import add_standard_formats
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.network.config import NetworkFile
from zarathustra.sdk.operators.key_folder import KeyFolder, create_keys
from zarathustra.sdk.operators.transactions import publish_operator_key, rotate_signing_key
from zarathustra.signing.backends import FAST, load_backend
from zarathustra.signing.keystore import read_address


@click.command()
@click.argument("folder", type=FOLDER)
@json_option
def keygen(folder: Path, as_json: bool) -> None:
    """Generate a new operator's keys in FOLDER: signing.json, voting.json, keeper.json, and their password.

    Back the folder up. Then send ETH for gas to the signing and keeper addresses with `zarathustra operator fund`.
    """
    keys = create_keys(folder)
    signing, keeper = Address(keys.operator_id), keys.keeper_address
    rows = {"folder": folder, "signing": format_address(signing), "keeper": format_address(keeper)}
    document = {"folder": str(folder), "signing": signing, "keeper": keeper, "voting_key": keys.voting_key}
    echo_command_result(document, {**rows, "voting key": format_data(keys.voting_key)}, as_json=as_json)


@click.command()
@click.argument("folder", type=FOLDER)
@click.argument("amount", type=AMOUNT)
@owner_options
def fund(folder: Path, amount: Wei, as_json: bool, **options: Any) -> None:
    """Send AMOUNT for gas to each of the signing and keeper accounts whose keys are in FOLDER.

    Your account pays. Anyone who has those keys can spend the remaining balance.
    """
    accounts = KeyFolder(folder).gas_accounts
    deployment, payer = options["network"].record.deployment, options["account"].address
    payments = [open_payment(deployment, payer, f"fund {format_address(one)}", amount) for one in accounts]

    async def send_funds(client: Client) -> None:
        for account, payment in zip(accounts, payments, strict=True):
            await client.sender.send_once(Transaction(account, b"", amount), payment)

    with paying_once(*payments, as_json=as_json):
        run_with_account(send_funds, **options)
        rows = {"funded": ", ".join(map(format_address, accounts)), "each with": format_ether(amount)}
        echo_command_result({"funded": accounts, "amount": amount}, rows, as_json=as_json)


@click.command("publish-key")
@click.argument("folder", type=FOLDER)
@owner_options
def publish_key(folder: Path, as_json: bool, **options: Any) -> None:
    """Publish the key with which the operator whose keys are in FOLDER reads sealed models. Any account can pay.

    `operator register`, `operator rotate` and the operator's services do this by themselves. Use this command if
    `operator doctor` still reports a missing key.
    """
    keys = KeyFolder(folder)
    get_key_domain(options["network"].record.deployment)  # explains a network file without the contract
    signing_key, address = keys.load_signing_key(), Address(keys.operator_id)
    receipt = run_with_account(lambda client: publish_operator_key(client, signing_key), **options)
    rows = {"key for sealed models": f"{'published' if receipt else 'already published'} for {format_address(address)}"}
    echo_command_result({"signing": address, "is_new": receipt is not None}, rows, as_json=as_json)


@click.command()
@click.argument("folder", type=FOLDER)
@owner_options
def rotate(folder: Path, as_json: bool, **options: Any) -> None:
    """Replace the signing key of the operator whose keys are in FOLDER, starting with the next sealed set.

    The new key is written to FOLDER/signing-next.json. Send it ETH for gas. Once the next set is sealed, rename it to
    signing.json and restart the services. You abstain on models that were sealed for the old key.
    """
    keys = KeyFolder(folder)
    encoded_key = load_backend(FAST).g1_to_eip2537(keys.voting_key)
    signing_key = keys.load_next_signing_key()

    async def send_key_rotation(client: Client) -> Receipt:
        return await rotate_signing_key(client, keys.operator_id, signing_key, bls_key_eip2537=encoded_key)

    address = format_address(read_address(keys.next_signing_file))
    echo_receipt(run_with_account(send_key_rotation, **options), {"next signing key": address}, as_json=as_json)


@click.command("export-env")
@click.argument("folder", type=FOLDER)
@click.option(
    "--kafka", envvar="KAFKA_BOOTSTRAP_SERVERS", required=True, help="Kafka's brokers, comma-separated, host:port."
)
@json_option
@network_file_option
def export_env(network: NetworkFile, folder: Path, kafka: str, as_json: bool) -> None:
    """Print the environment variables for the services of the operator whose keys are in FOLDER.

    It also writes FOLDER/deployment.json, which the services read.
    """
    keys = KeyFolder(folder.absolute())
    deployment_file = keys.path / "deployment.json"
    with reserve_file(deployment_file, is_overwriting=True) as write:
        write(dump_record(network.record))
    settings = {
        "KAFKA_BOOTSTRAP_SERVERS": kafka,
        "ETH_RPC_URLS": ",".join(network.rpc_urls),
        "IPFS_API_URL": network.ipfs_api_url,
        "DEPLOYMENT_FILE": str(deployment_file),
        "OPERATOR_KEY_FILE": str(keys.signing_file),
        "OPERATOR_KEY_PASSWORD_FILE": str(keys.password_file),
        "BLS_KEY_FILE": str(keys.voting_file),
        "BLS_KEY_PASSWORD_FILE": str(keys.password_file),
        "VOTE_LOG_FILE": str(keys.path / "votes.sqlite"),
        "DATA_DIR": str(keys.path / "aggregator"),
    }
    if not network.ipfs_api_url:
        del settings["IPFS_API_URL"]
    settings["FORMATS"] = ",".join(add_standard_formats(network.formats))
    if network.bases:
        settings |= {"BASES": ",".join(network.bases), "MAX_TFLOP": str(network.max_tflop)}
    if keys.keeper_file.exists():
        settings |= {"KEEPER_KEY_FILE": str(keys.keeper_file), "KEEPER_KEY_PASSWORD_FILE": str(keys.password_file)}
    if as_json:
        echo_json(settings)
    else:
        click.echo("\n".join(f"{name}={shlex.quote(value)}" for name, value in settings.items()))
