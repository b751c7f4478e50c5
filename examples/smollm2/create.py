"""Writes a project that pays for LoRA adapters of a frozen language model. Needs transformers and peft.

python examples/smollm2/create.py questions
python examples/smollm2/create.py questions --model distilbert/distilgpt2 --dtype float16
"""

import argparse
import json
import runpy
from pathlib import Path
from typing import Any

import peft
from torch import Tensor
from transformers import AutoModelForCausalLM, AutoTokenizer

import zarathustra

EVALUATOR = Path(__file__).with_name("evaluator.py")


def answer_loss(model: Any, ids: Tensor, mask: Tensor, is_answer: Tensor) -> Tensor:
    """Return the cross entropy of each text's answer, which is among its last tokens."""
    length, mask = is_answer.shape[1], mask[:, :-1]
    positions = (mask.cumsum(1) - 1).clamp(min=0)
    logits: Tensor = model(ids[:, :-1], attention_mask=mask, position_ids=positions, logits_to_keep=length).logits
    losses = -logits.log_softmax(-1).gather(-1, ids[:, -length:, None])[..., 0]
    return (losses * is_answer).sum(1)


def build_vocabulary(name: str) -> bytes:
    """Return the tokens of each word in the tasks, with and without a full stop. Operators have no tokenizer."""
    tasks, tokenizer = runpy.run_path(str(EVALUATOR)), AutoTokenizer.from_pretrained(name)
    lists = [tasks[key] for key in ("NAMES", "VERBS", "COLORS", "THINGS", "DAYS")]
    words = [word + end for word in " ".join([*lists, *tasks["QUESTIONS"], "on"]).split() for end in ("", ".")]
    return json.dumps({word: tokenizer.encode(f" {word}", add_special_tokens=False) for word in words}).encode()


def main() -> None:
    parser = argparse.ArgumentParser(description="Write the project's folder.")
    parser.add_argument("folder")
    parser.add_argument("--model", default="HuggingFaceTB/SmolLM2-135M-Instruct")
    parser.add_argument("--dtype", default="bfloat16", help="of the frozen weights")
    arguments = parser.parse_args()

    pretrained = AutoModelForCausalLM.from_pretrained(arguments.model, dtype=arguments.dtype)
    config = peft.LoraConfig(r=8, lora_alpha=16, target_modules="all-linear", task_type="CAUSAL_LM")
    model, data = peft.get_peft_model(pretrained, config), {"vocabulary": build_vocabulary(arguments.model)}
    draft = zarathustra.create_continuous(
        arguments.folder, model, None, EVALUATOR, call=answer_loss, data=data, goal=0.05, best=0
    )
    print(draft)


if __name__ == "__main__":
    main()
