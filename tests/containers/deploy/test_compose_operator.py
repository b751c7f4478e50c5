"""Tests that a new operator with its own broker joins the compose demo by `operator init` and `docker compose up`."""

import json
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory

from devnet.published_ports import CHAIN_URL, STORE_URL
from tests.kit.containers.newcomer import Newcomer
from tests.kit.containers.terminal import IMAGE_REPOSITORY, IMAGE_TAG, run
from tools.containers.packages import WORK
from zarathustra.sdk.network.config import parse_network_file

DEMO = "zarathustra-containers-test-network"
ROLES = ("gateway", "performer", "validator")
SERVICES = ("indexer", "demo-evaluator", "store-2", "store-3", *(f"{role}-{n}" for role in ROLES for n in (1, 2, 3)))
INSIDE = ("ETH_RPC_URLS=http://chain:8545", "GATEWAY_PORT=127.0.0.1:9118")


async def test_operator_started_with_init_and_compose_votes_and_is_paid(tmp_path: Path) -> None:
    demo = ("env", f"RUNTIME_IMAGE={IMAGE_REPOSITORY}:{IMAGE_TAG}", "docker", "compose", f"--project-name={DEMO}")
    joined = tmp_path / "joined.yaml"
    joined.write_text(json.dumps({"networks": {"default": {"name": f"{DEMO}_default", "external": True}}}))

    def adapt(command: list[str]) -> list[str]:
        """Join the demo's Docker network, under a compose project name that cannot clash with a real operator's."""
        return [*command[:6], f"--file={joined}", f"--project-name={DEMO}-operator", *command[6:]]

    WORK.mkdir(parents=True, exist_ok=True)
    with TemporaryDirectory(dir=WORK) as folder, ExitStack() as stack:  # the isolated node can mount only that folder
        stack.callback(run, *demo, "down", "--volumes")
        run(*demo, "up", "--detach", "--build", *SERVICES)
        network = parse_network_file(run(*demo, "exec", "indexer", "cat", "/run/zarathustra/network.json"), tmp_path)
        newcomer = Newcomer(Path(folder), replace(network, rpc_urls=(CHAIN_URL,), ipfs_api_url=STORE_URL))
        printed = await newcomer.init("--for=compose", *(f"--set={setting}" for setting in INSIDE))
        stack.callback(run, *adapt([*printed["start"][:6], "down", "--volumes"]))
        run(*adapt(printed["start"]))
        await newcomer.earn("http://gateway:9108")  # the only aggregator is the newcomer's
        run(*adapt(printed["check"]))
