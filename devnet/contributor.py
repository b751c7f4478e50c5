"""`python -m devnet.contributor`: the scripted contributor of the compose demo and the Helm testnet.

It publishes the example project, submits a model, withdraws the reward, and prepares a funded account for the user.
It keeps no state: after a restart, it reads from the chain which steps are still to do.
"""

import argparse
import asyncio
import runpy
import sys
import tempfile
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace
from pathlib import Path
from typing import Final

import safetensors.numpy

from devnet.bootstrap import FAUCET
from devnet.cluster import in_cluster, read_files
from devnet.example import FOLDER
from devnet.keys import derive_key
from devnet.parts.funding import fund_account
from devnet.published_ports import PORTAL_URL, use_published_ports
from devnet.submitting import submit
from devnet.testnet import wait_until_answered
from zarathustra.authoring.templates.folders import create_project
from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.market import BASELINE_INDEX
from zarathustra.chain.stored import RewardStatus
from zarathustra.core.formatting.amounts import format_ether, format_score
from zarathustra.core.outcomes import Outcome
from zarathustra.core.project import ProjectStatus
from zarathustra.core.types import ZERO_ADDRESS, ProjectId, SubmissionIndex
from zarathustra.sdk.network.client import Client, open_client
from zarathustra.sdk.network.config import Network, NetworkFile, load_network_file, save_network
from zarathustra.sdk.network.polling import POLL_SECONDS, wait_for_outcome, wait_for_project_open
from zarathustra.sdk.projects.folder import load_artefacts, load_terms
from zarathustra.sdk.publishing.owner import fund_project
from zarathustra.sdk.submissions.contributor import withdraw
from zarathustra.signing.keystore import KeystoreCost, save_ecdsa_keystore
from zarathustra.system.manual import link_pages
from zarathustra.telemetry.log import configure_logging

PASSWORD: Final = "development"  # noqa: S105  # its key protects nothing
ATTEMPT_BLOCKS: Final = 600  # on a busy machine, the services need minutes to start
OPEN_BLOCKS: Final = 30 * 24 * 3600  # at least 30 days
PRICE: Final = "0.5 ETH"  # about a third of what the scripted model earns
COMPOSE_STEPS: Final = """
The network is running. Its website is at {portal}/projects/{project}
To submit a better model, open a second terminal in this folder. It needs the command line: pip install .

  docker compose cp contributor:{guest} .
  export ZARATHUSTRA_NETWORK=guest/network.json
  export ZARATHUSTRA_KEY_FILE=guest/key.json ZARATHUSTRA_KEY_PASSWORD_FILE=guest/password
  python examples/square/fit.py examples/square/architecture.json guest/model.safetensors
  zarathustra submission submit {project} guest/model.safetensors --wait
  zarathustra account withdraw

The account in guest/ has test ETH, so it can also publish projects. docs/guides/test-networks.md has more."""


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m devnet.contributor", description=__doc__)
    parser.add_argument("--network", type=Path, required=True, help="the network file that `devnet.testnet` wrote")
    parser.add_argument("--ipfs-url", required=True, help="the content store, as this process reaches it")
    parser.add_argument("--guest", type=Path, required=True, help="the folder for the user's network file and key")
    parser.add_argument("--release", help="also store that folder in the Secret RELEASE-guest of this cluster")
    arguments = parser.parse_args()
    configure_logging("contributor", level="WARNING", stream=sys.stdout)
    file = replace(load_network_file(arguments.network), ipfs_api_url=arguments.ipfs_url)
    asyncio.run(wait_until_answered(lambda: run(file, arguments.guest, arguments.release)))
    return 0


async def run(file: NetworkFile, guest: Path, release: str | None) -> None:
    """Run the remaining steps, and print their results."""
    await prepare_guest(file, guest)
    if release is not None:
        async with in_cluster(release) as cluster:
            await cluster.write("Secret", "guest", read_files(guest))
    network = through_store(file)
    async with open_account(network, "owner") as owner:
        project_id = await find_project(owner) or await publish_example(owner, network)
        print(f"Project {project_id} is f(x) = x². The operators evaluate its initial weights.")
        await wait_for_project_open(owner.reader, project_id)
    async with open_account(network, "contributor") as contributor:
        await win_first_reward(contributor, project_id)
    if release is None:
        print(link_pages(COMPOSE_STEPS, website=PORTAL_URL).format(portal=PORTAL_URL, project=project_id, guest=guest))


def through_store(file: NetworkFile) -> Network:
    """Return the network for a client that writes to the first site's store: clients refuse private gateways."""
    return replace(file, record=replace(file.record, gateways=None), upload_url="").network


async def prepare_guest(file: NetworkFile, folder: Path) -> None:
    """Write the user's files: a network file with addresses that work outside the containers, and a funded key."""
    folder.mkdir(mode=0o700, exist_ok=True)  # noqa: ASYNC240  # nothing else runs
    for name in ("network.json", "key.json"):  # left by an earlier run
        (folder / name).unlink(missing_ok=True)
    save_network(use_published_ports(file), folder / "network.json")
    save_ecdsa_keystore(folder / "key.json", derive_key("guest"), PASSWORD, cost=KeystoreCost.DEVELOPMENT)
    (folder / "password").write_text(PASSWORD)
    async with open_account(file.network, "guest") as guest:
        print(f"Your account is {format_address(guest.address)}.")


async def find_project(owner: Client) -> ProjectId | None:
    """Return the project that an earlier run published, unless it was cancelled."""
    for project_id in await owner.reader.market.fetch_project_ids():
        project = await owner.reader.market.fetch_stored_project(project_id)
        if project.owner == owner.address and project.status is not ProjectStatus.CANCELLED:
            return project_id
    return None


async def publish_example(owner: Client, network: Network, *, attempt_blocks: int = ATTEMPT_BLOCKS) -> ProjectId:
    """Publish the project that `zarathustra project init` writes."""
    with tempfile.TemporaryDirectory() as name:
        create_project(folder := Path(name))
        artefacts, terms = load_artefacts(folder), load_terms(folder, await owner.reader.market.fetch_limits())
    return await fund_project(owner, artefacts, replace(terms, attempt_blocks=attempt_blocks, open_blocks=OPEN_BLOCKS))


async def win_first_reward(contributor: Client, project_id: ProjectId) -> None:
    """Submit a model and collect its reward, unless a user has won first."""
    index = await find_submission(contributor, project_id)
    if index is None and not await has_winner(contributor, project_id):
        index = await submit_model(contributor, project_id)
    if index is not None:
        outcome = (await wait_for_outcome(contributor.reader, project_id, index)).outcome
        # A user can also win while the model waits for its turn.
        if outcome is Outcome.IMPROVED or not await has_winner(contributor, project_id):
            await collect_reward(contributor, project_id, index)
            return
    print("Somebody else has won the first reward, so the scripted contributor stops.")


async def has_winner(contributor: Client, project_id: ProjectId) -> bool:
    return (await contributor.reader.market.fetch_stored_project(project_id)).champion_index != BASELINE_INDEX


async def find_submission(contributor: Client, project_id: ProjectId) -> SubmissionIndex | None:
    """Return the submission that an earlier run of this script committed and offered, if any.

    An unrevealed commitment is left to expire.
    """
    market = contributor.reader.market
    for index in map(SubmissionIndex, range(1, (await market.fetch_stored_project(project_id)).submission_count)):
        submission = await market.fetch_submission(project_id, index)
        if submission.contributor == contributor.address and submission.parameters_cid:
            return index
    return None


async def submit_model(contributor: Client, project_id: ProjectId) -> SubmissionIndex:
    """Submit a model that predicts x² / 2, which leaves room for the user's model to improve on it."""
    fitted, _loss = runpy.run_path(str(FOLDER / "fit.py"))["fit"]((FOLDER / "architecture.json").read_bytes(), seed=1)
    tensors = safetensors.numpy.load(fitted)
    halved = {name: tensors[name] / 2 for name in ("y.weight", "y.bias")}
    index = await submit(contributor, project_id, safetensors.numpy.save(tensors | halved), price=PRICE)
    print(f"A contributor offered submission {index}. A performer evaluates it, and the attesters vote.")
    return index


async def collect_reward(contributor: Client, project_id: ProjectId, index: SubmissionIndex) -> None:
    """Wait until the model is scored and the result can no longer be disputed, then withdraw the reward.

    Exits if the model did not win.
    """
    market = contributor.reader.market
    submission = await wait_for_outcome(contributor.reader, project_id, index)
    if submission.outcome is not Outcome.IMPROVED:
        sys.exit(f"Submission {index} ended as {submission.outcome.name}. See the logs of performers and validators.")
    scores = (format_score(score) for score in (submission.champion_score, submission.challenger_score))
    print(f"Submission {index} improved R² from {' to '.join(scores)}.")
    while (await market.fetch_withheld(project_id, index)).status is not RewardStatus.NONE:
        await asyncio.sleep(POLL_SECONDS)
    if await market.fetch_credit(contributor.address, ZERO_ADDRESS):
        print(f"The contributor was paid: it withdrew {format_ether(await withdraw(contributor))}, reward and bond.")
    else:
        print("The contributor was paid in an earlier run.")


@asynccontextmanager
async def open_account(network: Network, role: str) -> AsyncIterator[Client]:
    """Open the account of a role, and fund it on first use."""
    async with open_client(network, derive_key(role)) as client:
        if await client.reader.market.fetch_balance(client.address) == 0:
            await fund_account(client.reader.rpc, client.address, FAUCET)
        yield client


if __name__ == "__main__":
    sys.exit(main())
