"""Tests that numeric libraries obey the variables that pin their CPU kernels.

Each case runs in its own process, because the libraries read the environment only once.
"""

import platform
import subprocess
import sys

import pytest
import torch

from tests.kit.paths import ROOT
from tests.kit.sandbox.jailed import run_in_fork
from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.legacy.torch_engine.engine import configure_torch, list_cpu_specific_libraries, name_engine
from zarathustra.scoring.worker_environment import PINS

SCRIPT = "from zarathustra.legacy.torch_engine.engine import find_unpinned_libraries; print(*find_unpinned_libraries())"


def find_loose(environment: dict[str, str]) -> set[str]:
    command = [sys.executable, "-c", SCRIPT]
    run = subprocess.run(command, env=environment, cwd=ROOT, capture_output=True, text=True, check=True)  # noqa: S603
    return set(run.stdout.split())


def test_torch_is_configured_for_deterministic_results() -> None:
    """Runs in a forked process, because torch's settings are process-wide."""

    def configure() -> list[object]:
        torch.set_num_threads(2)
        configure_torch()
        smallest = torch.tensor([2.0**-1074], dtype=torch.float64)
        uses = torch._C._get_mkldnn_enabled(), torch._C._get_nnpack_enabled()
        return [torch.get_num_threads(), (2 * smallest).item(), *uses]

    assert run_in_fork(configure).report == "[1, 0.0, False, False]"


def test_process_without_pinned_cpu_kernels_is_rejected() -> None:
    if platform.machine() != "x86_64":
        pytest.skip("libraries have one way on other processors")
    with pytest.raises(Retry) as caught:
        name_engine("bits")
    assert caught.value.reason is Reason.SANDBOX_UNAVAILABLE
    assert "MKL" in str(caught.value.details["libraries"])


@pytest.mark.parametrize(
    ("torch_kernels", "numpy_features", "mkl_branch", "loose"),
    [
        ("DEFAULT", [False, False], 3, []),
        ("DEFAULT", [], None, []),
        ("AVX2", [False, False], 3, ["torch"]),
        ("DEFAULT", [False, True], 3, ["numpy"]),
        ("DEFAULT", [False, False], 1, ["MKL"]),
    ],
)
def test_library_that_selects_kernels_by_cpu_is_reported(
    torch_kernels: str, numpy_features: list[bool], mkl_branch: int | None, loose: list[str]
) -> None:
    assert list_cpu_specific_libraries(torch_kernels, numpy_features, mkl_branch) == loose


def test_pinned_process_has_no_cpu_dependent_libraries() -> None:
    assert find_loose(dict(PINS)) == set()


def test_unpinned_process_reports_its_cpu_dependent_libraries() -> None:
    """On a CPU without AVX2, NumPy and torch have no kernels to choose from, but MKL still needs its pin."""
    assert "MKL" in find_loose({})
