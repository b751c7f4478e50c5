"""Measures what `examples/smollm2` costs its owner and an operator, for distilgpt2 and SmolLM2-135M.

    python -m benchmarks.models.pretrained [FOLDER]

Creation is the example's whole script. Its memory is the sampled peak of all its processes together. A task scores two
models, and its CPU time includes starting the sandbox and loading both. The peer runs the same evaluator on the loaded
peft model in float32, without gradients, before and after the task. Everything runs on one thread. Projects that are
already in FOLDER are not created again.
"""

import asyncio
import os
import runpy
import subprocess
import sys
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final

import numpy as np
import psutil
import torch

from benchmarks.models.ceilings import read_bytes
from tests.kit.paths import ROOT
from tools import models
from zarathustra.core.types import Seed
from zarathustra.formats.evaluators.data_set import read_arrays
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.scoring.scorer import Scorer
from zarathustra.sdk.projects.definition import Artefacts
from zarathustra.sdk.projects.folder import load_artefacts

EXAMPLE: Final = ROOT / "examples" / "smollm2"
MODELS: Final = {"distilbert/distilgpt2": "float16", "HuggingFaceTB/SmolLM2-135M-Instruct": "bfloat16"}
ROUNDS: Final = 32
GIB: Final = 2**30


def main(root: Path) -> None:
    os.environ.update(models.prepare_hub(), OMP_NUM_THREADS="1")
    sys.path.insert(0, str(models.PACKAGES))
    torch.set_num_threads(1)
    for name, dtype in MODELS.items():
        folder = root / name.partition("/")[2]
        if not folder.exists():
            seconds, peak = measure_creation(folder, name, dtype)
            print(f"{folder.name}: creation takes {seconds:.0f} CPU seconds and {peak / GIB:.1f} GiB", flush=True)
        files = load_artefacts(folder)
        nodes, size = len(files.spec.fixed_architecture.nodes), len(files.architecture) >> 10
        print(f"{folder.name}: {nodes:,} nodes in {size} KiB, and a base of {len(files.base) >> 20} MiB")
        score_in_torch = prepare_peer(folder, files)
        before, (task, peak), after = score_in_torch(), asyncio.run(measure_task(files)), score_in_torch()
        peer = f"{task / (before + after):.2f} times torch's {before + after:.1f}"
        print(f"{folder.name}: a task takes {task:.1f} CPU seconds, {peer}, and {peak / GIB:.1f} GiB", flush=True)


def measure_creation(folder: Path, name: str, dtype: str) -> tuple[float, int]:
    """Return the CPU seconds and the peak memory of the owner's script."""
    command = [sys.executable, EXAMPLE / "create.py", folder, "--model", name, "--dtype", dtype]
    started, peak = os.times(), 0
    script = psutil.Popen(command, stdout=subprocess.DEVNULL)
    while script.poll() is None:
        with suppress(psutil.NoSuchProcess):
            peak = max(peak, sum(process.memory_info().rss for process in [script, *script.children(recursive=True)]))
        time.sleep(0.1)
    if script.returncode:
        sys.exit(f"cannot create the project for {name}")
    ended = os.times()
    return ended.children_user + ended.children_system - started.children_user - started.children_system, peak


async def measure_task(files: Artefacts) -> tuple[float, int]:
    """Return the CPU seconds of scoring two models, and the worker's peak memory."""
    model = files.architecture, files.evaluator, files.parameters
    started = time.process_time()
    async with Scorer() as scorer:
        for _ in range(2):
            await scorer.score(ScoringJob(*model, ROUNDS, Seed(bytes(32)), data=files.data, base=files.base))
        sandboxed = sum(sum(child.cpu_times()[:4]) for child in psutil.Process().children())
        return time.process_time() - started + sandboxed, read_bytes(scorer, "VmHWM")


def prepare_peer(folder: Path, files: Artefacts) -> Callable[[], float]:
    """Return a function that scores one model in torch, and returns the CPU seconds."""
    import peft
    from transformers import AutoModelForCausalLM

    config = peft.PeftConfig.from_pretrained(folder)
    pretrained = AutoModelForCausalLM.from_pretrained(config.base_model_name_or_path, dtype="float32")
    module = peft.get_peft_model(pretrained, config).eval()
    answer_loss = runpy.run_path(str(EXAMPLE / "create.py"))["answer_loss"]
    evaluate, data = runpy.run_path(str(EXAMPLE / "evaluator.py"))["evaluate"], read_arrays(files.data)

    def model(*arrays: Any) -> Any:
        with torch.inference_mode():
            return answer_loss(module, *map(torch.from_numpy, arrays)).numpy()

    def score() -> float:
        evaluate(model, np.random.default_rng(0), data)  # warm-up
        started = time.process_time()
        for seed in range(ROUNDS):
            evaluate(model, np.random.default_rng(seed), data)
        return time.process_time() - started

    return score


if __name__ == "__main__":
    with TemporaryDirectory() as temporary:
        main(Path(sys.argv[1] if sys.argv[1:] else temporary))
