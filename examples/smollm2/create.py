"""Writes a project that pays for LoRA adapters of a language model. Needs transformers and peft.

python examples/smollm2/create.py dates
python examples/smollm2/create.py dates --model HuggingFaceTB/SmolLM2-360M-Instruct
"""

import argparse
from pathlib import Path

import zarathustra


def main() -> None:
    parser = argparse.ArgumentParser(description="Write the project's folder.")
    parser.add_argument("folder")
    parser.add_argument("--model", default="HuggingFaceTB/SmolLM2-135M-Instruct")
    parser.add_argument("--task", default=Path(__file__).with_name("task.py"))
    given = parser.parse_args()
    print(zarathustra.create_continuous(given.folder, given.model, None, given.task, max_new_tokens=12, goal=0.95))


if __name__ == "__main__":
    main()
