"""Tests that a new operator can join the chart's test network with `operator init` and `helm install`."""

from dataclasses import replace
from pathlib import Path

import pytest

from tests.kit.containers.newcomer import Newcomer
from tests.kit.containers.release import NAME, build_image, deploy, kubectl, open_namespace
from tests.kit.containers.terminal import CommandError, run
from zarathustra.sdk.network.config import parse_network_file

UNUSED = ("testnet.contributor", "services.portal.enabled", "services.notifier.enabled", "services.relayer.enabled")


async def test_operator_installed_with_init_and_helm_votes_and_is_paid(tmp_path: Path) -> None:
    with open_namespace(tmp_path) as release:
        build_image()
        deploy("--wait-for-jobs", *(f"--set={value}=false" for value in UNUSED))
        text = kubectl("get", "configmap", f"{NAME}-deployment", r"--output=jsonpath={.data.network\.json}")
        network = replace(
            parse_network_file(text, tmp_path), rpc_urls=(release.chain_url,), ipfs_api_url=release.store_url
        )
        namespace = kubectl("config", "view", "--minify", "--output=jsonpath={..namespace}")
        newcomer = Newcomer(tmp_path, network)
        printed = await newcomer.init(
            "--for=kubernetes", f"--namespace={namespace}", f"--set=ETH_RPC_URLS=http://{NAME}-chain:8545"
        )
        run(
            *printed["start"], "--timeout=15m", "--set=services.evaluator.resources.requests.cpu=25m"
        )  # a small CPU request, because a whole network shares the node
        await newcomer.earn("http://operator-gateway:9108")
        run(*printed["check"])
        moved = ("--set=services.validator.replicas=2", f"--set=settings.KAFKA_BOOTSTRAP_SERVERS={NAME}-kafka:9092")
        with pytest.raises(CommandError, match="would vote on two brokers"):
            run(*printed["start"], *moved)
