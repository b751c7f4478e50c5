"""Tests that the usage of descendants, such as the evaluator's workers, is measured."""

import subprocess
import sys
import time

import pytest

from zarathustra.telemetry.child_processes import Stopwatch, measure_descendants

GRANDCHILD = "import os; os.wait() if os.fork() else (data := b'x' * (64 << 20), print(flush=True), os.read(0, 1))"


def test_memory_of_a_grandchild_counts() -> None:
    before = measure_descendants()
    with subprocess.Popen([sys.executable, "-c", GRANDCHILD], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as child:  # noqa: S603
        child.stdout.readline()
        assert measure_descendants().resident_bytes - before.resident_bytes > 60 << 20
    assert measure_descendants().cpu_seconds > before.cpu_seconds


def test_stopwatch_counts_a_childs_work_but_not_the_wait_for_a_cpu(monkeypatch: pytest.MonkeyPatch) -> None:
    stopwatch, an_hour_later = Stopwatch(), time.monotonic() + 3_600
    subprocess.run([sys.executable, "-c", "import time\nwhile time.process_time() < 0.3: pass"], check=True)
    monkeypatch.setattr(time, "monotonic", lambda: an_hour_later)
    assert 0.2 < stopwatch.read() < 600
