"""The starter script for sentences, which fine-tunes a pretrained encoder."""

from typing import Final

from zarathustra.formats.metrics import Metric
from zarathustra.formats.preprocessing import SentencePreprocessing
from zarathustra.formats.preprocessing.attachments import SENTENCE_TABLE
from zarathustra.starter_kit.pretrained_training import SETTINGS, Guide, build_training_step
from zarathustra.starter_kit.scripts import Script, Step, build_import_step, write_loss

ENCODER: Final = "sentence-transformers/all-MiniLM-L6-v2"

SENTENCE_IMPORTS: Final = """
import time
from pathlib import Path

import torch
from tokenizers import Tokenizer
from torch.nn import functional
from transformers import AutoModelForSequenceClassification, AutoTokenizer

from zarathustra import OpenFolder
"""

SENTENCE_DATA: Final = """
project = OpenFolder(FOLDER)
tokens, targets = torch.tensor(project.inputs["{input}"]), torch.tensor(project.targets).float()
held_out = min(len(tokens) // 5, 1_000)
cut = len(tokens) - held_out
model = AutoModelForSequenceClassification.from_pretrained(PRETRAINED, num_labels={outputs})
"""

TRANSPLANT: Final = """
tokenizer, own = Tokenizer.from_file(str(FOLDER / "tokenizer.json")), AutoTokenizer.from_pretrained(PRETRAINED)
if tokenizer.get_vocab() != own.get_vocab():
    print(f"The project's tokenizer is not that of {{PRETRAINED}}. If you know a small encoder that has it, set")
    print("PRETRAINED to that. For now, each token starts from the mean embedding of its pieces.")
    words = [tokenizer.decode([token], skip_special_tokens=False).removeprefix("##") for token in range({vocabulary})]
    pieces = own(words, add_special_tokens=False)["input_ids"]
    old = model.get_input_embeddings().weight.detach().clone()
    new = model.resize_token_embeddings({vocabulary}, mean_resizing=False)
    new.weight.data = torch.stack([old[ids or [own.unk_token_id]].mean(0) for ids in pieces])
"""

SENTENCE_FORWARD: Final = """
{scale}def predict(ids):
    mask = ids != {padding}  # the project pads on the right
    width = int(mask.sum(1).max().clamp(1))
    return model(ids[:, :width].to(DEVICE), attention_mask=mask[:, :width].to(DEVICE)).logits.cpu(){unscale}
"""
TARGET_SCALE: Final = "mean, std = targets.mean(), targets.std()  # the model learns the standardized target\n\n\n"
FOLD_SCALE: Final = """
head = [layer for layer in model.modules() if isinstance(layer, torch.nn.Linear)][-1]
head.weight.data, head.bias.data = head.weight.data * std, head.bias.data * std + mean  # back to the target's own unit
"""

SENTENCE_GUIDE: Final = Guide(
    SENTENCE_TABLE,
    """\
You choose the model: `architecture.json` fixes only its inputs, outputs and ceilings. `train.parquet` has the public
texts and their labels. A model gets the token ids that `tokenizer.json` produces, so it must use that tokenizer.
The script fine-tunes a small pretrained encoder, gives it new embeddings if it has another tokenizer, and writes
`{model}` next to itself.

`project.save` takes a Hugging Face model as it is, or any torch module; `dry-run` and `submit` also take ONNX files. A
model with an `attention_mask` gets one. Each conversion is checked against your original model.""",
    "transformers",
)


def build_sentence_script(sentences: SentencePreprocessing, metric: Metric, input_id: str) -> Script:
    """Build a script that fine-tunes a small Hugging Face encoder on the project's tokens."""
    outputs, is_number = len(sentences.target.classes) or 1, metric.is_regression
    scaling = {"scale": TARGET_SCALE, "unscale": " * std + mean"} if is_number else {"scale": "", "unscale": ""}
    loss = write_loss(metric.name, outputs, "predict(tokens[batch])", "targets[batch]")
    steps = (
        build_import_step("torch, onnxscript and transformers", "torch", SENTENCE_IMPORTS, also="transformers"),
        Step(
            "Models get token ids. train.parquet has the raw text.",
            SENTENCE_DATA.format(input=input_id, outputs=outputs),
        ),
        Step(
            "The model must use the project's tokenizer. If it was pretrained with another, it needs new embeddings.",
            TRANSPLANT.format(vocabulary=sentences.vocabulary),
        ),
        Step(
            "When you submit the model, it gets the same attention mask.",
            SENTENCE_FORWARD.format(padding=sentences.padding, **scaling),
        ),
        build_training_step(loss, FOLD_SCALE if is_number else ""),
    )
    return Script(steps, SETTINGS.format(pretrained=ENCODER, epochs=3, rate=1e-4))
