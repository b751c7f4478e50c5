"""Tests for the portability check of `project check`, which runs Python evaluators in the real sandbox."""

from dataclasses import replace
from pathlib import Path

import pytest
from numpy._core._multiarray_umath import __cpu_features__  # type: ignore[import-not-found]

from zarathustra.authoring.templates.folders import create_project
from zarathustra.core.errors import Invalid
from zarathustra.core.promotion import MIN_ROUNDS
from zarathustra.core.types import Micro, Seed
from zarathustra.formats.spec import ProjectSpec
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.sdk.evaluation.preflight import (
    AMPLIFIES_ROUNDING,
    check_portability,
    open_jailed,
)
from zarathustra.sdk.projects.folder import load_artefacts

CHAOTIC = b"""
    state = rng.uniform(-1, 1, (SAMPLES, 16))
    mixing = rng.normal(size=(16, 16))
    for _ in range(60):
        state = np.sin(state @ mixing)
    x = state[:, :1]
"""


@pytest.fixture
def job(tmp_path: Path) -> ScoringJob:
    """A scoring job for the project that `project init --python` creates, in the `evaluator/3` format."""
    create_project(tmp_path, has_code=True)
    files = load_artefacts(tmp_path)
    return ScoringJob(files.architecture, files.evaluator, files.parameters, MIN_ROUNDS, Seed(bytes(32)))


async def validate(job: ScoringJob) -> None:
    async with open_jailed() as score:
        assert (
            await check_portability(job, await score(job), Micro(0), ProjectSpec(architecture=job.architecture)) == ()
        )


async def test_scaffolded_evaluator_passes_the_portability_check(job: ScoringJob) -> None:
    await validate(job)


@pytest.mark.skipif(not __cpu_features__.get("AVX2"), reason="this CPU has only the pinned kernels")
async def test_chaotic_simulation_fails_the_portability_check(job: ScoringJob) -> None:
    chaotic = job.evaluator.replace(b"\n    x = rng.uniform(-2, 2, (SAMPLES, 1))\n", CHAOTIC)
    with pytest.raises(Invalid, match=r"other CPU kernels, 16 of 16 rounds differ"):
        await validate(replace(job, evaluator=chaotic))


@pytest.mark.skipif(not __cpu_features__.get("AVX2"), reason="this CPU has only the pinned kernels")
async def test_chaotic_simulation_of_an_owners_module_only_gets_a_warning(job: ScoringJob) -> None:
    job = replace(job, evaluator=job.evaluator.replace(b"\n    x = rng.uniform(-2, 2, (SAMPLES, 1))\n", CHAOTIC))
    spec = ProjectSpec(architecture=b'{"format": "architecture/4"}')
    async with open_jailed() as score:
        assert await check_portability(job, await score(job), Micro(0), spec) == (AMPLIFIES_ROUNDING,)
