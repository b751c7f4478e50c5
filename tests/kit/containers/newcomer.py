"""Simulates a new operator who joins a test network with the commands in the operator guide."""

import asyncio
import json
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from devnet.bootstrap import FAUCET
from devnet.contributor import open_account, publish_example
from devnet.parts.funding import fund_account
from tests.kit.containers.release import ATTEMPT_BLOCKS
from tests.kit.containers.terminal import DEADLINE_S, IMAGE_REPOSITORY, IMAGE_TAG, CommandError, run, wait_until_empty
from zarathustra.chain.deployments.addresses import parse_address
from zarathustra.chain.nodes.rpc import HttpRpc
from zarathustra.core.project import ProjectStatus
from zarathustra.sdk.network.config import NetworkFile, save_network
from zarathustra.sdk.network.polling import wait_for_project_open

STAKE = "100 ETH"  # the three founders have 96 together, so no quorum forms without the newcomer
PEER_NETWORKS = "10.0.0.0/8,172.16.0.0/12,192.168.0.0/16,100.64.0.0/10,fc00::/7"  # as in the guide to test networks
ON_A_TEST_NETWORK = (f"--set=PEER_NETWORKS={PEER_NETWORKS}", "--set=SWEEP_SECONDS=1")


@dataclass(frozen=True)
class Newcomer:
    """A new operator with an empty `folder` and no account. `network` holds URLs reachable from this process."""

    folder: Path
    network: NetworkFile

    async def init(self, *options: str) -> Any:
        """Run `operator init`, fund the account that it creates, and run it again. Return its JSON document."""
        save_network(self.network, self.folder / "network.json")
        (self.folder / "password").write_text("correct horse")
        files = (f"--network={self.folder}/network.json", f"--password-file={self.folder}/password")
        image = f"--image={IMAGE_REPOSITORY}:{IMAGE_TAG}"
        init = ("operator", "init", self.keys, *files, image, *ON_A_TEST_NETWORK, f"--stake={STAKE}", *options)
        with pytest.raises(CommandError, match=r"missing funds\."):
            self.run(*init)
        async with HttpRpc(self.network.rpc_urls) as rpc:
            await fund_account(rpc, parse_address(self.run("config", "show")["address"]), FAUCET)
        return self.run(*init, "--yes")

    async def earn(self, gateway_url: str) -> None:
        """Publish the gateway, wait until the operator is in the set, open a task, and claim the fee for its vote."""
        self.run("operator", "set-gateway", self.keys, gateway_url, "--no-check")
        wait_until_empty(lambda: self.run("operator", "status", self.keys)["sealed_stake"] is None)
        async with asyncio.timeout(DEADLINE_S), open_account(self.network.network, "owner") as owner:
            project_id = await publish_example(owner, self.network.network, attempt_blocks=ATTEMPT_BLOCKS)
            assert (await wait_for_project_open(owner.reader, project_id)).status is ProjectStatus.OPEN
        assert self.run("operator", "claim", self.keys)["credited"].endswith(" ETH")

    @property
    def keys(self) -> str:
        return str(self.folder / "my-operator")

    def run(self, *arguments: str) -> Any:
        cli = (sys.executable, "-m", "zarathustra.cli")
        return json.loads(run("env", f"XDG_CONFIG_HOME={self.folder}", *cli, *arguments, "--json"))
