"""Adds the newest market to a test network that an earlier release founded."""

from dataclasses import replace
from pathlib import Path

from devnet.keys import SIGNING_FILE, load_administrator_key, load_signing_key
from zarathustra.chain.deployments.deployment import DeploymentRecord, load_record
from zarathustra.sdk.administration.new_market import add_newest_market, build_changed_files
from zarathustra.sdk.network.config import load_network_file
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.system.atomic_files import SHARED, replace_file


async def add_market(directory: Path, rpc_url: str) -> None:
    """Add the market, and update the files in the network's folder. Its services must start afterwards."""
    published = load_network_file(directory / "network.json")
    current = replace(published, rpc_urls=(rpc_url,), record=load_record(directory / "deployment.json"))

    def save(record: DeploymentRecord) -> None:
        for name, text in build_changed_files(published, record).items():
            replace_file(directory / name, text.encode(), mode=SHARED)

    key = load_administrator_key(directory / "administrator").key
    await add_newest_market(current, key, signing_keys=_load_signing_keys(directory), save=save)


def _load_signing_keys(directory: Path) -> list[EcdsaSecretKey]:
    """Load the keys of the network's own operators, which do not run yet and so cannot publish theirs."""
    return [load_signing_key(file.parent) for file in sorted(directory.glob(f"operator-*/{SIGNING_FILE}"))]
