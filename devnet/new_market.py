"""Adds the newest market to a test network that an earlier release founded."""

from dataclasses import replace
from pathlib import Path

from devnet.keys import load_administrator_key
from zarathustra.chain.deployments.deployment import load_record
from zarathustra.sdk.administration.new_market import add_newest_market, build_changed_files
from zarathustra.sdk.network.config import load_network_file
from zarathustra.system.atomic_files import SHARED, replace_file


async def add_market(directory: Path, rpc_url: str) -> None:
    """Add the market, and update the files in the network's folder. Its services must start afterwards."""
    published = load_network_file(directory / "network.json")
    current = replace(published, rpc_urls=(rpc_url,), record=load_record(directory / "deployment.json"))
    record = await add_newest_market(current, load_administrator_key(directory / "administrator").key)
    for name, text in build_changed_files(published, record).items():
        replace_file(directory / name, text.encode(), mode=SHARED)
