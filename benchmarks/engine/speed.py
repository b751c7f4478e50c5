"""Measures CPU time. `python -m benchmarks.engine` starts it with the workers' environment."""

import asyncio
import resource
import statistics
import sys
import time
from collections.abc import Mapping
from typing import Final

import numpy as np

from benchmarks.engine.runners import Batch, Runner, build_engine, build_runtime, build_torch
from benchmarks.engine.workloads import WORKLOADS
from zarathustra.formats.architecture import parse_architecture
from zarathustra.formats.evaluators.goals import NEXT_TOKEN
from zarathustra.formats.parameters import parse_model
from zarathustra.formats.work import prepare_evaluator
from zarathustra.scoring.float32.native import load_kernels
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.scoring.scorer import Scorer

TURNS: Final = 7
# Samples in one timed forward pass.
SAMPLES: Final = {"mlp": 32_768, "resnet18": 4, "minilm": 8, "language": 1, "distilgpt2": 2}


def main(names: list[str]) -> None:
    print(f"CPU seconds on one thread, minimum of {TURNS} alternating turns; kernels: {load_kernels().name}\n")
    print("model       samples   float32  ONNX Runtime   torch  float32/ORT  │ evaluation: samples  seconds  /forward")
    ratios = []
    for name in names or WORKLOADS:
        job, module = WORKLOADS[name]()
        batch, total = load_batch(job, SAMPLES[name])
        runners = {"float32": build_engine(batch), "torch": build_torch(batch, module)}
        runners |= {"plain": build_runtime(batch, is_fused=False), "fused": build_runtime(batch, is_fused=True)}
        seconds = measure_runners(runners)
        ours, runtime = seconds["float32"], min(seconds["plain"], seconds["fused"])
        ratios.append(ours / runtime)
        forward, whole = measure_time(runners["float32"], total // len(batch.x)), measure_evaluation(job)
        print(f"{name:11} {len(batch.x):7} {ours:9.4f} {runtime:13.4f} {seconds['torch']:7.4f}", end=" ")
        print(f"{ratios[-1]:12.2f}  │ {total:19} {whole:8.2f} {whole / forward:9.2f}", flush=True)
    print(f"\nfloat32 / ONNX Runtime: geometric mean {statistics.geometric_mean(ratios):.2f}, worst {max(ratios):.2f}")


def load_batch(job: ScoringJob, count: int) -> tuple[Batch, int]:
    """Return the first samples of the job, and how many it has in all."""
    architecture = parse_architecture(job.architecture)
    evaluator = prepare_evaluator(architecture, job.evaluator, job.data, job.rounds)
    samples = evaluator.open_task(architecture.inputs, job.seed, job.rounds)(0)
    x = samples[architecture.inputs[0].id][:count]
    is_text = evaluator.goals[0].metric == NEXT_TOKEN
    tokens = evaluator.compute_targets(samples)[0][:count].astype(np.int64) if is_text else None
    tensors = parse_model(architecture, job.base, job.parameters)
    batch = Batch(architecture, tensors, x if x.dtype == np.int64 else x.astype(np.float32), tokens)
    return batch, job.rounds * evaluator.samples


def measure_runners(runners: Mapping[str, Runner]) -> dict[str, float]:
    """Return each runner's best time. Raises AssertionError if they do not compute the same function."""
    expected = runners["torch"]().ravel()
    for run in runners.values():
        np.testing.assert_allclose(run().ravel(), expected, atol=1e-4 * np.abs(expected).max())
    best = dict.fromkeys(runners, float("inf"))
    for _ in range(TURNS):
        for name, run in runners.items():
            best[name] = min(best[name], measure_time(run))
    return best


def measure_time(run: Runner, repeats: int = 1) -> float:
    started = time.process_time()
    for _ in range(repeats):
        run()
    return time.process_time() - started


def measure_evaluation(job: ScoringJob) -> float:
    """Return the CPU time of scoring the job as an operator does, from a worker's start to its end."""

    async def score() -> None:
        async with Scorer() as scorer:
            await scorer.score(job)

    started = _read_cpu_seconds()
    asyncio.run(score())
    return _read_cpu_seconds() - started


def _read_cpu_seconds() -> float:
    children = resource.getrusage(resource.RUSAGE_CHILDREN)
    return time.process_time() + children.ru_utime + children.ru_stime


if __name__ == "__main__":
    main(sys.argv[1:])
