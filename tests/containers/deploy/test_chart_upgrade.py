"""Tests upgrades of networks that were installed with the chart and the image of an earlier release."""

import json
from pathlib import Path

from tests.kit.containers.release import NAME, PODS, build_image, deploy, forward, kubectl, open_namespace
from tests.kit.containers.terminal import IMAGE_REPOSITORY, IMAGE_TAG, run, wait_until_empty
from tests.kit.containers.website import fetch_page
from tests.kit.helm import CHART
from tests.kit.paths import ROOT
from tests.kit.released_code import LAST_RELEASE
from zarathustra.formats.versions import KNOWN_FORMATS

RELEASE_0_2 = "c10bc50"  # its test network keeps its chain on anvil's disk
PREVIOUS_TAG = f"{IMAGE_TAG}-previous"
NO_CONTRIBUTOR = "--set=testnet.contributor=false"
NO_RELAYER = "--set=services.relayer.enabled=false"  # the contracts of 0.2.0 have no competitions
# By default, the chart of 0.2.0 uses the image with torch and requests more than two cores.
VALUES_0_2 = (
    f"--set=images.runtime.tag={PREVIOUS_TAG}",
    f"--set=images.evaluator.tag={PREVIOUS_TAG},images.evaluator.repository={IMAGE_REPOSITORY}",
    "--set=serviceDefaults.resources.requests.cpu=25m",
    *(f"--set=services.{name}.resources.requests.cpu=25m" for name in ("evaluator", "performer", "validator")),
)


async def test_rolling_upgrade_from_the_previous_release_loses_no_vote(tmp_path: Path) -> None:
    with open_namespace(tmp_path, "--upgraded") as release:
        build_image()
        deploy(f"--set=images.runtime.tag={PREVIOUS_TAG}", NO_CONTRIBUTOR, chart=build_release(LAST_RELEASE, tmp_path))
        await release.pay_during(upgrade_in_turn)
        await release.pay_during(lambda: run("helm", "test", NAME, "--timeout=15m"))


async def test_upgrade_with_reused_values_keeps_its_disks_and_announces_new_formats(tmp_path: Path) -> None:
    with open_namespace(tmp_path, "--upgraded") as release:
        build_image()
        deploy(f"--set=images.runtime.tag={PREVIOUS_TAG}", NO_CONTRIBUTOR, chart=build_release(LAST_RELEASE, tmp_path))
        disks = list_disks()
        assert disks

        options = ("--reuse-values", f"--set=images.runtime.tag={IMAGE_TAG}", "--wait", "--timeout=15m")
        await release.pay_during(lambda: run("helm", "upgrade", NAME, CHART, *options))

        assert list_disks() == disks
        wait_until_empty(lambda: set(KNOWN_FORMATS) - set(release.read_network().formats), deadline_s=300)
        with forward(f"service/{NAME}-portal", 9100, local=9107):
            wait_until_empty(lambda: not fetch_page("/network.json"), deadline_s=120)
            assert set(json.loads(fetch_page("/network.json"))["formats"]) == set(KNOWN_FORMATS)
        run("helm", "test", NAME, "--timeout=15m")
        run("helm", "rollback", NAME, "2")  # the current revision, whose hook must accept the deployment file


async def test_idle_network_of_0_2_keeps_its_disks_and_pays_after_an_upgrade(tmp_path: Path) -> None:
    with open_namespace(tmp_path, "--upgraded") as release:
        build_image()
        deploy(*VALUES_0_2, chart=build_release(RELEASE_0_2, tmp_path))
        disks = list_disks()
        assert disks

        kubectl("delete", "deployments", PODS, "--cascade=foreground")  # only adjacent releases run side by side
        deploy(NO_RELAYER, NO_CONTRIBUTOR, "--wait-for-jobs")

        assert list_disks() >= disks
        await release.pay_during(lambda: run("helm", "test", NAME, "--timeout=15m"))


def list_disks() -> set[str]:
    return set(kubectl("get", "persistentvolumeclaims", "--output=jsonpath={.items[*].metadata.uid}").split())


def build_release(commit: str, folder: Path) -> Path:
    """Build the image of a commit as PREVIOUS_TAG, and return its chart."""
    run("git", "archive", "--prefix=previous/", f"--output={folder}/previous.tar", commit)
    run("tar", "--extract", "--file=previous.tar", folder=folder)
    build_image(folder / "previous", PREVIOUS_TAG)
    return folder / "previous" / CHART.relative_to(ROOT)


def upgrade_in_turn() -> None:
    for waiting in ((1, 2, 3), (2, 3), (3,)):
        deploy(NO_CONTRIBUTOR, *(f"--set=operators.{one}.tag={PREVIOUS_TAG}" for one in waiting))
    deploy("--wait-for-jobs")
