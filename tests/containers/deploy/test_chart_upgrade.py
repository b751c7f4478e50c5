"""Tests upgrades of networks that were installed with the chart and the image of an earlier release."""

import json
from dataclasses import replace
from pathlib import Path

from devnet.contributor import open_account
from devnet.demo import TERMS
from tests.kit.containers.release import ATTEMPT_BLOCKS, NAME, build_image, deploy, forward, kubectl, open_namespace
from tests.kit.containers.terminal import IMAGE_REPOSITORY, IMAGE_TAG, run, wait_until_empty
from tests.kit.containers.website import fetch_page
from tests.kit.helm import CHART
from tests.kit.line_project import build_artefacts
from tests.kit.paths import ROOT
from zarathustra.formats.versions import KNOWN_FORMATS
from zarathustra.sdk.publishing.owner import publish_project

RELEASE_0_2, RELEASE_0_7, RELEASE_0_9 = "c10bc50", "68ced7b9", "ffc97245"
PREVIOUS_TAG = f"{IMAGE_TAG}-previous"
NO_RELAYER = "--set=services.relayer.enabled=false"  # the contracts of 0.2.0 have no competitions
# By default, the chart of 0.2.0 uses the image with torch and requests more than two cores.
VALUES_0_2 = (
    f"--set=images.runtime.tag={PREVIOUS_TAG}",
    f"--set=images.evaluator.tag={PREVIOUS_TAG},images.evaluator.repository={IMAGE_REPOSITORY}",
    "--set=serviceDefaults.resources.requests.cpu=25m",
    *(f"--set=services.{name}.resources.requests.cpu=25m" for name in ("evaluator", "performer", "validator")),
)


async def test_rolling_upgrade_from_0_2_loses_no_vote(tmp_path: Path) -> None:
    with open_namespace(tmp_path, "--upgraded") as release:
        build_image()
        deploy(*VALUES_0_2, chart=build_release(RELEASE_0_2, tmp_path))
        await release.pay_during(upgrade_in_turn)
        await release.pay_during(lambda: run("helm", "test", NAME, "--timeout=15m"))


async def test_upgrade_from_0_7_with_reused_values_enables_and_announces_new_formats(tmp_path: Path) -> None:
    with_goal = build_artefacts()
    with open_namespace(tmp_path, "--upgraded") as release:
        build_image()
        deploy(f"--set=images.runtime.tag={PREVIOUS_TAG}", chart=build_release(RELEASE_0_7, tmp_path))
        assert "evaluator/7" not in release.read_network().formats

        options = ("--reuse-values", f"--set=images.runtime.tag={IMAGE_TAG}", "--wait", "--timeout=15m")
        await release.pay_during(lambda: run("helm", "upgrade", NAME, CHART, *options))

        with forward(f"service/{NAME}-portal", 9100, local=9107):
            wait_until_empty(lambda: not fetch_page("/network.json"), deadline_s=120)
            assert set(json.loads(fetch_page("/network.json"))["formats"]) == set(KNOWN_FORMATS)
        async with open_account(release.read_network(), "test owner") as owner:
            await publish_project(owner, with_goal, replace(TERMS, attempt_blocks=ATTEMPT_BLOCKS))
        await release.wait_until_settled()


async def test_upgrade_from_0_9_with_reused_values_keeps_its_disks_and_loses_no_vote(tmp_path: Path) -> None:
    with open_namespace(tmp_path, "--upgraded") as release:
        build_image()
        previous = (f"--set=images.runtime.tag={PREVIOUS_TAG}", "--set=testnet.contributor=false")
        deploy(*previous, chart=build_release(RELEASE_0_9, tmp_path))
        disks = list_disks()
        assert disks

        options = ("--reuse-values", f"--set=images.runtime.tag={IMAGE_TAG}", "--wait", "--timeout=15m")
        await release.pay_during(lambda: run("helm", "upgrade", NAME, CHART, *options))

        assert list_disks() == disks
        wait_until_empty(lambda: set(KNOWN_FORMATS) - set(release.read_network().formats), deadline_s=300)
        run("helm", "test", NAME, "--timeout=15m")
        run("helm", "rollback", NAME, "2")  # the current revision, whose hook must accept the deployment file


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
        deploy(
            NO_RELAYER,
            "--set=testnet.contributor=false",
            *(f"--set=operators.{one}.tag={PREVIOUS_TAG}" for one in waiting),
        )
    deploy(NO_RELAYER, "--wait-for-jobs")
