"""A tiny language model with its tokenizer, and what transformers generates with them."""

import asyncio

import tokenizers
import torch
import transformers

from zarathustra.scoring.jobs import ScoringJob
from zarathustra.scoring.scorer import Scorer

END = "<end>"


def build_tokenizer(*, splits_digits=False, normalizer=None, starts_texts=False, has_merges=True):
    steps, backend = tokenizers.pre_tokenizers, tokenizers.Tokenizer(tokenizers.models.BPE())
    digits = [steps.Digits(individual_digits=True)] if splits_digits else []
    backend.pre_tokenizer = steps.Sequence([*digits, steps.ByteLevel(add_prefix_space=False)])
    backend.decoder = tokenizers.decoders.ByteLevel()
    if normalizer:
        backend.normalizer = getattr(tokenizers.normalizers, normalizer)()
    options = {
        "special_tokens": [END, "<user>"],
        "initial_alphabet": steps.ByteLevel.alphabet(),
        "show_progress": False,
        "vocab_size": 1000 if has_merges else 0,
    }
    backend.train_from_iterator(["Say aaa, it's 1212  é猫猫\n\n"] * 3, tokenizers.trainers.BpeTrainer(**options))
    if starts_texts:
        backend.post_processor = tokenizers.processors.TemplateProcessing(f"{END} $A", special_tokens=[(END, 0)])
    return transformers.PreTrainedTokenizerFast(tokenizer_object=backend, eos_token=END, pad_token=END)


def build_model(tokenizer):
    torch.manual_seed(0)
    sizes = {"n_embd": 16, "n_head": 2, "n_layer": 1, "n_positions": 32, "initializer_range": 0.5}
    config = transformers.GPT2Config(vocab_size=len(tokenizer), bos_token_id=0, eos_token_id=0, **sizes)
    return transformers.GPT2LMHeadModel(config).eval()


def build_family(tokenizer, family, attention, **options):
    torch.manual_seed(0)
    sizes = {"hidden_size": 16, "num_attention_heads": 2, "num_hidden_layers": 2, "max_position_embeddings": 32}
    tokens = {"vocab_size": len(tokenizer), "bos_token_id": 0, "eos_token_id": 0, "pad_token_id": None}
    config = transformers.AutoConfig.for_model(family, **sizes, **tokens, **options)
    return transformers.AutoModelForCausalLM.from_config(config, attn_implementation=attention).eval()


def load_tokenizer(folder):
    return transformers.AutoTokenizer.from_pretrained(folder)


def train(model, tokenizer, rows, steps):
    """Teach the answers, each followed by the token that ends a text."""
    batch = tokenizer([row["prompt"] + row["answer"] + END for row in rows], padding=True, return_tensors="pt")
    optimizer = torch.optim.Adam(model.parameters(), 0.02)
    for _ in range(steps):
        optimizer.zero_grad()
        model(**batch, labels=batch["input_ids"].masked_fill(batch["attention_mask"] == 0, -100)).loss.backward()
        optimizer.step()
    return model


def generate(model, tokenizer, prompt, max_new_tokens):
    ids = tokenizer(prompt, return_tensors="pt")["input_ids"]
    tokens = model.generate(ids, max_new_tokens=max_new_tokens, do_sample=False, pad_token_id=0)
    return tokenizer.decode(tokens[0, ids.shape[1] :], skip_special_tokens=True)


def compute_loss(model, tokenizer, prompt, completion):
    """Return transformers' mean loss on a completion and the token that ends it."""
    ids = tokenizer(prompt + completion + tokenizer.eos_token, return_tensors="pt")["input_ids"]
    labels = ids.masked_fill(torch.arange(ids.shape[1]) < len(tokenizer(prompt)["input_ids"]), -100)
    return model(ids, labels=labels).loss.item()


def score_rounds(files, parameters=None):
    """Return the operators' scores of 16 rounds with the seed 0, for the baseline or for other weights."""

    async def score():
        model = parameters or files.parameters
        async with Scorer() as scorer:
            job = ScoringJob(files.architecture, files.evaluator, model, 16, bytes(32), files.data, files.base)
            return (await scorer.score(job)).scores

    return asyncio.run(score())
