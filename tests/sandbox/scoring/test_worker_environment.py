"""Tests the environment of sandboxed processes, which must have a single thread when they enter the sandbox."""

import subprocess
import sys

from zarathustra.scoring.worker_environment import PLAIN

# PyPI's torch uses MKL on x86-64, as conda's NumPy does.
COUNT_THREADS = "import os, torch; a = torch.ones(500, 500); a @ a; print(len(os.listdir('/proc/self/task')))"


def test_matrix_product_with_mkl_starts_no_thread() -> None:
    assert int(subprocess.check_output([sys.executable, "-c", COUNT_THREADS], env=PLAIN)) == 1  # noqa: S603
