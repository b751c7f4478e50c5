"""Three owners with real models and data, for tests and benchmarks of competitions on an owner's module.

People rated the tweets for Hutto and Gilbert (2014), "VADER: A Parsimonious Rule-based Model for Sentiment Analysis of
Social Media Text". The reviews are from Pang and Lee (2004). The rows are short, to keep the runs cheap.
"""

import csv
import runpy
import tarfile
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pandas as pd
import torch
from torch import Tensor, nn
from torch.nn import functional

import zarathustra
from tests.kit.paths import ROOT
from tools.models import fetch_sentences

MINILM, GPT = "sentence-transformers/all-MiniLM-L6-v2", "distilbert/distilgpt2"
PAPER = "vaderSentiment-3.3.2/additional_resources/hutto_ICWSM_2014.tar.gz"

Rows = dict[str, Tensor]


@dataclass(frozen=True)
class Job:
    """An owner's baseline, its rows, and the further arguments of `create_module_competition`."""

    module: nn.Module
    train: Rows
    validation: Rows
    test: Rows
    options: dict[str, Any]

    def create(self, folder: Path) -> zarathustra.Draft:
        splits = {"validation": self.validation, "test": self.test}
        return zarathustra.create_module_competition(
            folder, self.train, module=self.module, prize="1 ETH", deadline="30d", **splits, **self.options
        )

    def compute_losses(self, rows: Rows, dtype: torch.dtype = torch.float32) -> Tensor:
        outputs = self.module(**{name: values.long() for name, values in rows.items() if name != "label"})
        return self.options.get("loss", classify)(getattr(outputs, "logits", outputs).to(dtype), rows["label"].long())

    @torch.inference_mode()
    def measure(self, rows: Rows, dtype: torch.dtype = torch.float32) -> float:
        """Return the module's mean loss in plain torch. The loss is computed in `dtype`."""
        batches = torch.arange(len(rows["label"])).split(32)
        return torch.cat([self.compute_losses(take(rows, batch), dtype) for batch in batches]).double().mean().item()

    def fit(self, batches: list[slice], rate: float) -> None:
        optimizer = torch.optim.Adam([weight for weight in self.module.parameters() if weight.requires_grad], rate)
        for batch in batches:
            optimizer.zero_grad()
            self.compute_losses(take(self.train, batch)).mean().backward()
            optimizer.step()


def classify(logits: Tensor, label: Tensor) -> Tensor:
    return functional.cross_entropy(logits, label, reduction="none")


def next_token(logits: Tensor, label: Tensor) -> Tensor:
    return functional.cross_entropy(logits.transpose(1, 2), label, reduction="none").mean(1)


def take(rows: Rows, which: Any) -> Rows:
    return {name: values[which] for name, values in rows.items()}


def build_cnn() -> Job:
    example = runpy.run_path(str(ROOT / "examples" / "handwriting" / "create.py"))
    splits = example["load_splits"]()
    return Job(example["train_baseline"](splits[0]), *splits, {"metric": "log-loss", "classes": example["CLASSES"]})


def build_minilm() -> Job:
    from transformers import AutoModelForSequenceClassification, AutoTokenizer

    torch.manual_seed(0)
    tweets = load_rated("tweets").query("abs(rating) > 0.5")
    padding = {"padding": "max_length", "truncation": True, "max_length": 16, "return_token_type_ids": False}
    tokens = AutoTokenizer.from_pretrained(MINILM)(list(tweets.text), return_tensors="pt", **padding)
    rows = {**tokens, "label": torch.tensor(tweets.rating.to_numpy() > 0).long()}
    pretrained = AutoModelForSequenceClassification.from_pretrained(MINILM)
    options = {"metric": "log-loss", "tokenizer": MINILM, "classes": ["negative", "positive"]}
    job = Job(_add_lora(pretrained, "SEQ_CLS", ["query", "value"]), *_split(rows, [1_600, 128, 820]), options)
    job.fit([slice(start, start + 16) for start in range(0, 160, 16)], 2e-3)
    return job


def build_gpt() -> Job:
    from transformers import AutoModelForCausalLM, AutoTokenizer

    torch.manual_seed(0)
    reviews = AutoTokenizer.from_pretrained(GPT)(list(load_rated("movieReviewSnippets").text)).input_ids
    tokens = torch.tensor([review[:9] for review in reviews if len(review) >= 9])
    rows = {"input_ids": tokens[:, :-1], "label": tokens[:, 1:]}
    pretrained = AutoModelForCausalLM.from_pretrained(GPT, dtype="float16").float()  # its base then fits in 16 bits
    options = {"loss": next_token, "best": 0, "metric": "cross-entropy", "tokenizer": GPT}
    return Job(_add_lora(pretrained, "CAUSAL_LM", ["c_attn", "c_proj"]), *_split(rows, [256, 32, 512]), options)


def load_rated(name: str) -> pd.DataFrame:
    with tarfile.open(fetch_sentences()) as outer, tarfile.open(fileobj=outer.extractfile(PAPER)) as inner:
        file = inner.extractfile(f"hutto_ICWSM_2014/{name}_GroundTruth.txt")
        return pd.read_csv(file, sep="\t", names=["rating", "text"], quoting=csv.QUOTE_NONE)


def _add_lora(pretrained: nn.Module, task: str, layers: list[str]) -> nn.Module:
    import peft

    where = {"target_modules": layers, "layers_to_transform": [3, 4, 5], "fan_in_fan_out": task == "CAUSAL_LM"}
    return peft.get_peft_model(pretrained, peft.LoraConfig(r=8, lora_alpha=32, task_type=task, **where)).eval()


def _split(rows: Rows, sizes: list[int]) -> list[Rows]:
    return [take(rows, part) for part in torch.randperm(len(rows["label"]))[: sum(sizes)].split(sizes)]


JOBS: dict[str, Callable[[], Job]] = {"cnn": build_cnn, "minilm": build_minilm, "distilgpt2": build_gpt}
