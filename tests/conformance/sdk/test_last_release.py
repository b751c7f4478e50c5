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
    "tests/unit/cli/test_publish.py": "It imports the internal `with_scoring_progress`.",
    "tests/unit/cli/test_doctor.py::test_missing_engine_is_reported_with_its_cause": "One message is reworded.",
    "tests/unit/cli/test_help.py::test_private_is_a_hidden_spelling_of_the_flag_that_replaced_it": (
        "The changelog removes `--private`."
    ),
    "tests/unit/cli/test_program.py::test_hosts_step_creates_a_hidden_test_set_and_a_prize": (
        "A column of its table gives the target away, which the changelog refuses."
    ),
    "tests/unit/cli/test_results.py::test_every_explained_error_exists_in_a_contract": (
        "Its list of contracts lacks the one for operators' keys."
    ),
    **dict.fromkeys(
        (
            f"{UNIT_PORTAL}/test_pages.py::test_scores_in_one_column_have_the_same_decimals",
            f"{PORTAL}/test_leaderboards.py::test_public_leaderboard_is_ranked_again_and_shows_only_signed_names",
        ),
        "A page no longer pads a rounded public score with zeros.",
    ),
    **dict.fromkeys(
        (
            f"{UNIT_PORTAL}/test_follow.py::test_vote_that_arrives_before_its_task_waits_for_it",
            f"{UNIT_PORTAL}/test_follow.py::test_vote_from_an_unknown_operator_is_ignored",
            f"{UNIT_PORTAL}/test_verdict.py::test_author_is_prompted_to_prepay_when_a_task_has_no_verdict",
            f"{UNIT_PORTAL}/test_verdict.py::test_reveal_reminder_also_fits_a_file_of_predictions",
            f"{PORTAL}/test_projection.py::test_settled_submission_has_a_timeline",
            f"{PORTAL}/test_projection.py::test_queued_submission_has_a_forecast_based_on_earlier_evaluations",
            f"{PORTAL}/test_projection.py::test_votes_stored_by_earlier_portal_versions_are_migrated_once",
            f"{PORTAL}/test_projection.py::test_event_from_a_newer_release_is_listed_and_does_not_stop_the_projection",
        ),
        "It calls the internal `read_story` or `find_next_step`, whose arguments have changed.",
    ),
    f"{PORTAL}/test_accounts.py::test_account_actions_list_amounts_and_deadlines_for_each_project_state": (
        "The changelog replaces the action REVEAL by OFFER in a sealed project."
    ),
    f"{PORTAL}/test_goal.py::test_pages_api_and_spreadsheet_use_the_owners_unit": (
        "The changelog lists the champion first on a leaderboard."
    ),
    "tests/unit/sdk/api/test_python_callers.py": "It imports the internal `python_advice`.",
    "tests/unit/sdk/api/test_api.py::test_torch_function_names_its_extra_when_called_without_torch": (
        "The changelog removes `from_torch`."
    ),
    **{
        f"tests/unit/sdk/api/test_module_competition.py::test_{name}": "The changelog removes `module=` from that call."
        for name in (
            "every_option_but_those_for_tables_is_passed_on",
            "both_functions_write_the_same_competition",
            "missing_module_is_not_taken_for_a_table",
            "labels_must_be_a_list_of_numbers_or_names",
        )
    },
}
# Today's versions replace these helpers of the released tests.
CURRENT_HELPERS = (
    "tests/kit/portal/relayer.py",  # the released one lists no formats, unlike that release's real relayer
    "tests/kit/chain/contract_node.py",  # it imports an internal name
)
RELEASED_SETTINGS = "released.toml"
FAILED_TEST = re.compile(r"^(?:FAILED|ERROR) (tests/[^\s\[]+)", re.MULTILINE)


@pytest.fixture(scope="module")
def checkout(tmp_path_factory) -> Path:
    """A folder with the last release's tests, and links to everything else in this checkout."""
    if not has_commit(LAST_RELEASE):
        pytest.skip(f"this copy lacks the git history with the last release, {LAST_RELEASE}")
    folder = extract_paths(LAST_RELEASE, tmp_path_factory.mktemp("release"), "tests", "pyproject.toml")
    (folder / "pyproject.toml").rename(folder / RELEASED_SETTINGS)  # for pytest; the client wheel needs today's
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
