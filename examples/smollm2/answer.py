"""Generates answers with an exported champion, and measures its reward on new tasks. Needs no Zarathustra.

python examples/smollm2/answer.py champion
"""

import argparse
import json
import runpy
from pathlib import Path

import numpy as np
import peft
from transformers import AutoModelForCausalLM, AutoTokenizer

TASKS, SHOWN = 200, 3


def main() -> None:
    parser = argparse.ArgumentParser(description="Generate text with the champion.")
    parser.add_argument("champion", help="the folder of `project export --hugging-face`")
    parser.add_argument("--rows", type=Path, help="a JSON file with the tasks, instead of new ones")
    given, task = parser.parse_args(), runpy.run_path(str(Path(__file__).with_name("task.py")))
    rows = json.loads(given.rows.read_text()) if given.rows else task["tasks"](np.random.default_rng(), TASKS)

    config = peft.PeftConfig.from_pretrained(given.champion)
    base = AutoModelForCausalLM.from_pretrained(
        config.base_model_name_or_path, revision=config.revision, dtype="float32"
    )
    model = peft.PeftModel.from_pretrained(base, given.champion).eval()
    tokenizer = AutoTokenizer.from_pretrained(given.champion, padding_side="left")

    chats = [row["prompt"] for row in rows]
    inputs = tokenizer.apply_chat_template(chats, add_generation_prompt=True, padding=True, return_tensors="pt")
    tokens = model.generate(**inputs, max_new_tokens=12, do_sample=False)
    texts = tokenizer.batch_decode(tokens[:, inputs.input_ids.shape[1] :], skip_special_tokens=True)
    for chat, text in zip(chats[:SHOWN], texts, strict=False):
        print(f"{chat[-1]['content']} -> {text}")
    rewards = [task["compare"](text, row["answer"]) for text, row in zip(texts, rows, strict=True)]
    print(f"the mean reward of {len(rows)} answers is {np.mean(rewards):.4f}")


if __name__ == "__main__":
    main()
