"""Tests a rolling upgrade, one operator at a time, of a network installed with the 0.2.0 chart and image."""

from pathlib import Path

from tests.kit.containers.release import NAME, build_image, deploy, open_namespace
from tests.kit.containers.terminal import IMAGE_REPOSITORY, IMAGE_TAG, run
from tests.kit.helm import CHART
from tests.kit.paths import ROOT

PREVIOUS_COMMIT, PREVIOUS_TAG = "c10bc50", f"{IMAGE_TAG}-previous"
NO_RELAYER = "--set=services.relayer.enabled=false"  # those contracts have no competitions
# By default, that chart uses the image with torch and requests more than two cores.
PREVIOUS_VALUES = (
    f"--set=images.runtime.tag={PREVIOUS_TAG}",
    f"--set=images.evaluator.tag={PREVIOUS_TAG},images.evaluator.repository={IMAGE_REPOSITORY}",
    "--set=serviceDefaults.resources.requests.cpu=25m",
    *(f"--set=services.{name}.resources.requests.cpu=25m" for name in ("evaluator", "performer", "validator")),
)


async def test_upgrade_from_the_previous_release_loses_no_vote(tmp_path: Path) -> None:
    run("git", "archive", "--prefix=previous/", f"--output={tmp_path}/previous.tar", PREVIOUS_COMMIT)
    run("tar", "--extract", "--file=previous.tar", folder=tmp_path)
    with open_namespace(tmp_path) as release:
        build_image(tmp_path / "previous", PREVIOUS_TAG)
        build_image()
        deploy(*PREVIOUS_VALUES, chart=tmp_path / "previous" / CHART.relative_to(ROOT))
        await release.pay_during(upgrade_in_turn)
        await release.pay_during(lambda: run("helm", "test", NAME, "--timeout=15m"))


def upgrade_in_turn() -> None:
    for waiting in ((1, 2, 3), (2, 3), (3,)):
        deploy(
            NO_RELAYER,
            "--set=testnet.contributor=false",
            *(f"--set=operators.{one}.tag={PREVIOUS_TAG}" for one in waiting),
        )
    deploy(NO_RELAYER, "--wait-for-jobs")
