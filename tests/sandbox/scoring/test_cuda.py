"""Tests that compare the sandboxed `cuda` engine with `cpu`. Only the GPU computation itself needs a GPU."""

import asyncio
from dataclasses import replace

import numpy as np
import pytest
import torch
from safetensors.numpy import save

from tests.kit.scoring.artefacts import SEED
from zarathustra.formats.architecture import CPU, CUDA, parse_architecture
from zarathustra.legacy.torch_engine.warmup import build_every_op, build_every_op_evaluator, build_tensors
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.scoring.scorer import CUDA_WORKER, Scorer
from zarathustra.sdk.publishing.network_support import CUDA_TOLERANCE

pytestmark = pytest.mark.skipif(not torch.cuda.is_available(), reason="no GPU here: the engine `cuda` is not tested")


def test_every_op_on_a_gpu_is_repeatable_and_agrees_with_the_cpu() -> None:
    parameters = save(build_tensors(parse_architecture(build_every_op())))
    job = ScoringJob(build_every_op(), build_every_op_evaluator(), parameters, 16, SEED)

    async def score() -> dict[str, list[int]]:
        async with Scorer(pinned_program=CUDA_WORKER) as scorer:
            runs = {name: await scorer.score(replace(job, architecture=build_every_op(name))) for name in (CPU, CUDA)}
            assert torch.cuda.get_device_name() in scorer.engine
        return {name: [*run.scores] for name, run in runs.items()}

    first, second = asyncio.run(score()), asyncio.run(score())
    assert first == second
    assert np.abs(np.subtract(first[CPU], first[CUDA])).max() <= CUDA_TOLERANCE
