"""Search for models that pass the stability guard even though their score depends on the CPU's kernels."""

import json
import os
import subprocess
import sys

import numpy as np

from tests.kit.paths import ROOT
from tests.kit.scoring.artefacts import SEED, evaluator
from tests.kit.scoring.coins import SOURCES, coin_model
from tests.kit.scoring.engines import score_job
from zarathustra.core.errors import Invalid
from zarathustra.legacy.torch_engine.engine import configure_torch
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.scoring.worker_environment import PINS

CANDIDATES = 30
TOLERANCE = 2  # in millionths, the SDK's default


def score_candidates() -> list[float | None]:
    """Return each candidate model's mean score with this process's kernels, or None if it is rejected."""
    configure_torch()
    random = np.random.default_rng(5)
    return [
        score_candidate(source=str(random.choice([*SOURCES])), effect=10 ** random.uniform(-7, -1), seed=number)
        for number in range(CANDIDATES)
    ]


def score_candidate(*, source: str, effect: float, seed: int) -> float | None:
    architecture, parameters = coin_model(effect, source=source, seed=seed)
    job = ScoringJob(architecture, evaluator(metric="mse"), parameters, 16, SEED)
    try:
        return float(np.mean(score_job(job).scores))
    except Invalid:
        return None


def run_with(environment: dict[str, str]) -> list[float | None]:
    command = [sys.executable, __file__]
    environment = environment | {"PATH": os.environ["PATH"], "PYTHONPATH": str(ROOT)}
    run = subprocess.run(command, env=environment, cwd=ROOT, capture_output=True, text=True, check=True)  # noqa: S603
    scores: list[float | None] = json.loads(run.stdout)
    return scores


def test_models_that_pass_the_stability_guard_agree_across_cpu_kernels() -> None:
    pinned, free = run_with(dict(PINS)), run_with({"OMP_NUM_THREADS": "1"})
    pairs = [(one, other) for one, other in zip(pinned, free, strict=True) if one is not None and other is not None]
    assert 3 <= len(pairs) <= CANDIDATES - 10  # some effects are negligible, and many are rejected
    assert max(abs(one - other) for one, other in pairs) <= TOLERANCE


if __name__ == "__main__":
    print(json.dumps(score_candidates()))  # noqa: T201
