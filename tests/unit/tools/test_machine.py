"""Tests that `make demo` and `make test` name a missing requirement before they download anything."""

import shutil
import subprocess
import sys

import pytest

from tools.machine import Needs, find_problems
from tools.paths import ROOT

NO_OPENMP = "load = ctypes.CDLL; ctypes.CDLL = lambda name, **more: load(name and 'missing.so', **more)"
FULL_DISK = "usage = shutil.disk_usage('.'); shutil.disk_usage = lambda _: usage._replace(free=2e9)"


@pytest.mark.parametrize(
    ("machine", "causes"),
    [
        ("sys.platform = 'darwin'", ["needs Linux"]),
        ("platform.machine = lambda: 'aarch64'", ["need x86-64"]),
        ("platform.libc_ver = lambda: ('glibc', '2.31')", ["glibc 2.35, but this system has 2.31"]),
        ("platform.libc_ver = lambda: ('', '')", ["glibc 2.35, but this system has none"]),
        ("sys.version_info = (3, 13, 0)", ["PYTHON=python3"]),
        ("sys.version_info = (3, 15, 0)", ["PYTHON=python3"]),
        (f"sys.modules['ensurepip'] = None; {NO_OPENMP}; {FULL_DISK}", ["python3-venv", "libgomp1", "2.0 GB of free"]),
    ],
)
def test_prepare_names_every_missing_requirement_and_writes_nothing(machine, causes, tmp_path):
    (tmp_path / "tools").mkdir()
    script = shutil.copy(ROOT / "tools/prepare.py", tmp_path / "tools")
    program = f"import ctypes, platform, runpy, shutil, sys; {machine}; runpy.run_path({script!r}, None, '__main__')"
    command = [sys.executable, "-S", "-c", program, "--checks"]  # -S: without the installed packages

    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)  # noqa: S603

    assert (done.returncode, done.stderr[:8]) == (1, "prepare:")
    assert [cause for cause in causes if cause not in done.stderr] == []
    assert [path.name for path in tmp_path.iterdir()] == ["tools"]


def test_environment_of_another_python_is_reported(tmp_path):
    needs = Needs(disk_gb=0, creates_venv=False, runs_checks=False)
    (tmp_path / ".venv/lib/python3.11").mkdir(parents=True)
    assert "another version of Python" in " ".join(find_problems(tmp_path, needs))

    (tmp_path / ".venv/lib/python3.14").mkdir()
    assert list(find_problems(tmp_path, needs)) == []
