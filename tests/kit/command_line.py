"""Helpers for CLI tests: a working folder with keys and an open project, and `zarathustra` in it."""

import os
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from pathlib import Path

from devnet.example import load_artefacts
from tests.kit.chain.accounts import TERMS
from tests.kit.chain.market import ACCOUNTS, OWNER, TestMarket, Verdict
from tests.kit.forked_cli import Command, fork_command
from tests.kit.publishing import publish_project
from tests.kit.store.stores import serve_store
from tests.kit.waiting import within
from zarathustra import Zarathustra
from zarathustra.drafting.baselines.networks import build_random_parameters
from zarathustra.sdk.accounts.profiles import Profile
from zarathustra.sdk.network.client import open_client
from zarathustra.sdk.network.config import PROCESSOR_ENGINES, NetworkFile, load_network, save_network
from zarathustra.sdk.projects.definition import Terms
from zarathustra.sdk.submissions.tickets import TicketFolder
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.signing.keystore import KeystoreCost, save_ecdsa_keystore

PASSWORD = "correct horse"


@asynccontextmanager
async def fill_folder(
    market: TestMarket, url: str, folder: Path, accounts: Mapping[str, EcdsaSecretKey], terms: Terms = TERMS
) -> AsyncIterator[NetworkFile]:
    """Publish the example project on the chain at `url`, and write a network file, keys and a model to `folder`."""
    async with serve_store(folder / "store") as store_url:
        network = NetworkFile((url,), store_url, market.record, engines=PROCESSOR_ENGINES)
        save_network(network, folder / "network.json")
        (folder / "password").write_text(PASSWORD)
        for name, key in accounts.items():
            save_ecdsa_keystore(folder / f"{name}.json", key, PASSWORD, cost=KeystoreCost.DEVELOPMENT)
        parameters = build_random_parameters(load_artefacts().architecture, seed=7)
        (folder / "model.safetensors").write_bytes(parameters)
        async with open_client(network.network, ACCOUNTS[OWNER], poll_seconds=0.01) as owner:
            await publish_project(owner, load_artefacts(), terms)
        await market.certify(Verdict())
        yield network


def open_api(folder: Path, account: str) -> Zarathustra:
    """Open the Python API with the key and the tickets that `start_command` uses."""
    profile = Profile(key_file=folder / f"{account}.json", password_file=folder / "password")
    return Zarathustra(
        load_network(folder / "network.json"), profile, TicketFolder(folder / f"tickets of {account}"), input
    )


async def start_command(folder: Path, account: str, *arguments: str) -> Command:
    """Start `zarathustra` with an account's key and tickets."""
    options = {
        "ZARATHUSTRA_NETWORK": "network.json",
        "ZARATHUSTRA_KEY_FILE": f"{account}.json",
        "ZARATHUSTRA_KEY_PASSWORD_FILE": "password",
        "ZARATHUSTRA_TICKETS": f"tickets of {account}",
        "XDG_CONFIG_HOME": str(folder),
    }
    return await fork_command(arguments, folder, {**os.environ, **options})


async def run_command(folder: Path, account: str, *arguments: str, status: int = 0) -> tuple[str, str]:
    """Run `zarathustra` as an account, check its exit status, and return its standard output and standard error."""
    process = await start_command(folder, account, *arguments)
    out, err = await within(process.communicate())
    assert process.returncode == status, err.decode()
    return out.decode(), err.decode()
