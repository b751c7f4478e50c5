"""Generates answers with an exported champion, and measures its accuracy on new tasks. Needs no Zarathustra.

python examples/smollm2/answer.py champion
"""

import argparse
import runpy
from pathlib import Path

import numpy as np
import peft
from safetensors.torch import load_file
from transformers import AutoModelForCausalLM, AutoTokenizer

TASKS, SHOWN = 200, 3


def main() -> None:
    parser = argparse.ArgumentParser(description="Generate text with the champion.")
    parser.add_argument("champion", help="the folder of `project export --hugging-face`")
    folder = parser.parse_args().champion

    config = peft.PeftConfig.from_pretrained(folder)
    pretrained = AutoModelForCausalLM.from_pretrained(config.base_model_name_or_path, dtype="float32")
    model = peft.get_peft_model(pretrained, config).eval()
    state = load_file(f"{folder}/frozen.safetensors") | load_file(f"{folder}/trained.safetensors")
    model.load_state_dict(state, strict=False)  # tied weights are stored once

    tokenizer = AutoTokenizer.from_pretrained(folder, padding_side="left")
    rows = runpy.run_path(str(Path(__file__).with_name("task.py")))["tasks"](np.random.default_rng(), TASKS)
    inputs = tokenizer([row["prompt"] for row in rows], padding=True, return_tensors="pt")
    end = tokenizer.eos_token_id
    tokens = model.generate(**inputs, max_new_tokens=12, do_sample=False, eos_token_id=end, pad_token_id=end)
    texts = tokenizer.batch_decode(tokens[:, inputs.input_ids.shape[1] :], skip_special_tokens=True)
    for row, text in zip(rows[:SHOWN], texts, strict=False):
        print(row["prompt"] + text)
    print(f"{sum(text == row['answer'] for row, text in zip(rows, texts, strict=True))} of {TASKS} answers are right")


if __name__ == "__main__":
    main()
