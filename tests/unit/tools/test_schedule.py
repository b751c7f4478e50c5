"""Tests for the parallel check runner: its concurrency limit, and how it reports each result."""

import asyncio
import os
import sys
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

import psutil
import pytest

from tests.kit.waiting import until
from tools.schedule import Check, Result, run_checks
from tools.summary import describe_machine, format_failures, format_table, report

# Records its start, waits until `companions` other checks have started, records its end.
PROGRAM = """
import os, sys, time
folder, name, companions = sys.argv[1], sys.argv[2], int(sys.argv[3])
open(f"{folder}/{name}.started", "w").close()
deadline = time.monotonic() + 20
while sum(entry.endswith(".started") for entry in os.listdir(folder)) <= companions and time.monotonic() < deadline:
    time.sleep(0.01)
alone = not any(entry.endswith(".started") and entry[:-8] + ".ended" not in os.listdir(folder)
                for entry in os.listdir(folder) if entry != f"{name}.started")
open(f"{folder}/{name}.ended", "w").close()
print("alone" if alone else "in company")
"""


def make_check(folder: Path, name: str, *, companions: int = 0, cores: int = 1) -> Check:
    command = (sys.executable, "-c", PROGRAM, str(folder), name, str(companions))
    return Check(name, "unit", command, folder, cores=cores)


def fail_with(status: int, folder: Path) -> Check:
    return Check("failing", "unit", (sys.executable, "-c", f"print('why'); raise SystemExit({status})"), folder)


async def run(*checks: Check, cores: int = 2) -> list[Result]:
    return await run_checks(checks, cores=cores, environment=dict(os.environ))


async def test_only_the_output_of_a_failed_check_is_repeated(tmp_path: Path) -> None:
    results = await run(fail_with(1, tmp_path), make_check(tmp_path, "passing"))
    assert format_failures(results) == "\n=== failing failed\nwhy"


async def test_two_cores_run_two_checks_at_a_time(tmp_path: Path) -> None:
    """Each check waits for the other to start, so both pass only if they run concurrently."""
    results = await run(make_check(tmp_path, "a", companions=1), make_check(tmp_path, "b", companions=1))
    assert all(result.is_passed for result in results)


async def test_checks_that_need_all_cores_run_sequentially(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    await run(*(make_check(tmp_path, name, cores=2) for name in "abc"))
    assert capsys.readouterr().out.count("alone") == 3


async def test_check_that_needs_more_cores_than_exist_still_runs(tmp_path: Path) -> None:
    assert (await run(make_check(tmp_path, "a", cores=64), cores=1))[0].is_passed


async def test_failed_check_shows_its_output_and_the_others_still_run(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    results = await run(fail_with(3, tmp_path), make_check(tmp_path, "after"))
    assert [result.is_passed for result in results] == [False, True]
    printed = capsys.readouterr().out
    assert "=== failing: failed with status 3" in printed
    assert "why" in printed
    assert report(results) == 1


async def test_quiet_run_shows_only_the_output_of_failures(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    checks = [fail_with(3, tmp_path), Check("passing", "unit", ("echo", "noise, 2 skipped"))]
    report(await run_checks(checks, cores=1, environment=os.environ, quiet=True))
    printed = capsys.readouterr().out
    assert ("why" in printed, "noise" in printed) == (True, False)
    assert printed.endswith("failed: failing\nchecks: 1 passed, 1 failed\n")


@pytest.mark.parametrize(
    ("output", "skipped"),
    [
        ("SKIPPED [1] test_demo.py:44: there is no geth\n5 passed, 1 skipped in 2.07s", 1),
        ("Suite result: ok. 5 passed; 0 failed; 3 skipped\n40 tests passed, 0 failed, 4 skipped (44 total tests)", 4),
        ("test result: 7 tests passed, 0 failed, 0 skipped", 0),
        ("Success: no issues found in 400 source files", 0),
    ],
)
async def test_skipped_tests_are_counted_in_the_report(
    output: str, skipped: int, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    check = Check("chain tests", "chain", (sys.executable, "-c", f"print({output!r})"), tmp_path)
    results = await run(check)
    assert results[0].skipped == skipped
    assert report(results) == 0
    assert (f"{skipped} of chain tests" in capsys.readouterr().out) is (skipped > 0)


async def test_passed_tests_of_pytest_and_forge_are_added_up(capsys: pytest.CaptureFixture[str]) -> None:
    outputs = (
        "1 failed, 1200 passed, 3 deselected in 2.07s",
        "Suite result: ok. 5 passed; 0 failed\n40 tests passed, 0 failed, 4 skipped (44 total tests)",
        "All checks passed!",
    )
    report(await run(*(Check("part", "unit", ("echo", output)) for output in outputs)))
    assert "\ntests passed: 1,240\n" in capsys.readouterr().out


async def test_cpu_seconds_include_a_checks_children_but_no_other_check(capsys: pytest.CaptureFixture[str]) -> None:
    spin = "import time\nwhile time.process_time() < 0.5: pass"
    busy = Check("busy", "unit", ("sh", "-c", f'"{sys.executable}" -c "{spin}"; true'))
    results = await run(busy, Check("idle", "unit", ("true",)), cores=1)

    assert results[0].cpu_seconds > 0.49 > results[1].cpu_seconds
    assert f"{results[0].cpu_seconds:.1f} s  busy" in format_table(results)
    report(results)
    assert f" CPU seconds on {describe_machine()}\n" in capsys.readouterr().out


@pytest.mark.parametrize(("status", "is_passed"), [(5, True), (1, False)])
async def test_check_can_accept_another_exit_status(status: int, is_passed: bool, tmp_path: Path) -> None:
    (result,) = await run(replace(fail_with(status, tmp_path), passing_statuses=(0, 5)))
    assert result.is_passed is is_passed


@pytest.mark.parametrize(
    ("summary", "has_run"),
    [
        ("2 skipped in 0.31s", False),
        ("===== 1 skipped, 4 deselected, 1 warning in 61.02s (0:01:01) =====", False),
        ("Ran 1 test suite in 2ms: 0 tests passed, 0 failed, 4 skipped (4 total tests)", False),
        ("No tests found in project!", False),
        ("1 passed, 12 skipped in 0.31s", True),
        ("Ran 1 test suite in 2ms: 10 tests passed, 0 failed, 4 skipped (14 total tests)", True),
    ],
)
async def test_check_that_ran_no_test_fails_only_in_ci(summary: str, has_run: bool) -> None:
    checks = [Check("part", "nightly", ("echo", summary))]
    (in_ci,) = await run_checks(checks, cores=1, environment={"CI": "true"})
    (at_home,) = await run_checks(checks, cores=1, environment={})
    assert (in_ci.is_passed, at_home.is_passed) == (has_run, True)


async def test_check_past_its_deadline_is_killed_with_its_child_processes(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    slow = Check("slow", "unit", ("sh", "-c", "sleep 600 & echo child $!; wait"), tmp_path, deadline_s=2.0)
    (result,) = await run(slow)
    assert not result.is_passed
    child = int(capsys.readouterr().out.rpartition("child ")[2])
    with suppress(psutil.NoSuchProcess):
        await until(lambda: psutil.Process(child).status() == psutil.STATUS_ZOMBIE)


async def test_cancelled_run_leaves_no_process_running(tmp_path: Path) -> None:
    running = asyncio.ensure_future(run(make_check(tmp_path, "endless", companions=1)))
    async with asyncio.timeout(20):
        while not (tmp_path / "endless.started").exists():
            await asyncio.sleep(0.01)
    running.cancel()
    with pytest.raises(asyncio.CancelledError):
        await running
    assert not (tmp_path / "endless.ended").exists()
