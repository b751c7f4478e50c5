"""Measures what the project of `examples/smollm2` costs its owner and an operator.

    python -m benchmarks.models.pretrained [FOLDER]

Creation is the example's whole script. Its memory is the sampled peak of all its processes together. A round's CPU time
is that of all the operator's processes, once the model is loaded. The peer is transformers' `generate` with its
key-value cache, on the same prompts in one batch, in float32. It runs before and after the
operator. Everything runs on one thread. A project that is already in FOLDER is not created again.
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
from typing import Final

import numpy as np
import psutil
import torch

from benchmarks.models.ceilings import read_bytes
from tests.kit.paths import ROOT
from tools import models
from zarathustra.authoring.continuous.trial import get_round_key
from zarathustra.core.types import Seed
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.scoring.owner_code.randomness import build_philox
from zarathustra.scoring.scorer import Scorer
from zarathustra.sdk.projects.definition import Artefacts
from zarathustra.sdk.projects.folder import load_artefacts
from zarathustra.telemetry.child_processes import Stopwatch

EXAMPLE: Final = ROOT / "examples" / "smollm2"
REPOSITORY: Final = "HuggingFaceTB/SmolLM2-135M-Instruct"
BASE: Final = f"{REPOSITORY}@{models.MODELS[REPOSITORY][0]}"
NEW_TOKENS: Final = 12  # as in the example
SEED: Final = Seed(bytes(32))
TIMED_ROUNDS: Final = range(1, 5)  # round 0 loads the model
GIB: Final = 2**30


def main(root: Path) -> None:
    os.environ.update(models.prepare_hub(), OMP_NUM_THREADS="1")
    sys.path.insert(0, str(models.PACKAGES))
    torch.set_num_threads(1)
    measure(root / "dates")


def measure(folder: Path) -> None:
    if not folder.exists():
        seconds, peak = measure_creation(folder)
        print(f"{folder.name}: creation takes {seconds:.0f} CPU seconds and {peak / GIB:.1f} GiB", flush=True)
    files, time_generate = load_artefacts(folder), prepare_peer(folder)
    before, (seconds, peak), after = time_generate(), asyncio.run(measure_round(files)), time_generate()
    peer = (before + after) / 2
    ratio = f"{seconds / peer:.2f} times generate's {peer:.2f}"
    print(f"{folder.name}: a round takes {seconds:.2f} CPU seconds, {ratio}, and {peak / GIB:.1f} GiB", flush=True)


def measure_creation(folder: Path) -> tuple[float, int]:
    """Return the CPU seconds and the peak memory of the owner's script."""
    started, peak = os.times(), 0
    script = psutil.Popen([sys.executable, EXAMPLE / "create.py", folder, f"--model={BASE}"], stdout=subprocess.DEVNULL)
    while script.poll() is None:
        with suppress(psutil.NoSuchProcess):
            peak = max(peak, sum(process.memory_info().rss for process in [script, *script.children(recursive=True)]))
        time.sleep(0.1)
    if script.returncode:
        sys.exit(f"cannot create the project for {REPOSITORY}")
    ended = os.times()
    return ended.children_user + ended.children_system - started.children_user - started.children_system, peak


async def measure_round(files: Artefacts) -> tuple[float, int]:
    """Return an operator's mean CPU seconds for one round of one model, and the worker's peak memory."""
    job = ScoringJob(files.architecture, files.evaluator, files.parameters, 32, SEED, data=files.data, base=files.base)
    async with Scorer() as scorer:
        await scorer.score_slice(job, range(TIMED_ROUNDS.start))
        stopwatch = Stopwatch()
        await scorer.score_slice(job, TIMED_ROUNDS)
        return stopwatch.read() / len(TIMED_ROUNDS), read_bytes(scorer, "VmHWM")


def prepare_peer(folder: Path) -> Callable[[], float]:
    """Return a function that generates the same rounds in transformers, and returns the mean CPU seconds of one."""
    from transformers import AutoModelForCausalLM, AutoTokenizer

    model = AutoModelForCausalLM.from_pretrained(REPOSITORY, revision=models.MODELS[REPOSITORY][0], dtype="float32")
    tokenizer = AutoTokenizer.from_pretrained(folder, padding_side="left")
    names = runpy.run_path(str(EXAMPLE / "task.py"))

    def generate(number: int) -> None:
        rows = names["tasks"](np.random.Generator(build_philox(get_round_key(SEED, number))), names["PROMPTS"])
        chats = [row["prompt"] for row in rows]
        inputs = tokenizer.apply_chat_template(chats, add_generation_prompt=True, padding=True, return_tensors="pt")
        model.generate(**inputs, max_new_tokens=NEW_TOKENS, do_sample=False)

    def time_generate() -> float:
        started = time.process_time()
        for number in TIMED_ROUNDS:
            generate(number)
        return (time.process_time() - started) / len(TIMED_ROUNDS)

    generate(0)  # warm-up
    return time_generate


if __name__ == "__main__":
    with TemporaryDirectory() as temporary:
        main(Path(sys.argv[1] if sys.argv[1:] else temporary))
