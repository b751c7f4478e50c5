"""Tests that local commands work on a kernel without Landlock, and that servers refuse it."""

import subprocess
import sys

import pytest

from tests.kit.paths import ROOT
from tests.kit.sandbox.container import block_calls, hide_landlock
from tests.kit.sandbox.jailed import run_in_fork
from zarathustra.sandbox.seccomp import REFUSE
from zarathustra.sandbox.support import NOTICE, find_seccomp_problem

CREATE = "zarathustra.cli network create https://ml.example.org --chain private"


def run_without_landlock(command, folder, **settings):
    return subprocess.run(  # noqa: S603
        [sys.executable, "-m", *command.split()],
        cwd=folder,
        env={"HOME": str(folder), "PYTHONPATH": str(ROOT), **settings},
        preexec_fn=hide_landlock,
        capture_output=True,
        text=True,
        timeout=300,
        check=False,
    )


@pytest.mark.slow
def test_project_with_a_python_evaluator_is_checked_with_one_notice(tmp_path):
    run_without_landlock("zarathustra.cli project init square --python", tmp_path).check_returncode()
    done = run_without_landlock("zarathustra.cli project check square", tmp_path)
    assert (done.returncode, done.stderr.count(NOTICE)) == (0, 1)
    assert "sandbox" not in done.stdout  # it would say so if it could not score


@pytest.mark.parametrize(
    ("command", "settings"),
    [
        ("services.evaluator", {}),
        ("services.evaluator", {"ALLOW_NO_LANDLOCK": "true", "CUDA": "true"}),
        ("zarathustra.cli operator check-server", {}),
        ("zarathustra.cli operator init --yes", {}),
    ],
)
def test_server_is_refused_before_anything_is_written(command, settings, tmp_path):
    done = run_without_landlock(command, tmp_path, **settings)
    assert done.returncode != 0
    assert "has no Landlock, which" in " ".join((done.stdout + done.stderr).split())
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize(
    ("option", "warns"), [("", True), pytest.param("--other-server", False, marks=pytest.mark.slow)]
)
def test_network_folder_is_written_with_a_warning(option, warns, tmp_path):
    done = run_without_landlock(f"{CREATE} {option}", tmp_path)
    assert (done.returncode, "Landlock" in done.stderr) == (0, warns)
    assert (tmp_path / "ml.example.org" / "compose.yaml").is_file()


def test_kernel_without_seccomp_is_named():
    def probe():
        block_calls([157, 167], REFUSE)  # prctl on both architectures
        return find_seccomp_problem()

    assert find_seccomp_problem() is None
    assert "CONFIG_SECCOMP_FILTER" in run_in_fork(probe).report
