"""Turns the owner's tokenizer into the tables from which operators tokenize, and checks that both agree."""

import json
import re
import sys
import unicodedata
from collections.abc import Mapping, Sequence
from functools import cache
from importlib import import_module
from pathlib import Path
from typing import Any, Final

import numpy as np

from zarathustra.authoring.text.runtime import _Tokenizer
from zarathustra.converters.loading import summarize
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.scoring.owner_code.arrays import Array
from zarathustra.sdk.projects.tokenizer_files import SINGLE_DIGITS, list_byte_letters

SUPPORTED: Final = "Operators can reproduce only a byte-level BPE tokenizer like that of GPT-2 or SmolLM2"
WHITE_SPACE: Final = "\t-\r \x85\xa0\u1680\u2000-\u200a\u2028\u2029\u202f\u205f\u3000"
# How GPT-2 splits a text into words, with the classes of letters, numbers and spaces.
WORDS: Final = "'s|'t|'re|'ve|'m|'ll|'d| ?[{L}]+| ?[{N}]+| ?[^{S}{L}{N}]+|[{S}]+(?![^{S}])|[{S}]+"
NO_MERGE: Final = (-1, -1, -1)  # a data file cannot hold an empty table
SPACED_PUNCTUATION: Final = "Is it ? No , it 's not ."  # some tokenizers remove these spaces when they decode


def load_tokenizer(name: Path) -> Any:
    """Load a tokenizer by its folder or its model's name on Hugging Face. Raises Invalid."""
    try:
        return import_module("transformers").AutoTokenizer.from_pretrained(
            name.parent if name.is_file() else name.as_posix()
        )
    except (ImportError, OSError, ValueError) as error:
        raise Invalid(
            Reason.BAD_ARGUMENT, f"transformers cannot load the tokenizer {name}: {summarize(error)}"
        ) from error


def tabulate(tokenizer: Any) -> dict[str, Array]:
    """Return the arrays for the evaluator's data file. Raises Invalid if the tokenizer is of another kind."""
    if not hasattr(tokenizer, "backend_tokenizer"):
        why = "`tokenizer` must be a fast tokenizer of transformers, as from AutoTokenizer"
        raise Invalid(Reason.BAD_ARGUMENT, f"{why}, not a {type(tokenizer).__name__}")
    file = json.loads(tokenizer.backend_tokenizer.to_str())
    *earlier_steps, last_step = _list_steps(file["pre_tokenizer"], "pretokenizers") or [{}]
    if feature := _find_unsupported_feature(file, earlier_steps, last_step):
        raise Invalid(Reason.BAD_ARGUMENT, f"the tokenizer {feature}. {SUPPORTED}")

    vocabulary, added = file["model"]["vocab"], {token["content"]: token["id"] for token in file["added_tokens"]}
    letters, numbers, byte_letters = _spell_category("L"), _spell_category("N"), list_byte_letters()
    separate = [*map(re.escape, sorted(added, key=len, reverse=True)), *([f"[{numbers}]"] if earlier_steps else [])]
    table = {
        "start": tokenizer("")["input_ids"],
        "added": added,
        "bytes": [vocabulary.get(letter) for letter in byte_letters],
        "split": f"({'|'.join(separate)})",
        "words": WORDS.format(L=letters, N=numbers, S=WHITE_SPACE),
    }
    spellings = _list_spellings(file, byte_letters)
    merges = [
        (vocabulary[left], vocabulary[right], vocabulary[left + right]) for left, right in file["model"]["merges"]
    ]
    return {
        "tokenizer.table": np.frombuffer(json.dumps(table).encode(), np.uint8),
        "tokenizer.spellings": np.frombuffer(b"".join(spellings), np.uint8),
        "tokenizer.ends": np.cumsum([0, *map(len, spellings)]),
        "tokenizer.merges": np.array(merges or [NO_MERGE]).T,
    }


def require_same_tokens(ours: _Tokenizer, tokenizer: Any, prompts: list[str], answers: list[str]) -> None:
    """Raise Invalid unless operators encode and decode these tasks as the owner's tokenizer does."""
    answers = [SPACED_PUNCTUATION, *answers]
    for text, tokens in zip(prompts, tokenizer(prompts)["input_ids"], strict=True):
        if ours.start + ours.encode(text) != tokens:
            raise _refuse_text("encode the prompt", text)
    for text, tokens in zip(answers, tokenizer(answers, add_special_tokens=False)["input_ids"], strict=True):
        if ours.encode(text) != tokens:
            raise _refuse_text("encode the answer", text)
        if ours.decode(tokens) != tokenizer.decode(tokens, skip_special_tokens=True):
            raise _refuse_text("decode the text", text)


def _refuse_text(action: str, text: str) -> Invalid:
    why = f"operators would {action} {text[:80]!r} differently than your tokenizer does"
    return Invalid(Reason.BAD_ARGUMENT, f"{why}. {SUPPORTED}, which appends no token and cleans up no spaces")


def _find_unsupported_feature(file: Mapping[str, Any], earlier_steps: list[Any], last_step: Mapping[str, Any]) -> str:
    model = file["model"]
    if model["type"] != "BPE" or last_step.get("type") != "ByteLevel":
        return f"is a {model['type']} tokenizer that does not work on bytes"
    strips_spaces = any(token["lstrip"] or token["rstrip"] or token["single_word"] for token in file["added_tokens"])
    features = {
        "splits words by its own rules": not last_step["use_regex"] or earlier_steps not in ([], [SINGLE_DIGITS]),
        "normalizes text": bool(_list_steps(file["normalizer"], "normalizers")),
        "adds a space before each text": last_step["add_prefix_space"],
        "skips merges": model["ignore_merges"] or model["dropout"],
        "has added tokens that depend on the spaces around them": strips_spaces,
        "has no added token, such as one that ends a text": not file["added_tokens"],
    }
    return next((feature for feature, is_used in features.items() if is_used), "")


def _list_steps(stage: Any, key: str) -> list[Any]:
    """Return the steps of a tokenizer's stage, which may be missing, one step, or a sequence of them."""
    return list(stage.get(key, [stage])) if stage else []


def _list_spellings(file: Mapping[str, Any], byte_letters: Sequence[str]) -> list[bytes]:
    """Return the bytes of each token. Special tokens have none, as with `skip_special_tokens`."""
    byte_of = {letter: byte for byte, letter in enumerate(byte_letters)}
    spellings = {
        token: bytes(byte_of[letter] for letter in text if letter in byte_of)
        for text, token in file["model"]["vocab"].items()
    }
    spellings |= {token["id"]: b"" if token["special"] else token["content"].encode() for token in file["added_tokens"]}
    return [spellings.get(token, b"") for token in range(max(spellings) + 1)]


def _spell_category(category: str) -> str:
    """Return the inside of a regular expression's character class for a general category of Unicode."""
    runs = re.finditer(f"{category}+", _list_categories())
    return "".join(f"{chr(run.start())}-{chr(run.end() - 1)}" for run in runs)


@cache
def _list_categories() -> str:
    """Return the first letter of each code point's general category."""
    categories = "".join(map(unicodedata.category, map(chr, range(sys.maxunicode + 1))))
    return categories[::2]  # each has two letters
