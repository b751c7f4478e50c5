"""Golden vectors for NaN and infinity in every op. With HANDLES_NON_FINITE, operators must agree on these too."""

import json
import subprocess
from pathlib import Path

import pytest

from tests.kit.paths import ROOT
from tests.kit.scoring import arm, non_finite
from tools.kernels import LIBRARIES
from zarathustra.formats.ops.open_ops import OPEN_OPERATIONS
from zarathustra.scoring.float32.native import NativeKernels, find_libraries
from zarathustra.scoring.float32.reference import Kernels

DIGESTS = json.loads(Path(__file__).with_name("non_finite.json").read_text())


def test_vectors_cover_every_op():
    assert DIGESTS.keys() >= OPEN_OPERATIONS.keys()


@pytest.mark.parametrize("kernels", [Kernels(), *map(NativeKernels, find_libraries())], ids=lambda one: one.name)
def test_every_runnable_build_computes_the_golden_vectors(kernels):
    assert non_finite.compute_digests(kernels) == DIGESTS


@pytest.mark.usefixtures("emulated_arm")
def test_emulated_arm_computes_the_golden_vectors():
    command = [*arm.COMMAND, "-m", non_finite.__name__, LIBRARIES / "kernels-neon.so"]
    assert json.loads(subprocess.check_output(command, cwd=ROOT)) == DIGESTS  # noqa: S603
