"""Tests for the output of the `watch` commands."""

import subprocess
import sys
from datetime import UTC, datetime

from tests.kit.paths import ROOT

WATCH = """
import asyncio
from zarathustra.cli.watching import follow
asyncio.run(follow(lambda: asyncio.sleep(0, "committed"), describe=str, is_done=bool, seconds=None, as_json=False))
"""


def test_times_are_printed_and_labelled_as_utc_in_any_time_zone() -> None:
    before = datetime.now(UTC)
    environ = {"TZ": "JST-9", "PYTHONPATH": str(ROOT)}
    line = subprocess.check_output([sys.executable, "-c", WATCH], env=environ, text=True)  # noqa: S603
    assert int(line[:2]) in (before.hour, datetime.now(UTC).hour)
    assert line[8:] == " UTC  committed\n"
