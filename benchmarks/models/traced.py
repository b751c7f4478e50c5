"""Measures an operator's round on distilgpt2, which is traced and has a key-value cache, beside transformers.

    python -m benchmarks.models.traced [PROMPTS] [NEW_TOKENS]

The task is that of `examples/smollm2`, as plain text. The method is that of `benchmarks.models.pretrained`.
"""

import asyncio
import os
import runpy
import sys
import time
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final

import numpy as np
import torch

import zarathustra
from benchmarks.models.pretrained import EXAMPLE, GIB, SEED, TIMED_ROUNDS, measure_round
from tools import models
from zarathustra.authoring.continuous.trial import get_round_key
from zarathustra.formats.decoder.cached_graph import derive_cached_graph
from zarathustra.formats.measures import WORK_PER_SECOND
from zarathustra.formats.python_evaluator import find_token_budget
from zarathustra.formats.token_budget import compute_graph_work
from zarathustra.scoring.owner_code.randomness import build_philox
from zarathustra.sdk.projects.folder import load_artefacts

REPOSITORY: Final = "distilbert/distilgpt2"
AS_TEXT: Final = """
PROMPTS = {prompts}


def tasks(rng, n, chats=tasks):
    return [{{**row, "prompt": f"The ISO date of {{row['prompt'][-1]['content']}} is\\n"}} for row in chats(rng, n)]


def reward(completions, answer, **_):
    return [compare(text.strip(), date) for text, date in zip(completions, answer)]
"""


def main(root: Path, prompts: int = 16, new_tokens: int = 64) -> None:
    os.environ.update(HF_HOME=str(models.HOME), OMP_NUM_THREADS="1")
    sys.path.insert(0, str(models.install_packages()))
    torch.set_num_threads(1)
    task = root / "task.py"
    task.write_text((EXAMPLE / "task.py").read_text() + AS_TEXT.format(prompts=prompts))
    model, tokenizer = load_model()
    started = time.monotonic()
    zarathustra.create_continuous(
        root / "dates", model, None, task, tokenizer=tokenizer, max_new_tokens=new_tokens, goal=0.95
    )
    print(f"creation takes {time.monotonic() - started:.0f} s", flush=True)
    files, model = load_artefacts(root / "dates"), model.float().eval()
    budget = find_token_budget(files.evaluator, files.spec.python_evaluator)
    if budget is None:
        sys.exit("the project has no cache")
    price = compute_graph_work(derive_cached_graph(files.spec.fixed_architecture), budget) / WORK_PER_SECOND
    before = time_generate(model, tokenizer, task, new_tokens)
    seconds, peak = asyncio.run(measure_round(files))
    peer = (before + time_generate(model, tokenizer, task, new_tokens)) / 2
    print(f"{budget} is priced at {price:.1f} s")
    print(f"a round takes {seconds:.2f} CPU seconds, {seconds / peer:.2f} times {peer:.2f}, and {peak / GIB:.1f} GiB")


def load_model() -> tuple[Any, Any]:
    import peft
    from transformers import AutoModelForCausalLM, AutoTokenizer

    revision = models.MODELS[REPOSITORY][0]
    tokenizer = AutoTokenizer.from_pretrained(REPOSITORY, revision=revision, padding_side="left")
    tokenizer.pad_token = tokenizer.eos_token
    pretrained = AutoModelForCausalLM.from_pretrained(REPOSITORY, revision=revision, dtype="float16")
    config = peft.LoraConfig(r=8, target_modules="all-linear", fan_in_fan_out=True, task_type="CAUSAL_LM")
    return peft.get_peft_model(pretrained, config), tokenizer


def time_generate(model: Any, tokenizer: Any, task: Path, new_tokens: int) -> float:
    """Return the mean CPU seconds in which transformers generates one of the operator's rounds."""
    names, started = runpy.run_path(str(task)), time.process_time()
    for number in TIMED_ROUNDS:
        rows = names["tasks"](np.random.Generator(build_philox(get_round_key(SEED, number))), names["PROMPTS"])
        inputs = tokenizer([row["prompt"] for row in rows], padding=True, return_tensors="pt")
        model.generate(**inputs, max_new_tokens=new_tokens, do_sample=False, pad_token_id=tokenizer.pad_token_id)
    return (time.process_time() - started) / len(TIMED_ROUNDS)


if __name__ == "__main__":
    with TemporaryDirectory() as temporary:
        main(Path(temporary), *map(int, sys.argv[1:]))
