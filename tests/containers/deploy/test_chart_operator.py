"""Tests that a new operator can join the chart's test network with `operator init` and `helm install`.

Its RPC node has a certificate from a private authority. It then follows the guide to move its votes and to roll back.
"""

import json
from dataclasses import replace
from pathlib import Path

import pytest
import yaml

from services.gateway.records.feed import RESPONSE_SECONDS
from services.gateway.records.pages import MAX_WAIT_SECONDS
from tests.kit.containers import private_node
from tests.kit.containers.newcomer import Newcomer
from tests.kit.containers.release import NAME, build_image, deploy, kubectl, open_namespace
from tests.kit.containers.terminal import CommandError, run, wait_until_empty
from tests.kit.paths import ROOT
from tests.kit.runbooks import read_commands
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
        authority = private_node.start_private_node(tmp_path / "certificates")
        node = (f"--set=ETH_RPC_URLS={private_node.URL}", f"--set=SSL_CERT_FILE={authority}")
        printed = await newcomer.init("--for=kubernetes", f"--namespace={namespace}", *node)
        request_little_cpu(Path(printed["file"]))
        give_validator_a_claim("votes", Path(printed["file"]))
        run(*printed["start"], "--timeout=15m")
        await newcomer.earn("http://operator-gateway:9108")
        run(*printed["check"])

        (tmp_path / "my-values.yaml").symlink_to(printed["file"])
        (tmp_path / "deploy").symlink_to(ROOT / "deploy")
        move_votes_to_an_empty_disk(tmp_path)
        run(*printed["check"])
        lose_the_only_peer(printed["check"])
        try_rollback_after_a_newer_market(tmp_path)

        moved = ("--set=services.validator.replicas=2", f"--set=settings.KAFKA_BOOTSTRAP_SERVERS={NAME}-kafka:9092")
        with pytest.raises(CommandError, match="would vote on two brokers"):
            run(*printed["start"], *moved)


def request_little_cpu(file: Path) -> None:
    """Lower the evaluator's request in a values file, because a whole network shares the node."""
    values = yaml.safe_load(file.read_text())
    values["services"]["evaluator"] = {"resources": {"requests": {"cpu": "25m"}}}
    file.write_text(yaml.safe_dump(values))


def give_validator_a_claim(name: str, file: Path) -> None:
    """Create an empty claim, and name it in a values file."""
    spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    claim = {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": name}, "spec": spec}
    run("kubectl", "create", "--filename=-", stdin=json.dumps(claim))
    values = yaml.safe_load(file.read_text())
    values["services"].setdefault("validator", {})["disk"] = {"existingClaim": name}
    file.write_text(yaml.safe_dump(values))


def move_votes_to_an_empty_disk(folder: Path) -> None:
    stop, export = read_commands("Export the votes on Kubernetes")
    hold, import_, start = read_commands("Import the votes on Kubernetes")
    with pytest.raises(CommandError, match="cannot open the vote log"):
        follow(export, folder)
    follow(stop, folder)
    follow(export, folder)
    exported = json.loads((folder / "votes.json").read_text())
    assert exported["votes"]

    give_validator_a_claim("empty", folder / "my-values.yaml")
    with pytest.raises(CommandError, match="would leave its data on the claim votes"):
        follow(start, folder)
    follow(hold, folder)
    assert f"{len(exported['votes'])} votes" in follow(import_, folder)
    follow(export, folder)
    assert json.loads((folder / "votes.json").read_text()) == exported
    follow(start, folder)


def lose_the_only_peer(check: list[str]) -> None:
    """Stop the founders' gateway, which has 49 % of the stake behind it, and assert that `doctor` names it."""

    def is_passing() -> bool:
        try:
            run(*check)
        except CommandError:
            return False
        return True

    kubectl("delete", f"deployment/{NAME}-gateway", "--cascade=foreground")
    # A poll that is sent as the pod stops may get no answer. Our gateway then notices only at its timeout.
    wait_until_empty(is_passing, deadline_s=MAX_WAIT_SECONDS + RESPONSE_SECONDS)
    unwrapped = "".join(kubectl("logs", "operator-doctor-main").split())
    assert f"first=http://{NAME}-gateway:9108" in unwrapped


def try_rollback_after_a_newer_market(folder: Path) -> None:
    """Assert that the hook refuses it. Running pods keep their copy of the deployment file."""
    newer = {"data": {"deployment.json": json.dumps({"format": "deployment/99"})}}
    kubectl("patch", "configmap", "zarathustra-deployment", "--type=merge", f"--patch={json.dumps(newer)}")
    with pytest.raises(CommandError):
        run("helm", "rollback", "operator", "1")
    explain, unlock = read_commands("Roll back")
    assert "The rollback is refused" in follow(explain, folder)
    follow(unlock, folder)


def follow(command: str, folder: Path) -> str:
    """Run a command of the guide, with more patience than Helm's five minutes."""
    return run("bash", "-ec", command.replace("--wait", "--wait --timeout=15m"), folder=folder)
