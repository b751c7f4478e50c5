"""Measures how a score on the legacy torch engine varies with kernels, threads, batch size and torch version.

      python -m benchmarks.models.determinism                   on this machine, with the installed torch
      python -m benchmarks.models.determinism --torch FOLDER    and one from `pip install --target FOLDER torch==…`

Each row is a process with different settings, and also shows what pinning the settings costs in time. The spread is the
largest difference between a model's score and that of the pinned process, in millionths. Operators must agree within
the project's tolerance, for which we propose 2. The spread is given for honest models, for hostile ones that pass the
engine's stability check, and for hostile ones that it rejects.
"""

import argparse
import json
import os
import subprocess
import sys
import time
from collections.abc import Iterator, Mapping
from dataclasses import asdict, dataclass, replace
from statistics import fmean

import numpy as np

from tests.kit.scoring.artefacts import SEED, architecture, evaluator, node
from tests.kit.scoring.coins import SOURCES, coin_model
from zarathustra.core.errors import Invalid
from zarathustra.core.sub_seeds import sub_seed
from zarathustra.formats.architecture import BATCH_ELEMENTS, Architecture, parse_architecture
from zarathustra.formats.evaluators.evaluator import Evaluator, parse_evaluator
from zarathustra.formats.parameters import Tensors, parse_parameters
from zarathustra.legacy.torch_engine.warmup import build_every_op, build_every_op_evaluator, build_tensors
from zarathustra.scoring.worker_environment import PINS

ROUNDS = 16
WIDTH = 1024  # of the honest model that consists of matrix products
EFFECTS = (1e-6, 1e-5, 1e-4, 1e-3, 1e-2, 1e-1)  # how much a hostile model's rounding noise moves its output
HONEST, PASSED, REFUSED = "honest", "hostile, passed", "hostile, refused"
THREADS = {name: PINS[name] for name in PINS if name.endswith("_THREADS")}


@dataclass(frozen=True)
class Process:
    """The settings of a measured process. A `batch` of 0 means the batch size that the cost formula chooses."""

    environment: Mapping[str, str]
    threads: int = 1
    batch: int = 0


PROCESSES: Mapping[str, Process] = {
    "pinned": Process(PINS),
    "pinned, 2 threads": Process({**PINS, **dict.fromkeys(THREADS, "2")}, threads=2),
    "pinned, batches of 4": Process(PINS, batch=4),
    "no pins": Process(THREADS),
    "no pins, AVX2 only": Process(THREADS | {"ATEN_CPU_CAPABILITY": "avx2", "MKL_ENABLE_INSTRUCTIONS": "AVX2"}),
    **{
        f"without {name}": Process({key: value for key, value in PINS.items() if key != name})
        for name in PINS.keys() - THREADS
    },
}


@dataclass(frozen=True)
class Measurement:
    """One process's results: each model's mean score, the honest models' CPU time, and the rejected models."""

    torch: str
    scores: Mapping[str, float]
    seconds: Mapping[str, float]
    refused: list[str]


def main(other_torch: str | None) -> None:
    expected = measure(PROCESSES["pinned"])
    processes = dict(PROCESSES)
    if other_torch:
        processes["pinned, another torch"] = Process({**PINS, "PYTHONPATH": other_torch})
        processes["no pins, another torch"] = Process({**THREADS, "PYTHONPATH": other_torch})
    print(f"{'':44}{'spread':^48}{'time, pinned = 1':^20}")
    print(f"{'process':32}{'torch':>12}{HONEST:>12}{PASSED:>18}{REFUSED:>18}{'every op':>10}{'matrices':>10}")
    for name, process in processes.items():
        found = measure(process)
        spreads = find_spreads(found, expected)
        times = [found.seconds[model] / expected.seconds[model] for model in ("every op", "matrices")]
        print(
            f"{name:32}{found.torch:>12}{spreads[HONEST]:12.2f}{spreads[PASSED]:18.2f}{spreads[REFUSED]:18.2f}"
            f"{times[0]:10.2f}{times[1]:10.2f}",
            flush=True,
        )


def find_spreads(found: Measurement, expected: Measurement) -> dict[str, float]:
    """Return the largest difference in each group of models. The pinned process says which ones are refused."""
    spreads = dict.fromkeys((HONEST, PASSED, REFUSED), 0.0)
    for model, score in expected.scores.items():
        group = HONEST if model in expected.seconds else REFUSED if model in expected.refused else PASSED
        spreads[group] = max(spreads[group], abs(found.scores[model] - score))
    return spreads


def measure(process: Process) -> Measurement:
    """Score the models in a process of its own: libraries read their settings once."""
    command = [
        sys.executable,
        "-m",
        "benchmarks.models.determinism",
        "--score",
        str(process.threads),
        str(process.batch),
    ]
    environment = {"PATH": os.environ["PATH"], **process.environment}
    run = subprocess.run(command, env=environment, stdout=subprocess.PIPE, check=True)  # noqa: S603
    return Measurement(**json.loads(run.stdout))


def score_models(threads: int, batch: int) -> Measurement:
    """Score every model, and record which hostile ones the engine's stability check rejects."""
    import torch

    from zarathustra.legacy.torch_engine.engine import configure_torch
    from zarathustra.legacy.torch_engine.rounds import score_model

    configure_torch()
    torch.set_num_threads(threads)
    scores, seconds, refused = dict[str, float](), dict[str, float](), list[str]()
    for name, model, evaluation, tensors in list_honest():
        score_official(model, evaluation, tensors, batch)  # the first run also loads
        started = time.process_time()
        scores[name] = score_official(model, evaluation, tensors, batch)
        seconds[name] = time.process_time() - started
    for name, model, evaluation, tensors in list_hostile():
        scores[name] = score_official(model, evaluation, tensors, batch)
        try:
            score_model(model, evaluation, tensors, seed=SEED, rounds=ROUNDS)
        except Invalid:
            refused.append(name)
    return Measurement(torch.__version__, scores, seconds, refused)


def score_official(model: Architecture, evaluation: Evaluator, tensors: Tensors, batch: int) -> float:
    """Return a model's mean score in millionths, without the stability check."""
    from zarathustra.legacy.torch_engine.rounds import build_official, run_module
    from zarathustra.scoring.metrics import score_rounds

    if batch:
        model = replace(model, live_elements=BATCH_ELEMENTS // batch)
    module = build_official(model, tensors)
    scores: list[int] = []
    for number in range(ROUNDS):
        samples = evaluation.draw(model.inputs, sub_seed(SEED, number))
        targets = evaluation.compute_targets(samples)
        scores += (one.score for one in score_rounds(evaluation.goals, run_module(module, samples), targets))
    return fmean(scores)


Model = tuple[str, Architecture, Evaluator, Tensors]


def list_honest() -> Iterator[Model]:
    """Yield a small model with every op, one of large matrix products, and one whose values are saturated inside."""
    every_op = parse_architecture(build_every_op())
    yield "every op", every_op, parse_evaluator(build_every_op_evaluator()), build_tensors(every_op)
    random = np.random.default_rng(1)
    for name, width, scale in (("matrices", WIDTH, 1.0), ("saturated", 64, 400.0)):
        nodes = [
            node("first", "Linear", "x", in_features=1, out_features=width),
            node("bent", "GELU", "first"),
            node("second", "Linear", "bent", in_features=width, out_features=width),
            node("cut", "Sigmoid", "second"),
            node("y", "Linear", "cut", in_features=width, out_features=1),
        ]
        model = parse_architecture(architecture(nodes))
        tensors = {
            key: (random.standard_normal(spec.shape) / spec.shape[-1] ** 0.5).astype(np.float32)
            * np.float32(1 if key.startswith("y.") else scale)
            for key, spec in model.tensors.items()
        }
        yield name, model, parse_evaluator(evaluator(metric="mse")), tensors


def list_hostile() -> Iterator[Model]:
    """Yield models that amplify CPU-dependent rounding errors into their output, by various amounts."""
    for source in SOURCES:
        for effect in EFFECTS:
            raw, parameters = coin_model(effect, source=source)
            model = parse_architecture(raw)
            tensors = parse_parameters(parameters, model.tensors)
            yield f"{source} {effect}", model, parse_evaluator(evaluator(metric="mse")), tensors


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--torch", metavar="FOLDER", help="another version of torch")
    parser.add_argument("--score", nargs=2, type=int, help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    if arguments.score:
        print(json.dumps(asdict(score_models(*arguments.score))))
    else:
        main(arguments.torch)
