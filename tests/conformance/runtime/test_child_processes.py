"""Tests that the usage of descendants, such as the evaluator's workers, is measured."""

import subprocess
import sys

from zarathustra.telemetry.child_processes import measure_descendants

GRANDCHILD = "import os; os.wait() if os.fork() else (data := b'x' * (64 << 20), print(flush=True), os.read(0, 1))"


def test_memory_of_a_grandchild_counts() -> None:
    before = measure_descendants()
    with subprocess.Popen([sys.executable, "-c", GRANDCHILD], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as child:  # noqa: S603
        child.stdout.readline()
        assert measure_descendants().resident_bytes - before.resident_bytes > 60 << 20
    assert measure_descendants().cpu_seconds > before.cpu_seconds
