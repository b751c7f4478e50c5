"""Tests of the Helm chart's test network on a real cluster. They share one release, but each can run alone."""

import base64
import json
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from pathlib import Path

import pytest

from devnet.contributor import open_account
from devnet.demo import TERMS
from devnet.example import load_artefacts
from tests.kit.containers.language_model import BASE, GUEST, serve_mirror, win_with_an_adapter
from tests.kit.containers.release import (
    ATTEMPT_BLOCKS,
    NAME,
    PODS,
    Release,
    build_image,
    deploy,
    forward,
    kubectl,
    open_namespace,
    replace_pods,
)
from tests.kit.containers.terminal import follow_steps, list_empty_panels, query, run, wait_until_empty
from tests.kit.containers.website import enter_through_the_website
from tests.kit.helm import CHART
from tests.kit.publishing import publish_project
from tests.kit.signing.certificates import make_certificates
from zarathustra.drafting.baselines.networks import build_random_parameters

FORWARDED = {
    "chain": (8545, 8545),
    "store": (5001, 9100),
    "portal": (9107, 9100),
    "gateway": (9108, 9108),
    "relayer": (9111, 9100),
}


@pytest.fixture(scope="module")
def release(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Release]:
    """The installed network, after its scripted contributor has finished."""
    with open_namespace(tmp_path_factory.mktemp("chart")) as opened:
        build_image()
        deploy("--wait-for-jobs")
        yield opened


@pytest.mark.usefixtures("release")
async def test_following_the_install_notes_pays_the_user_and_opens_the_website(tmp_path: Path) -> None:
    output = follow_steps(run("helm", "get", "notes", NAME), tmp_path)
    assert {"Succeeded", f"{NAME}-payment"} <= {*output.split()}
    assert "The contributor was paid: it withdrew" in output
    assert "IMPROVED" in output.split()
    assert "drop_box_failed" not in output
    with forward_services():
        await enter_through_the_website(tmp_path / "guest", tmp_path / "host")


async def test_every_dashboard_panel_has_data_after_a_payment(release: Release) -> None:
    await release.pay_during(lambda: None)
    wait_until_empty(lambda: list_empty_panels(release.prometheus_url), deadline_s=120)


@pytest.mark.parametrize(
    "components",
    [("performer-1", "validator-2", "aggregator-3", "evaluator", "indexer", "store"), ("kafka", "chain")],
    ids=["services", "kafka and chain"],
)
async def test_deleting_pods_during_a_submission_loses_no_vote(release: Release, components: tuple[str, ...]) -> None:
    before = list_crashes()
    await release.pay_during(lambda: replace_pods(*components))
    assert list_crashes() <= before


async def test_two_evaluator_replicas_share_one_long_evaluation(release: Release) -> None:
    deploy("--reuse-values", "--set=services.evaluator.replicas=2")
    wait_until_empty(lambda: query(release.prometheus_url, "count(zarathustra_evaluator_peers > 0)") != [2])
    example = load_artefacts()
    wide = example.architecture.replace(b": 32", b": 1024")
    evaluator = json.dumps({**json.loads(example.evaluator), "samples": 16_384}).encode()
    long = replace(example, architecture=wide, parameters=build_random_parameters(wide, seed=1), evaluator=evaluator)
    async with open_account(release.read_network(), "test owner") as owner:
        await publish_project(owner, long, replace(TERMS, attempt_blocks=ATTEMPT_BLOCKS))
    await release.wait_until_settled()
    borrowed = "zarathustra_evaluator_borrowed_rounds_total > 0"
    wait_until_empty(lambda: not query(release.prometheus_url, borrowed), deadline_s=120)
    release.audit()
    deploy("--reuse-values", "--set=services.evaluator.replicas=1")


async def test_validator_replicas_sharing_a_signer_vote_once(release: Release, tmp_path: Path) -> None:
    files = make_certificates(tmp_path, *(f"{NAME}-signer-{number}" for number in (1, 2, 3)))
    named = {"tls.key": files.key_file, "tls.crt": files.cert_file, "ca.crt": files.ca_file}
    kubectl("create", "secret", "generic", "signer", *(f"--from-file={name}={file}" for name, file in named.items()))
    values = "--set=settings.SIGNER_CA_FILE.key=ca.crt,services.validator.replicas=2"

    def add_signers_and_disrupt() -> None:
        deploy("--reuse-values", f"--values={CHART}/ci/signer.yaml", values)
        replace_pods("validator-1", "signer-2")

    await release.pay_during(add_signers_and_disrupt)
    await release.pay_during(lambda: None)
    signing = "count(zarathustra_signer_signed_votes_total > 0) >= 2"  # a quorum
    wait_until_empty(lambda: not query(release.prometheus_url, signing), deadline_s=120)


@pytest.mark.usefixtures("release")
def test_one_setting_adds_a_base_whose_adapter_wins(tmp_path: Path) -> None:
    with serve_mirror(tmp_path) as mirror, forward_services():
        endpoint = json.dumps([{"name": "HF_ENDPOINT", "value": mirror}])
        values = (f"--set=settings.BASES={BASE}", f"--set-json=baseDisk.extraEnv={endpoint}")
        deploy("--reuse-values", "--wait-for-jobs", *values)
        for name, content in json.loads(kubectl("get", "secret", f"{NAME}-guest", "--output=json"))["data"].items():
            (tmp_path / name).touch(mode=0o600)
            (tmp_path / name).write_bytes(base64.b64decode(content))
        win_with_an_adapter(mirror, GUEST.format(tmp_path), tmp_path)


@contextmanager
def forward_services() -> Iterator[None]:
    """Forward the ports that the release's notes list."""
    with ExitStack() as stack:
        for service, (local, port) in FORWARDED.items():
            stack.enter_context(forward(f"service/{NAME}-{service}", port, local=local))
        yield


def list_crashes() -> set[tuple[str, int]]:
    """Return the pods whose container was restarted, and how often."""
    pods = json.loads(kubectl("get", "pods", PODS, "--output=json"))["items"]
    statuses = [(pod["metadata"]["name"], one) for pod in pods for one in pod["status"].get("containerStatuses", [])]
    return {(name, status["restartCount"]) for name, status in statuses if status["restartCount"]}
