"""Fine-tunes a pulled project's champion with TRL, and saves the folder to submit. Needs trl and peft.

python examples/smollm2/train.py entry adapter
"""

import argparse

import datasets
import peft
import torch
import trl
from transformers import AutoModelForCausalLM, AutoTokenizer

import zarathustra


def main() -> None:
    parser = argparse.ArgumentParser(description="Train an adapter.")
    parser.add_argument("project", help="the pulled folder")
    parser.add_argument("adapter", help="the folder to write")
    parser.add_argument("--rows", type=int, default=800, help="to train on")
    arguments = parser.parse_args()

    config = peft.PeftConfig.from_pretrained(arguments.project)
    pretrained = AutoModelForCausalLM.from_pretrained(config.base_model_name_or_path, dtype="float32")
    lora = zarathustra.load_champion(peft.get_peft_model(pretrained, config), arguments.project)
    tokenizer = AutoTokenizer.from_pretrained(arguments.project)
    rows = datasets.Dataset.from_list(zarathustra.generate_tasks(arguments.project, arguments.rows))

    settings = trl.SFTConfig(
        arguments.adapter,
        learning_rate=3e-3,
        num_train_epochs=1,
        bf16=torch.cuda.is_available(),
        gradient_checkpointing=False,
        save_strategy="no",
    )
    trl.SFTTrainer(lora, settings, train_dataset=rows, processing_class=tokenizer).train()
    lora.save_pretrained(arguments.adapter)


if __name__ == "__main__":
    main()
