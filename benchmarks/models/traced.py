"""Times greedy generation on distilgpt2, which is traced and has a key-value cache, beside transformers' `generate`.

    python -m benchmarks.models.traced

Both have a random LoRA on all linear layers, and compute in float32 on one thread. The times are CPU seconds, and leave
out loading and tokenizing. Transformers gets the prompts in one batch.
"""

import os
import sys
import time
from typing import Any, Final

import numpy as np
import torch

from tools import models
from zarathustra.authoring.continuous.torch_model import apply_call
from zarathustra.authoring.language.base import TransformersDecoder
from zarathustra.authoring.language.traced import select_logits
from zarathustra.converters.modules import convert_module
from zarathustra.formats.architecture import parse_architecture
from zarathustra.formats.cached_graph import derive_cached_graph
from zarathustra.formats.measures import WORK_PER_SECOND
from zarathustra.formats.token_budget import Budget, compute_graph_work
from zarathustra.formats.work import Effort, compute_work
from zarathustra.scoring.language.decoders import open_project_decoder

REPOSITORY: Final = "distilbert/distilgpt2"
PROMPTS: Final = 16
PROMPT_TOKENS: Final = 16
NEW_TOKENS: Final = 48
STOP_TOKEN: Final = 50256


def main() -> None:
    os.environ["HF_HOME"] = str(models.HOME)
    sys.path.insert(0, str(models.install_packages()))
    torch.set_num_threads(1)
    model, length = load_model(), PROMPT_TOKENS + NEW_TOKENS
    example = torch.randint(STOP_TOKEN, (2, length - 1)), torch.randint(length - 1, (2, 1))
    converted = convert_module(apply_call(model, select_logits), example)
    architecture = parse_architecture(converted.architecture)
    decoder = open_project_decoder(architecture, converted.weights, converted.base, max_length=length)
    prompts = np.random.default_rng(0).integers(1000, size=(PROMPTS, PROMPT_TOKENS)).tolist()
    answers = []
    backends: dict[str, Any] = {"cache": decoder, "transformers": TransformersDecoder(model.float())}
    for name, backend in backends.items():
        started = time.process_time()
        answers.append(backend.generate(prompts, [NEW_TOKENS] * PROMPTS, [STOP_TOKEN]))
        print(f"{name}: {time.process_time() - started:.2f} s for {sum(map(len, answers[-1]))} tokens", flush=True)
    print(f"{sum(ours == theirs for ours, theirs in zip(*answers, strict=True))} of {PROMPTS} answers are equal")
    price = compute_graph_work(derive_cached_graph(architecture), Budget(PROMPTS, NEW_TOKENS, PROMPTS * length, length))
    passes = compute_work(architecture, Effort(PROMPTS, rounds=1, times=NEW_TOKENS))
    print(f"priced at {price / 1e12:.2f} TFLOP or {price / WORK_PER_SECOND:.1f} s; whole passes {passes / 1e12:.2f}")


def load_model() -> Any:
    import peft
    from transformers import AutoModelForCausalLM

    torch.manual_seed(0)
    base = AutoModelForCausalLM.from_pretrained(REPOSITORY, revision=models.MODELS[REPOSITORY][0], dtype="float16")
    model = peft.get_peft_model(base, peft.LoraConfig(r=8, target_modules="all-linear", fan_in_fan_out=True))
    for name, weight in model.named_parameters():
        if "lora_B" in name:
            torch.nn.init.normal_(weight, std=0.02)
    return model.eval()


if __name__ == "__main__":
    main()
