"""Tests how a zygote arranges its heap for its children."""

import subprocess
import sys

import pytest

from zarathustra.scoring.worker_environment import PLAIN

ALLOCATE_AFTER_A_GAP = """
import sys
import numpy as np
from zarathustra.sandbox import huge_pages

freed, kept = np.ones(1 << 19), np.ones(1 << 19)
end_of_gap = kept.ctypes.data
del freed
if sys.argv[1] == "True":
    huge_pages.fill_heap()
print(np.ones(1 << 16).ctypes.data > end_of_gap)
"""


@pytest.mark.parametrize("is_filled", [False, True])
def test_new_array_avoids_the_gaps_of_a_filled_heap(is_filled):
    command = (sys.executable, "-c", ALLOCATE_AFTER_A_GAP, str(is_filled))
    assert subprocess.check_output(command, env=PLAIN, text=True).strip() == str(is_filled)  # noqa: S603
