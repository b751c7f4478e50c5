"""Formats the end of a run of checks: the failures, a table of times, and the totals."""

import os
import platform
import re
from collections.abc import Sequence
from pathlib import Path

from tools.schedule import Result


def describe_machine() -> str:
    """Name the CPU's model, so that a slow machine can be told from a regression."""
    models = re.findall(r"^model name\s*: (.*)", Path("/proc/cpuinfo").read_text(encoding="utf-8"), re.MULTILINE)
    model = models[0] if models else platform.machine()
    return f"{os.cpu_count()} cores of {model}, with Python {platform.python_version()}"


def format_failures(results: Sequence[Result]) -> str:
    """Repeat the output of the failed checks, because CI may show only the end of a long log."""
    return "".join(f"\n=== {result.check.name} failed\n{result.failure}" for result in results if not result.is_passed)


def format_table(results: Sequence[Result]) -> str:
    return f"  passed     time  CPU time  check\n{''.join(map(_format_row, results))}"


def _format_row(result: Result) -> str:
    verdict = "yes" if result.is_passed else "NO"
    return f"  {verdict:<6} {result.seconds:6.1f} s  {result.cpu_seconds:6.1f} s  {result.check.name}\n"


def report(results: Sequence[Result]) -> int:
    """Print the totals, and return the exit status."""
    print(f"{sum(result.cpu_seconds for result in results):,.0f} CPU seconds on {describe_machine()}")
    if passed_tests := sum(result.tests for result in results):
        print(f"tests passed: {passed_tests:,}")
    if skipped := [f"{result.skipped} of {result.check.name}" for result in results if result.skipped]:
        print(f"tests skipped: {', '.join(skipped)}")
    if failed := [result.check.name for result in results if not result.is_passed]:
        print(f"failed: {', '.join(failed)}")
    print(f"checks: {len(results) - len(failed)} passed, {len(failed)} failed")
    return 1 if failed else 0
