"""Measures what the text tasks of `examples/smollm2` cost their owner and an operator, with and without `reward`.

    python -m benchmarks.models.pretrained [FOLDER]

Creation is the example's whole script. Its memory is the sampled peak of all its processes together. A round's CPU time
is that of all the operator's processes, once the model is loaded. The peer is transformers' `generate` with its
key-value cache, on the same prompts in one batch, and on the peft model in float32. It runs before and after the
operator. Everything runs on one thread. Projects that are already in FOLDER are not created again.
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
from typing import Final, NamedTuple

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


class Model(NamedTuple):
    name: str
    dtype: str
    new_tokens: int  # as many as a right answer needs, so that the untrained model writes no more than a trained one


EXAMPLE: Final = ROOT / "examples" / "smollm2"
TASK: Final = EXAMPLE / "task.py"
DISTILGPT2: Final = Model("distilbert/distilgpt2", "float16", 7)
SMOLLM2: Final = Model("HuggingFaceTB/SmolLM2-135M-Instruct", "bfloat16", 12)
WITH_REWARD: Final = """
PROMPTS = 8


def reward(completions, answer, **_):
    return [text == right for text, right in zip(completions, answer)]
"""
KINDS: Final = {"exact": "", "reward": WITH_REWARD}  # additions to the example's tasks
SEED: Final = Seed(bytes(32))
TIMED_ROUNDS: Final = range(1, 5)  # round 0 loads the model
GIB: Final = 2**30


def main(root: Path) -> None:
    os.environ.update(models.prepare_hub(), OMP_NUM_THREADS="1")
    sys.path.insert(0, str(models.PACKAGES))
    torch.set_num_threads(1)
    for model in (DISTILGPT2, SMOLLM2):
        for kind, addition in KINDS.items():
            folder, task = root / f"{model.name.partition('/')[2]}-{kind}", root / f"{kind}.py"
            task.write_text(TASK.read_text() + addition)
            measure(folder, task, model)


def measure(folder: Path, task: Path, model: Model) -> None:
    if not folder.exists():
        seconds, peak = measure_creation(folder, task, model)
        print(f"{folder.name}: creation takes {seconds:.0f} CPU seconds and {peak / GIB:.1f} GiB", flush=True)
    files = load_artefacts(folder)
    nodes, size = len(files.spec.fixed_architecture.nodes), len(files.architecture) >> 10
    print(f"{folder.name}: {nodes:,} nodes in {size} KiB, and a base of {len(files.base) >> 20} MiB")
    time_generate = prepare_peer(folder, task, model)
    before, (seconds, peak), after = time_generate(), asyncio.run(measure_round(files)), time_generate()
    peer = (before + after) / 2
    ratio = f"{seconds / peer:.2f} times generate's {peer:.2f}"
    print(f"{folder.name}: a round takes {seconds:.2f} CPU seconds, {ratio}, and {peak / GIB:.1f} GiB", flush=True)


def measure_creation(folder: Path, task: Path, model: Model) -> tuple[float, int]:
    """Return the CPU seconds and the peak memory of the owner's script."""
    options = (
        f"--model={model.name}",
        f"--dtype={model.dtype}",
        f"--task={task}",
        f"--max-new-tokens={model.new_tokens}",
    )
    started, peak = os.times(), 0
    script = psutil.Popen([sys.executable, EXAMPLE / "create.py", folder, *options], stdout=subprocess.DEVNULL)
    while script.poll() is None:
        with suppress(psutil.NoSuchProcess):
            peak = max(peak, sum(process.memory_info().rss for process in [script, *script.children(recursive=True)]))
        time.sleep(0.1)
    if script.returncode:
        sys.exit(f"cannot create the project for {model.name}")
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


def prepare_peer(folder: Path, task: Path, model: Model) -> Callable[[], float]:
    """Return a function that generates the same rounds in transformers, and returns the mean CPU seconds of one."""
    import peft
    from transformers import AutoModelForCausalLM, AutoTokenizer

    pretrained = AutoModelForCausalLM.from_pretrained(model.name, dtype="float32")
    lora = peft.get_peft_model(pretrained, peft.PeftConfig.from_pretrained(folder)).eval()
    tokenizer = AutoTokenizer.from_pretrained(model.name, padding_side="left")
    tokenizer.pad_token = tokenizer.eos_token
    names = runpy.run_path(str(task))

    def generate(number: int) -> None:
        rows = names["tasks"](np.random.Generator(build_philox(get_round_key(SEED, number))), names["PROMPTS"])
        inputs = tokenizer([row["prompt"] for row in rows], padding=True, return_tensors="pt")
        lora.generate(**inputs, max_new_tokens=model.new_tokens, do_sample=False, pad_token_id=tokenizer.eos_token_id)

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
