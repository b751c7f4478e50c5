"""Measures an operator's CPU time to score one model with a Python evaluator: `python -m benchmarks.python_evaluators`.

The comparison is the owner's own evaluator and module in plain torch, on one thread and for as many rounds. The
operator's time covers the parent, the model's worker, the fork server and its children. Neither side includes the start
of Python. The two take turns, and the median counts. To measure only some examples, name them.
"""

import asyncio
import io
import runpy
import shutil
import sys
import time
from collections.abc import Iterator
from contextlib import redirect_stdout, suppress
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory
from typing import Any, Final
from unittest.mock import patch

import numpy as np
import psutil
import torch

import zarathustra
from benchmarks.untuned_evaluators import write_untuned
from tests.kit.paths import ROOT
from zarathustra.core.types import Seed
from zarathustra.formats.score_scale import find_score_scale
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.scoring.scorer import Scorer
from zarathustra.sdk.evaluation.durability import profile_round
from zarathustra.sdk.publishing.folders import load_project

RUNS: Final = 3
EXAMPLES: Final = ROOT / "examples"


async def compare(source: Path, folder: Path, module: torch.nn.Module) -> str:
    """Return a row of the table for the owner's files in `source`, and the project in `folder`."""
    project = load_project(folder)
    files, rounds = project.artefacts, project.terms.rounds
    declared = files.spec.python_evaluator
    job = ScoringJob(files.architecture, files.evaluator, files.parameters, rounds, Seed(bytes(32)), base=files.base)
    evaluator = runpy.run_path(str(source / "evaluator.py"))
    scale = find_score_scale(files.evaluator)
    runs = rounds * (scale.repeats if scale else 1)  # a round repeats a small `evaluate`
    ours, theirs = [], []
    async with Scorer() as scorer:
        if (profile := await profile_round(scorer.score, job)) is None:  # this also starts the processes
            raise SystemExit(f"the evaluator of {source.name} fails")
        for _ in range(RUNS):
            theirs.append(measure_torch(evaluator, module, runs, declared.samples))
            started = read_cpu_seconds()
            await scorer.score(job)
            ours.append(read_cpu_seconds() - started)
    size = f"{rounds} × {profile.calls:,} × {declared.samples:,}"
    peer, operator = median(theirs), median(ours)
    return f"| `{source.name}` | {size} | {peer:.2f} s | {operator:.2f} s | {operator / peer:.1f} |"


def measure_torch(evaluator: dict[str, Any], module: torch.nn.Module, runs: int, samples: int) -> float:
    def model(*inputs: Any) -> Any:
        outputs = module(*(torch.as_tensor(one, dtype=torch.float32) for one in inputs))
        return tuple(one.numpy() for one in outputs) if isinstance(outputs, tuple) else outputs.numpy()

    def compute_accuracy(model: Any, rng: np.random.Generator) -> Any:
        inputs, labels = evaluator["generate"](rng, samples)
        return (model(inputs).argmax(axis=1) == labels).mean()

    started = time.process_time()
    with torch.inference_mode():
        for number in range(runs):
            evaluator.get("evaluate", compute_accuracy)(model, np.random.default_rng(number))
    return time.process_time() - started


def read_cpu_seconds() -> float:
    """Return the CPU time of this process and all its descendants, including those that have ended."""
    seconds = time.process_time()
    for process in psutil.Process().children(recursive=True):
        with suppress(psutil.NoSuchProcess):
            seconds += sum(process.cpu_times()[:4])
    return seconds


def iter_sources(scratch: Path) -> Iterator[Path]:
    """Yield the examples' folders, a copy of the pendulum's with longer episodes, and two further evaluators."""
    yield from (EXAMPLES / name for name in ("burgers", "decoder", "heating", "pendulum"))
    file = shutil.copytree(EXAMPLES / "pendulum", scratch / "pendulum-500") / "evaluator.py"
    file.write_text(file.read_text() + "STEPS = CALLS = 500\n")
    yield file.parent
    yield from write_untuned(scratch)


def create_project(source: Path, folder: Path) -> Any:
    """Run an example's `create.py`, and return its module."""
    for name in ("model", "evaluator"):
        sys.modules.pop(name, None)
    with patch.multiple(sys, argv=["", str(folder)], path=[str(source), *sys.path]), redirect_stdout(io.StringIO()):
        return runpy.run_path(str(source / "create.py"), run_name="__main__")["module"].eval()


def main() -> None:
    torch.set_num_threads(1)
    print("| example | rounds × calls × samples | torch | operator | ratio |\n| --- | --- | --- | --- | --- |")
    with TemporaryDirectory() as scratch:
        for source in iter_sources(Path(scratch)):
            if sys.argv[1:] and source.name not in sys.argv[1:]:
                continue
            if (source / "create.py").exists():
                folder = Path(scratch, f"{source.name}-project")
                module = create_project(source, folder)
            else:  # the example is a project already
                folder, files = source, load_project(source).artefacts
                module = zarathustra.to_torch(files.architecture, files.parameters)
            print(asyncio.run(compare(source, folder, module)), flush=True)


if __name__ == "__main__":
    main()
