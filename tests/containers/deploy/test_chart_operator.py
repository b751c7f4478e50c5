"""Tests that a new operator can join the chart's test network with `operator init` and `helm install`."""

from dataclasses import replace
from pathlib import Path

from tests.kit.containers.newcomer import Newcomer
from tests.kit.containers.release import NAME, build_image, deploy, forward, kubectl, open_namespace
from tests.kit.containers.terminal import run
from zarathustra.sdk.network.config import parse_network_file

INSIDE = (
    f"ETH_RPC_URLS=http://{NAME}-chain:8545",
    f"IPFS_API_URL=http://{NAME}-store:9100",
    f"KAFKA_BOOTSTRAP_SERVERS={NAME}-kafka:9092",
)
UNUSED = ("testnet.contributor", "services.portal.enabled", "services.notifier.enabled", "services.dropbox.enabled")


async def test_operator_installed_with_init_and_helm_votes_and_is_paid(tmp_path: Path) -> None:
    with open_namespace(tmp_path) as release, forward(f"service/{NAME}-kafka", 9094, local=9094):
        build_image()
        deploy("--wait-for-jobs", *(f"--set={value}=false" for value in UNUSED))
        text = kubectl("get", "configmap", f"{NAME}-deployment", r"--output=jsonpath={.data.network\.json}")
        network = replace(
            parse_network_file(text, tmp_path), rpc_urls=(release.chain_url,), ipfs_api_url=release.store_url
        )
        namespace = kubectl("config", "view", "--minify", "--output=jsonpath={..namespace}")
        newcomer = Newcomer(tmp_path, network)
        printed = await newcomer.init(
            "--for=kubernetes", f"--namespace={namespace}", *(f"--set={one}" for one in INSIDE)
        )
        run(
            *printed["start"], "--timeout=15m", "--set=services.evaluator.resources.requests.cpu=25m"
        )  # a small CPU request, because a whole network shares the node
        await newcomer.earn()
        run(*printed["check"])
