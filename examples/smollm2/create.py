"""Writes a project that pays for LoRA adapters of a frozen language model. Needs transformers and peft.

python examples/smollm2/create.py dates
python examples/smollm2/create.py dates --model distilbert/distilgpt2 --dtype float16
"""

import argparse
from pathlib import Path

import peft
from transformers import AutoModelForCausalLM, AutoTokenizer

import zarathustra


def main() -> None:
    parser = argparse.ArgumentParser(description="Write the project's folder.")
    parser.add_argument("folder")
    parser.add_argument("--model", default="HuggingFaceTB/SmolLM2-135M-Instruct")
    parser.add_argument("--dtype", default="bfloat16", help="of the frozen weights")
    parser.add_argument("--task", default=Path(__file__).with_name("task.py"))
    parser.add_argument("--max-new-tokens", type=int, default=12)
    arguments = parser.parse_args()

    tokenizer = AutoTokenizer.from_pretrained(arguments.model)
    pretrained = AutoModelForCausalLM.from_pretrained(arguments.model, dtype=arguments.dtype)
    lora = peft.get_peft_model(pretrained, peft.LoraConfig(r=8, target_modules="all-linear", task_type="CAUSAL_LM"))
    text = {"tokenizer": tokenizer, "max_new_tokens": arguments.max_new_tokens}
    print(zarathustra.create_continuous(arguments.folder, lora, None, arguments.task, goal=0.99, **text))


if __name__ == "__main__":
    main()
