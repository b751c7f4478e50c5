"""Measures competitions on an owner's module: `python -m benchmarks.competitions.own_modules [JOB ...]`.

Each job runs in a new process, on one thread. Creation's peak memory includes torch and the owner's own model. An
operator's time covers sending the files to its sandboxed worker, loading them, and scoring the test set. Plain torch
has the model loaded already, and takes batches of 32. The two take turns, and the median counts.
"""

import asyncio
import multiprocessing
import os
import resource
import sys
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

import torch
from safetensors.torch import load

from benchmarks.python_evaluators import RUNS, read_cpu_seconds
from tests.kit.real_jobs import JOBS, Job
from tools import models
from zarathustra.core.types import Seed
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.scoring.scorer import Scorer
from zarathustra.sdk.publishing.folders import load_project


def measure(name: str) -> None:
    torch.set_num_threads(1)
    job = JOBS[name]()
    with TemporaryDirectory() as scratch:
        started = read_cpu_seconds()
        job.create(Path(scratch, name))
        seconds, peak_kib = read_cpu_seconds() - started, resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
        scoring = asyncio.run(compare(job, Path(scratch, name)))
    print(f"| {name} | {seconds:.1f} s | {peak_kib / 2**20:.1f} GiB | {scoring} |", flush=True)


async def compare(job: Job, folder: Path) -> str:
    """Return the table's cells for scoring the baseline."""
    project = load_project(folder)
    files, rows = project.artefacts, load(project.test_set)
    scoring = ScoringJob(
        files.architecture,
        files.evaluator,
        files.parameters,
        project.terms.rounds,
        Seed(bytes(32)),
        project.test_set,
        files.base,
    )
    ours, theirs = [], []
    async with Scorer() as scorer:
        await scorer.start()
        for _ in range(RUNS):
            started = read_cpu_seconds()
            job.measure(rows)
            switched = read_cpu_seconds()
            await scorer.score(scoring)
            theirs.append(switched - started)
            ours.append(read_cpu_seconds() - switched)
    operator, plain = median(ours), median(theirs)
    return f"{len(rows['label']):,} | {plain:.2f} s | {operator:.2f} s | {operator / plain:.2f}"


def main() -> None:
    os.environ.update(models.prepare_hub())
    sys.path.insert(0, str(models.PACKAGES))
    print(
        "| job | creation | its memory | hidden rows | torch | operator | ratio |",
        "| --- " * 7 + "|",
        sep="\n",
        flush=True,
    )
    with multiprocessing.get_context("spawn").Pool(1, maxtasksperchild=1) as pool:
        pool.map(measure, sys.argv[1:] or JOBS, chunksize=1)


if __name__ == "__main__":
    main()
