"""Golden tests for the float32 engine's output bits. Any change to them requires a new engine name."""

import json
from dataclasses import replace

import pytest

from tests.golden.scoring.test_scores import CASES, load_job
from tests.kit.scoring.engines import score_job
from zarathustra.core.errors import Retry
from zarathustra.scoring.float32.digest import DIGESTS, compute_digests, name_engine
from zarathustra.scoring.float32.native import NativeKernels, find_libraries
from zarathustra.scoring.float32.reference import Kernels

# The sum of all samples' losses, in units of 10⁻⁹, when the models of `evaluation.json` run on float32.
LOSSES = {
    "square": 33_936_865_577,
    "adapter": 730_306_720_006,
    "two_outputs": 1_426_188_484_110,
    "language": 202_850_966_472,
}


@pytest.mark.parametrize("kernels", [Kernels(), *map(NativeKernels, find_libraries())], ids=lambda one: one.name)
def test_digests_of_every_runnable_build_match_the_pinned_ones(kernels: Kernels) -> None:
    assert compute_digests(kernels) == DIGESTS


def test_engine_check_names_the_ops_that_round_differently() -> None:
    class Reordered(Kernels):
        def multiply_matrices(self, left, right):
            return super().multiply_matrices(left[..., ::-1], right[:, ::-1])

    with pytest.raises(Retry, match=r"computes other bits: MatMul$"):
        name_engine(Reordered())


@pytest.mark.parametrize("name", LOSSES)
def test_known_model_and_seed_give_the_golden_scores(name: str) -> None:
    job = load_job(CASES[name])
    architecture = json.dumps(json.loads(job.architecture) | {"engine": "float32"}).encode()

    run = score_job(replace(job, architecture=architecture))

    assert int(run.losses.sum()) == LOSSES[name]
    assert run.scores == pytest.approx(CASES[name]["scores"], abs=5)
