"""The last release's own tests run against today's code, so that a rewritten assertion cannot hide a break."""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.kit.paths import ROOT
from tests.kit.released_code import LAST_RELEASE, extract_paths, has_commit

pytestmark = pytest.mark.slow

UNIT_PORTAL, PORTAL = "tests/unit/services/portal", "tests/conformance/services/portal"
API_TESTS = (
    "accounts",
    "document",
    "feed",
    "goal",
    "leaderboards",
    "prizes",
    "projection",
    "site",
    "stream",
    "updates",
)
SUITES = {
    "cli": ["tests/unit/cli"],
    "website": [UNIT_PORTAL, *(f"{PORTAL}/test_{name}.py" for name in API_TESTS)],
    "sdk": ["tests/unit/sdk/api"],  # the other folders test internal names, which may change
}
# The released tests that must fail today, each with the reason why no user's program breaks.
EXCEPTIONS: dict[str, str] = {
    "tests/unit/sdk/api/test_module_competition.py::test_module_in_create_competition_names_the_right_function": (
        "`create_competition(module=…)` is still a TypeError, now in Python's own words"
    ),
    f"{UNIT_PORTAL}/test_standings.py::test_only_a_higher_checked_score_replaces_a_claimed_bound": (
        "its stand-in for a ranking's row lacks the new field `gain`"
    ),
    f"{PORTAL}/test_goal.py::test_pages_api_and_spreadsheet_use_the_owners_unit": (
        "a project's card leads with its prize, and not with the next halving"
    ),
    f"{PORTAL}/test_leaderboards.py::test_public_leaderboard_is_ranked_again_and_shows_only_signed_names": (
        "the page has two more columns, for the gain and the estimated prize"
    ),
}
# Today's versions replace these helpers of the released tests, which use internal names.
CURRENT_HELPERS = ("tests/kit/preloaded.py", "tests/kit/short_checks.py", "tests/kit/portal/databases.py")
# Internal names and JSON fields that have moved. The released tests get the new text, so that their assertions run.
MOVED = {
    "zarathustra.sdk.competitions.creating": "zarathustra.authoring.competitions",
    **{f"zarathustra.sdk.{name}": f"zarathustra.authoring.{name}" for name in ("module_competitions", "templates")},
    "zarathustra/sdk/scaffold": "zarathustra/authoring/scaffold",
    '"value":0.3}': '"value":0.3,',  # a new field follows it
}
RELEASED_SETTINGS = "released.toml"
FAILED_TEST = re.compile(r"^(?:FAILED|ERROR) (tests/[^\s\[]+)", re.MULTILINE)


@pytest.fixture(scope="module")
def checkout(tmp_path_factory) -> Path:
    """A folder with the last release's tests, and links to everything else in this checkout."""
    if not has_commit(LAST_RELEASE):
        pytest.skip(f"this copy lacks the git history with the last release, {LAST_RELEASE}")
    folder = extract_paths(LAST_RELEASE, tmp_path_factory.mktemp("release"), "tests", "pyproject.toml")
    (folder / "pyproject.toml").rename(folder / RELEASED_SETTINGS)  # for pytest; the client wheel needs today's
    for file in (folder / "tests").rglob("*.py"):
        file.write_text(re.sub("|".join(map(re.escape, MOVED)), lambda old: MOVED[old[0]], file.read_text()))
    for helper in CURRENT_HELPERS:
        shutil.copy(ROOT / helper, folder / helper)
    for path in ROOT.iterdir():
        if path.name != ".git" and not (folder / path.name).exists():
            (folder / path.name).symlink_to(path)
    return folder


@pytest.mark.parametrize("suite", SUITES)
def test_released_tests_pass_except_for_the_listed_ones(suite, checkout, tmp_path):
    options = ["-q", "--tb=short", "--color=no", "--continue-on-collection-errors", "-p", "no:cacheprovider"]
    options += ["-k", "not postgresql"]  # its tests share a database, so one that must fail would break the next
    command = [
        sys.executable,
        "-m",
        "pytest",
        "-c",
        RELEASED_SETTINGS,
        *options,
        f"--basetemp={tmp_path}",
        *SUITES[suite],
    ]
    environment = os.environ | {"PYTHONPATH": str(checkout)}

    run = subprocess.run(command, cwd=checkout, env=environment, capture_output=True, text=True, check=False)  # noqa: S603

    sys.stdout.write(run.stdout + run.stderr)
    expected = {test for test in EXCEPTIONS if test.startswith(tuple(SUITES[suite]))}
    assert set(FAILED_TEST.findall(run.stdout)) == expected
    assert run.returncode == (pytest.ExitCode.TESTS_FAILED if expected else pytest.ExitCode.OK)
