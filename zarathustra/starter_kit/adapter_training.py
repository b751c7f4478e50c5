"""The training script of a project on a pinned base, which fine-tunes a LoRA adapter with TRL and peft."""

from typing import Final

from zarathustra.formats import entry_traits
from zarathustra.starter_kit.scripts import Script, Step, build_import_step

ADAPTER: Final = entry_traits.ADAPTER.file  # the folder that the script writes
PACKAGES: Final = entry_traits.ADAPTER.packages
IMPORTS: Final = """
from pathlib import Path

import datasets
import torch
import transformers
import trl

import zarathustra
"""
SETTINGS: Final = """\
FOLDER = {folder}
BASE = None  # a folder with the base model's files, instead of the download from Hugging Face
HAS_GPU = torch.cuda.is_available()
ROWS = 4000 if HAS_GPU else 400
LEARNING_RATE = 1e-3
TRUST_OWNER = False  # run the owner's code without a sandbox, which only Linux has; read evaluator.py first"""
LOAD: Final = Step(
    "Load the pinned base with the champion's adapter, and the project's tokenizer.",
    """
model = zarathustra.load_module(FOLDER, base=BASE)
tokenizer = transformers.AutoTokenizer.from_pretrained(FOLDER)
""",
)
GENERATED_ROWS: Final = Step(
    "Get fresh rows from the owner's `tasks(rng, n)`, which runs in the sandbox.",
    """
tasks = zarathustra.generate_tasks(FOLDER, ROWS, trust_owner=TRUST_OWNER)
if "prompt" in tasks[0] and "completion" not in tasks[0]:
    raise SystemExit("These tasks have no right answers: train on the reward in evaluator.py, with trl.GRPOTrainer.")
columns = {"prompt", "completion", "messages", "text", "tools", "chat_template_kwargs"}
rows = datasets.Dataset.from_list([{name: task[name] for name in task if name in columns} for task in tasks])
""",
)
TRAIN: Final = Step(
    "Fine-tune the adapter, and save the folder to submit.",
    f"""
settings = trl.SFTConfig(
    str(FOLDER / "{ADAPTER}"),
    learning_rate=LEARNING_RATE,
    num_train_epochs=1,
    bf16=HAS_GPU and torch.cuda.is_bf16_supported(),
    gradient_checkpointing=HAS_GPU,  # it saves memory, and costs a third more time
    save_strategy="no",
    report_to="none",
)
trl.SFTTrainer(model, settings, train_dataset=rows, processing_class=tokenizer).train()
model.save_pretrained(settings.output_dir, save_embedding_layers=False)
""",
)


def build_adapter_script(load: Step = LOAD, rows: Step = GENERATED_ROWS) -> Script:
    """Return the script. `load` defines `model` and `tokenizer`, and `rows` a `datasets.Dataset` of that name."""
    imports = build_import_step("torch, transformers, peft and TRL", "evaluation", IMPORTS, also=PACKAGES)
    return Script([imports, load, rows, TRAIN], SETTINGS)
