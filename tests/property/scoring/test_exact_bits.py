"""Property tests that the exact engine is bit-identical across kernels, thread counts and batch sizes."""

import json
import os
import subprocess
import sys

import pytest

from tests.kit.graphs.cases import SAMPLES, digest_cases, digest_outputs
from tests.kit.graphs.networks import Family, build_network
from tests.kit.paths import ROOT
from zarathustra.legacy.exact_engine.graph import Graph

OLD_PROCESSOR = {"OPENBLAS_CORETYPE": "Prescott", "NPY_DISABLE_CPU_FEATURES": "X86_V3,X86_V4,AVX512_ICL,AVX512_SPR"}
NETWORKS = 40


@pytest.fixture(scope="module")
def digests() -> dict[str, str]:
    found = digest_cases()
    assert len(set(found.values())) > 0.9 * len(found)  # constant inputs give some equal outputs
    return found


@pytest.mark.parametrize("environment", [OLD_PROCESSOR, {"OPENBLAS_NUM_THREADS": "2"}], ids=["kernels", "threads"])
def test_ops_are_bit_identical_across_kernels_and_thread_counts(
    digests: dict[str, str], environment: dict[str, str]
) -> None:
    command = [sys.executable, "-m", "tests.kit.graphs.cases"]
    run = subprocess.run(  # noqa: S603
        command, env=os.environ | environment, cwd=ROOT, capture_output=True, text=True, check=True
    )

    assert json.loads(run.stdout) == digests


@pytest.mark.parametrize("batch", [1, SAMPLES - 2])
def test_ops_are_bit_identical_across_batch_sizes(digests: dict[str, str], batch: int) -> None:
    assert digest_cases(batch=batch) == digests


@pytest.mark.parametrize("number", range(NETWORKS))
def test_random_graph_is_bit_identical_across_batch_sizes(number: int) -> None:
    architecture, tensors, samples = build_network(number, 9, Family())
    graph = Graph(architecture, tensors)

    assert len({digest_outputs(graph, samples, batch) for batch in (9, 4, 1)}) == 1
