"""`make devnet`: keeps a network running with an open project, and prints the commands to try it."""

import asyncio
import contextlib
import sys
from dataclasses import replace
from pathlib import Path
from typing import Final

from rich.console import Console

from devnet.accounts import POLL_SECONDS
from devnet.bootstrap import FAUCET
from devnet.contributor import find_project
from devnet.demo import TERMS
from devnet.diamonds import TABLE
from devnet.example import FOLDER, TRAINING_SCRIPT, load_artefacts
from devnet.faucet import listing_network
from devnet.keys import derive_key
from devnet.network import Devnet
from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.reader import ChainTaskReader
from zarathustra.core.errors import Retry
from zarathustra.sdk.network.client import open_client
from zarathustra.sdk.network.polling import wait_for_project_open
from zarathustra.sdk.projects.definition import Artefacts
from zarathustra.sdk.publishing.owner import fund_project
from zarathustra.signing.ecdsa import compute_address
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.signing.keystore import KeystoreCost, save_ecdsa_keystore
from zarathustra.system.manual import link_pages

PASSWORD: Final = "development"  # noqa: S105  its keys protect nothing
FINISH_SECONDS: Final = 30
HINTS: Final = """
The network runs; Ctrl-C stops it. Project {project} is f(x) = x². In a browser:

  {portal}

In another terminal, as a contributor:

  export ZARATHUSTRA_NETWORK={network}
  export ZARATHUSTRA_KEY_FILE={contributor}
  export ZARATHUSTRA_KEY_PASSWORD_FILE={password}

  zarathustra project show {project}
  {python} {script} {architecture} my-model.safetensors
  zarathustra submission submit {project} my-model.safetensors --wait
  zarathustra account withdraw

As an owner, with the same network and password:

  export ZARATHUSTRA_KEY_FILE={owner}

  zarathustra project init my-project
  zarathustra project publish my-project

To publish a PyTorch model of yours, follow docs/tutorial.md.
For a competition on a table, follow docs/guides/first-competition.md. Here is one to try:

  zarathustra project init diamonds --data {table} \\
    --target cut --holdout 0.4 --deadline 15min --prize "5000 USDC"

Entering a competition is free, through the relayer at {relayer}. An account of yours gets ETH and
USDC with `zarathustra devnet fund ADDRESS`. An operator of yours can join the first site, as
docs/guides/test-networks.md says, with

  export KAFKA_BOOTSTRAP_SERVERS={kafka} IPFS_API_URL={store} POLL_SECONDS=0.2

Projects can pay in ETH, in a mock USDC, or in the development token
{token}. Both accounts hold some of each.
logs: {logs}
"""


async def stay_up(devnet: Devnet, console: Console) -> None:
    """Publish the example project unless it exists, print how to take part, and wait until stopped."""
    password_file = devnet.directory / "development-password"
    password_file.touch(mode=0o600)
    password_file.write_text(PASSWORD)
    contributor, owner_file = [await create_account(devnet, name) for name in ("contributor", "owner")]
    async with open_client(devnet.network, derive_key("owner"), poll_seconds=POLL_SECONDS) as owner:
        await devnet.chain.fund(devnet.rpc, owner.address, FAUCET)
        project_id = await find_project(owner) or await fund_project(owner, _load_example(), TERMS)
        await wait_for_project_open(owner.reader, project_id)
    console.print(
        link_pages(HINTS, website=devnet.portal_url).format(
            project=project_id,
            portal=f"{devnet.portal_url}/projects/{project_id}",
            network=devnet.network_file,
            contributor=contributor,
            owner=owner_file,
            table=TABLE,
            password=password_file,
            python=sys.executable,
            script=TRAINING_SCRIPT,
            architecture=FOLDER / "architecture.json",
            token=format_address(devnet.token.address),
            kafka=devnet.broker.bootstrap_servers,
            store=devnet.sites[0].store_url,
            relayer=devnet.network.relayers[0] if devnet.network.relayers else "(none)",
            logs=devnet.directory / "logs",
        ),
        highlight=False,
        soft_wrap=True,
    )
    with listing_network(devnet.directory):
        try:
            await asyncio.Event().wait()
        finally:
            await finish_tasks(devnet, console)


async def finish_tasks(devnet: Devnet, console: Console) -> None:
    """Give open tasks time to settle. A resumed anvil lacks the hashes of its last blocks, which prove their seeds."""
    reader = ChainTaskReader(devnet.rpc, devnet.network.deployment)
    with contextlib.suppress(Retry, OSError):  # includes the timeout, and a closed terminal
        async with asyncio.timeout(FINISH_SECONDS):
            if await reader.fetch_open_tasks():
                console.print(f"waiting up to {FINISH_SECONDS} seconds for open tasks", highlight=False)
            while await reader.fetch_open_tasks():
                await asyncio.sleep(POLL_SECONDS)


async def create_account(devnet: Devnet, name: str) -> Path:
    """Create a funded account for the user, unless an earlier run did. Return its keystore."""
    key_file = devnet.directory / f"development-{name}.json"
    if not key_file.exists():
        key = EcdsaSecretKey.generate()
        await devnet.fund(compute_address(key))
        save_ecdsa_keystore(key_file, key, PASSWORD, cost=KeystoreCost.DEVELOPMENT)
    return key_file


def _load_example() -> Artefacts:
    """Load the example with an evaluator file of its own, or `publish` would refuse the owner's copy as a duplicate."""
    artefacts = load_artefacts()
    return replace(artefacts, evaluator=artefacts.evaluator + b"\n")
