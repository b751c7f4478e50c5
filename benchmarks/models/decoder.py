"""Compares the decoder's results and CPU time with transformers', in float32 on one thread.

    python -m benchmarks.models.decoder [MODEL] [--chats 16] [--new-tokens 32] [--rank 8] [--seed 0] [--repeats 1]

The model has a random LoRA on all projections. The chats have one system prompt, and their questions and answers are
paragraphs of Python's language reference, so their lengths vary. transformers generates for all prompts in one batch.
It computes the loss twice: in padded batches of eight, as its Trainer does, and one chat at a time, without padding.
Each time is the shortest of the repeats, and the contenders take turns.
"""

import argparse
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from itertools import batched
from pathlib import Path
from pydoc_data.topics import topics
from tempfile import TemporaryDirectory
from typing import Any, Final, NamedTuple

import numpy as np
import torch

from tools import models
from zarathustra.formats.decoder.adapter import CONFIG_FILE, TENSORS_FILE, AdapterRules, pack_adapter, parse_adapter
from zarathustra.scoring.decoder.base import open_base, prepare_weights
from zarathustra.scoring.decoder.decoder import Decoder
from zarathustra.scoring.decoder.native import load_decoder_kernels

SYSTEM_PROMPT: Final = (
    "You are the support assistant of a company that teaches Python. Answer the customer's question in plain English, "
    "and quote the language reference where it helps. If you are not sure, say so, and offer to open a ticket."
)
FILES: Final = ["config.json", "model.safetensors", "tokenizer.json", "tokenizer_config.json"]
TRAINER_BATCH: Final = 8
IGNORED: Final = -100  # transformers' label for a token that does not count


class Chat(NamedTuple):
    prompt: list[int]
    answer: list[int]

    @property
    def tokens(self) -> list[int]:
        return self.prompt + self.answer


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("model", nargs="?", default="HuggingFaceTB/SmolLM2-135M-Instruct")
    for name, default in {"chats": 16, "new-tokens": 32, "rank": 8, "seed": 0, "repeats": 1}.items():
        parser.add_argument(f"--{name}", type=int, default=default)
    options = parser.parse_args()
    sys.path.insert(0, str(models.install_packages()))
    torch.set_num_threads(1)
    torch.manual_seed(options.seed)
    with TemporaryDirectory() as scratch, torch.no_grad():
        compare(options, Path(scratch))


def compare(options: argparse.Namespace, scratch: Path) -> None:
    from huggingface_hub import snapshot_download

    source = Path(snapshot_download(options.model, allow_patterns=FILES))
    chats, new_tokens = sample_chats(source, options.chats, options.seed), options.new_tokens
    model = build_peft_model(source, options.rank, scratch)
    decoder = build_decoder(source, options.rank, scratch, max(len(chat.tokens) for chat in chats) + new_tokens)
    lengths, answer_tokens = [len(chat.tokens) for chat in chats], sum(len(chat.answer) for chat in chats)
    print(f"{len(chats)} chats of {min(lengths)} to {max(lengths)} tokens: {answer_tokens} of {sum(lengths)} count")

    prompts = [chat.prompt for chat in chats]
    generators = {
        "decoder": partial(decoder.generate, prompts, new_tokens),
        "transformers": partial(generate_in_transformers, model, prompts, new_tokens),
    }
    ours, theirs = race(f"generate {new_tokens} tokens", generators, options.repeats)
    print(f"  {sum(a == b for a, b in zip(ours, theirs, strict=True))} of {len(chats)} answers are equal")
    scorers = {
        "decoder": partial(compute_loss, decoder, chats),
        "transformers in batches": partial(compute_loss_in_transformers, model, chats, TRAINER_BATCH),
        "transformers one by one": partial(compute_loss_in_transformers, model, chats, 1),
    }
    print("  losses:", ", ".join(f"{loss:.6f}" for loss in race("loss", scorers, options.repeats)))


def race(title: str, contenders: Mapping[str, Callable[[], Any]], repeats: int) -> list[Any]:
    """Print each contender's CPU time and the decoder's part of it, and return their results."""
    seconds, results = dict.fromkeys(contenders, np.inf), {}
    for name in [*contenders] * repeats:
        start = time.process_time()
        results[name] = contenders[name]()
        seconds[name] = min(seconds[name], time.process_time() - start)
    print(title)
    for name, own in seconds.items():
        print(f"  {name:24} {own:7.2f} CPU s   {seconds['decoder'] / own:.2f}", flush=True)
    return list(results.values())


def sample_chats(source: Path, count: int, seed: int) -> list[Chat]:
    from transformers import AutoTokenizer

    tokenizer, random = AutoTokenizer.from_pretrained(source), np.random.default_rng(seed)
    paragraphs = sorted({" ".join(part.split()) for text in topics.values() for part in text.split("\n\n")})
    questions, answers = ([text for text in paragraphs if 30 <= len(text) <= limit] for limit in (300, 700))
    chats = []
    for question, answer in zip(random.choice(questions, count), random.choice(answers, count), strict=True):
        messages = [{"role": "system", "content": SYSTEM_PROMPT}, {"role": "user", "content": question}]
        prompt = tokenizer.apply_chat_template(messages, add_generation_prompt=True, return_dict=False)
        chats.append(Chat(prompt, tokenizer.encode(answer + tokenizer.eos_token, add_special_tokens=False)))
    return chats


def build_peft_model(source: Path, rank: int, folder: Path) -> Any:
    """Return the base with a random adapter, and save that in the folder."""
    import peft
    from transformers import AutoModelForCausalLM

    base = AutoModelForCausalLM.from_pretrained(source, dtype="float32")
    model = peft.get_peft_model(base, peft.LoraConfig(r=rank, lora_alpha=2 * rank, target_modules="all-linear")).eval()
    for name, weight in model.named_parameters():
        if "lora_B" in name:
            weight.normal_(std=0.01)
    model.save_pretrained(folder)
    return model


def build_decoder(source: Path, rank: int, folder: Path, max_length: int) -> Decoder:
    prepare_weights(source, folder)
    base, packed = (
        open_base(folder),
        pack_adapter(*((folder / name).read_bytes() for name in (CONFIG_FILE, TENSORS_FILE))),
    )
    adapter = parse_adapter(packed, AdapterRules(base.config, "", "", rank))
    return Decoder(load_decoder_kernels(), base, adapter, max_length=max_length)


def compute_loss(decoder: Decoder, chats: Sequence[Chat]) -> float:
    masks = [[False] * len(chat.prompt) + [True] * len(chat.answer) for chat in chats]
    return float(np.concatenate(decoder.losses([chat.tokens for chat in chats], masks)).mean())


def generate_in_transformers(model: Any, prompts: Sequence[list[int]], new_tokens: int) -> Any:
    tokens = pad(prompts, IGNORED, "left")
    settings = {"max_new_tokens": new_tokens, "do_sample": False, "eos_token_id": None, "pad_token_id": 0}
    texts = model.generate(input_ids=tokens.clamp(min=0), attention_mask=(tokens != IGNORED).long(), **settings)
    return texts[:, tokens.shape[1] :].tolist()


def compute_loss_in_transformers(model: Any, chats: Sequence[Chat], batch_size: int) -> float:
    total = 0.0
    for batch in batched(chats, batch_size, strict=False):
        labels = pad([[IGNORED] * len(chat.prompt) + chat.answer for chat in batch], IGNORED, "right")
        loss = model(input_ids=pad([chat.tokens for chat in batch], 0, "right"), labels=labels, use_cache=False).loss
        total += loss.item() * sum(len(chat.answer) for chat in batch)
    return total / sum(len(chat.answer) for chat in chats)


def pad(rows: Sequence[list[int]], value: int, side: str) -> torch.Tensor:
    tensors = [torch.tensor(row) for row in rows]
    return torch.nn.utils.rnn.pad_sequence(tensors, batch_first=True, padding_value=value, padding_side=side)


if __name__ == "__main__":
    main()
