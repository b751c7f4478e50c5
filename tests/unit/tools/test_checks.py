"""Tests that every test is in the gate or the nightly run, and that a run can resume."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from tools.checks import build_checks, build_nightly_checks, narrow_to_changes, run, select_checks
from tools.containers.suites import SUITES
from tools.paths import ROOT
from tools.progress import Progress
from tools.schedule import Check
from tools.selection import GATE, NIGHTLY, build_commands

FILES = [file.relative_to(ROOT) for file in (ROOT / "tests").rglob("test_*.py")]
# Variables that locate a program or a machine, or configure a child process of a test.
LOCATIONS = re.compile(
    r"(PYTHON)?PATH|PROMTOOL|DEVNET_GETH|(WEB|KUBERNETES)_PROGRAMS|KUBECONFIG|IPFS_API_URL|REQUESTS_CA_BUNDLE|"
    r"XDG_CONFIG_HOME|(CONTAINERS|EIGENLAYER|ZARATHUSTRA)_\w*|ENGINE|MANNER|REFUSES"
)
VARIABLE = re.compile(r"""(?:environ(?:\.get\(|\[)|getenv\()f?["'](\w+)|["'](\w+)["'] (?:not )?in os\.environ""")


def selects(check: Check, file: Path, markers: str) -> bool:
    if "tools.containers" in check.command:
        return markers == NIGHTLY and SUITES[check.name] == ROOT / file
    paths = [str(path) for path in (file, *file.parents)]
    is_named = any(path in check.command for path in paths)
    is_ignored = any(f"--ignore={path}" in check.command for path in paths)
    return markers in check.command and is_named and not is_ignored


@pytest.mark.parametrize(
    ("checks", "markers"), [(build_checks(), GATE), (build_nightly_checks(), NIGHTLY)], ids=[GATE, NIGHTLY]
)
def test_every_test_file_is_in_exactly_one_check(checks: list[Check], markers: str) -> None:
    files = [*FILES, Path("tests/unit/new_folder/test_new.py")]
    assert [file for file in files if sum(selects(check, file, markers) for check in checks) != 1] == []


def test_targets_of_the_ci_script_run_each_check_of_the_gate_once() -> None:
    targets = re.findall(r"^ *make (test\S*)", (ROOT / ".ci" / "run").read_text(), re.MULTILINE)
    plain = {"PATH": os.environ["PATH"]}  # without the ARGS of the make that runs this test
    recipes = subprocess.check_output(["make", *targets, "--dry-run"], cwd=ROOT, env=plain, text=True)  # noqa: S603, S607
    runs = re.findall(r"-m tools\.checks(.*)", recipes)
    assert [options.split() for options in runs] == [["--install"], ["--rest"]]

    first, rest = ([check.name for check in select_checks(rest=rest)] for rest in (False, True))
    assert sorted(first + rest) == sorted(check.name for check in build_checks())
    assert {"lint", "unit-other", "golden", "e2e-payout"} <= set(first)
    assert {"contract tests", "chain-other", "e2e-other", "types", "unit-torch", "golden-torch"} <= set(rest)


def test_torch_is_hidden_from_the_tests_of_make_test_and_from_no_other_check() -> None:
    hiding = [check for check in build_checks() if "torch" in check.environment.get("HIDDEN_PACKAGES", "").split()]
    assert hiding == [check for check in select_checks() if "pytest" in check.command]


@pytest.mark.parametrize(
    ("changed", "expected"),
    [
        ("LICENSE", set()),
        ("tests/unit/tools/test_checks.py", {"unit-other"}),
        ("tests/unit/scoring/test_model.py", {"unit-torch"}),
        ("contracts/src/Holdout.sol", {"slither", "Solidity lint", "contract tests"}),
    ],
)
def test_change_is_checked_by_the_linters_types_and_its_own_tests(changed: str, expected: set[str]) -> None:
    always = {check.name for check in select_checks() if check.tier == "lint"} | {"types"}
    checks = narrow_to_changes(build_checks(), [Path(changed)])

    assert {check.name for check in checks} == always | expected
    assert all(check.command[-2:] == (GATE, changed) for check in checks if "pytest" in check.command)


@pytest.mark.parametrize("rest", [False, True])
def test_every_check_of_the_gate_can_be_named_in_either_target(rest: bool) -> None:
    for check in build_checks():
        assert check in select_checks([check.name], rest=rest)
    assert [check.name for check in select_checks(["e2e"], rest=rest)] == ["e2e-payout", "e2e-other"]


def test_pytest_runs_each_test_once_with_the_commands_of_both_runs(tmp_path: Path) -> None:
    for number, folder in enumerate(("tests/a", "tests/a/b", "tests/c")):
        (tmp_path / folder).mkdir(parents=True)
        source = "import pytest\ndef test_quick(): pass\n@pytest.mark.slow\ndef test_slow(): pass\n"
        (tmp_path / folder / f"test_{number}.py").write_text(source)
    commands = [
        *build_commands({"a": ["a"], "b": ["a/b"], "other": ["."]}, GATE).values(),
        *build_commands({"all": ["."]}, NIGHTLY).values(),
    ]
    quick = {**os.environ, "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    printed = "".join(subprocess.check_output([*one, "-rp"], cwd=tmp_path, env=quick, text=True) for one in commands)  # noqa: S603
    passed = re.findall(r"^PASSED (\S+)", printed, re.MULTILINE)
    assert len(passed) == len(set(passed)) == 6


@pytest.mark.parametrize("paths", [{"unit": ["unit"]}, {"one": [".", "unit"], "other": ["unit"]}])
def test_paths_that_omit_or_repeat_tests_are_rejected(paths: dict[str, list[str]]) -> None:
    with pytest.raises(ValueError, match="exactly one check"):
        build_commands(paths, GATE)


def test_no_environment_variable_switches_tests_on() -> None:
    """A test that waits for a variable runs only where somebody remembers to set it. Mark it as slow instead."""
    sources = (file.read_text(encoding="utf-8") for file in (ROOT / "tests").rglob("*.py"))
    names = {"".join(found) for source in sources for found in VARIABLE.findall(source)}
    assert "PROMTOOL" in names
    assert [name for name in names if not LOCATIONS.fullmatch(name)] == []


def test_check_names_are_unique() -> None:
    names = [check.name for check in build_checks() + build_nightly_checks()]
    assert len(names) == len(set(names))


def test_unknown_name_is_rejected_with_the_valid_ones() -> None:
    command = (sys.executable, "-m", "tools.checks", "--nightly", "--only", "lint", "--only", "nothing")
    done = subprocess.run(command, check=False, cwd=ROOT, capture_output=True, text=True)  # noqa: S603  our own program

    assert done.returncode == 2
    assert re.search("named nothing; there are lint, .* chaos", done.stderr)


def test_resumed_run_repeats_only_the_checks_that_did_not_pass_in_their_latest_run(tmp_path: Path) -> None:
    checks = [Check(name, "unit", ("sh", "-c", f"echo {name} >> ran; test -e {name}"), tmp_path) for name in "ab"]

    def run_with(*working: str, resume: bool) -> tuple[list[str], list[str]]:
        """Return the checks that ran, and those that are reported as passed."""
        for name in ("a", "b", "ran"):
            (tmp_path / name).unlink(missing_ok=True)
        for name in (*working, "ran"):
            (tmp_path / name).touch()
        results = run(checks, Progress(tmp_path / "progress.json"), os.environ, cores=1, resume=resume)
        return (tmp_path / "ran").read_text().split(), sorted(one.check.name for one in results if one.is_passed)

    assert run_with("a", resume=True) == (["a", "b"], ["a"])
    assert run_with("a", "b", resume=True) == (["b"], ["a", "b"])
    assert run_with("b", resume=False) == (["a", "b"], ["b"])
    assert run_with("a", "b", resume=True) == (["a"], ["a", "b"])
