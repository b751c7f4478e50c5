"""Loads a project's champion, and generates its answers to twenty tasks.

python examples/smollm2/answer.py project-2
"""

import argparse
import runpy
from pathlib import Path

import numpy as np
import peft
from transformers import AutoModelForCausalLM, AutoTokenizer

import zarathustra

TASKS, SHOWN = 20, 3


def main() -> None:
    parser = argparse.ArgumentParser(description="Generate text with the champion.")
    parser.add_argument("project", help="a pulled folder, or the owner's own for the baseline")
    folder = parser.parse_args().project

    config = peft.PeftConfig.from_pretrained(folder)
    tokenizer = AutoTokenizer.from_pretrained(config.base_model_name_or_path, padding_side="left")
    tokenizer.pad_token = tokenizer.eos_token
    pretrained = AutoModelForCausalLM.from_pretrained(config.base_model_name_or_path, dtype="float32")
    model = zarathustra.load_champion(peft.get_peft_model(pretrained, config), folder)

    write_task = runpy.run_path(str(Path(__file__).with_name("evaluator.py")))["write_task"]
    prompts, answers = zip(*(write_task(np.random.default_rng(seed)) for seed in range(TASKS)), strict=True)
    inputs = tokenizer(list(prompts), padding=True, return_tensors="pt")
    tokens = model.generate(**inputs, max_new_tokens=2, do_sample=False, pad_token_id=tokenizer.eos_token_id)
    texts = tokenizer.batch_decode(tokens[:, -2:])
    for prompt, text in zip(prompts[:SHOWN], texts, strict=False):
        print(prompt.strip(), repr(text))
    print(f"{sum(text == answer for text, answer in zip(texts, answers, strict=True))} of {TASKS} answers are right")


if __name__ == "__main__":
    main()
