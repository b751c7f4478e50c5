"""Fine-tunes a pulled project's champion with peft, and saves the folder to submit.

python examples/smollm2/train.py project-2 adapter
"""

import argparse

import peft
import torch
from transformers import AutoModelForCausalLM

import zarathustra

BATCH = 8


def main() -> None:
    parser = argparse.ArgumentParser(description="Train an adapter.")
    parser.add_argument("project", help="the pulled folder")
    parser.add_argument("adapter", help="the folder to write")
    parser.add_argument("--steps", type=int, default=60)
    arguments = parser.parse_args()

    config = peft.PeftConfig.from_pretrained(arguments.project)
    pretrained = AutoModelForCausalLM.from_pretrained(config.base_model_name_or_path, dtype="float32")
    model = zarathustra.load_champion(peft.get_peft_model(pretrained, config), arguments.project).train()
    optimizer = torch.optim.Adam([weight for weight in model.parameters() if weight.requires_grad], 1e-3)

    data = zarathustra.generate_data(arguments.project, arguments.steps * BATCH)
    for step in range(arguments.steps):
        ids, mask, is_answer = (torch.from_numpy(array[step * BATCH :][:BATCH]) for array in data)
        length, positions = is_answer.shape[1], (mask.cumsum(1) - 1).clamp(min=0)
        logits = model(ids, attention_mask=mask, position_ids=positions, logits_to_keep=length + 1).logits[:, :-1]
        loss = (
            torch.nn.functional.cross_entropy(logits[is_answer], ids[:, -length:][is_answer], reduction="sum") / BATCH
        )
        optimizer.zero_grad()
        torch.autograd.backward(loss)
        optimizer.step()
        if step % 10 == 0:
            print(f"step {step}: loss {loss.item():.2f}", flush=True)
    model.save_pretrained(arguments.adapter)


if __name__ == "__main__":
    main()
