"""Tests for creating a language-modelling competition from a text file, and for the errors on unusable text."""

import json
from pathlib import Path

import pytest
from safetensors.numpy import load

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.drafting.options import Options
from zarathustra.drafting.parts import Parts
from zarathustra.formats.evaluators.token_stream import TOKENIZER
from zarathustra.kinds.text.competition import build_text_parts

TEXT = "".join(f"{number} is followed by {number + 1}.\n" for number in range(2_000))
PLACES = ["[UNK]", "is", "followed", "by", ".", "1", "2", "3", "4", "5", "6", "7", "8", "9", "0"]
WORDS = {word: place for place, word in enumerate(PLACES)}
RULES = {
    "version": "1.0", "truncation": None, "padding": None, "added_tokens": [], "normalizer": None,
    "pre_tokenizer": {"type": "Split", "pattern": {"Regex": "[a-z]+|[0-9.]"}, "behavior": "Removed", "invert": True},
    "post_processor": None, "decoder": None, "model": {"type": "WordLevel", "vocab": WORDS, "unk_token": "[UNK]"},
}  # fmt: skip


def write(folder: Path, name: str, content: str | bytes) -> Path:
    (folder / name).write_bytes(content.encode() if isinstance(content, str) else content)
    return folder / name


def build(folder: Path, text: str | bytes, rules: str | bytes | None) -> Parts:
    tokenizer = None if rules is None else write(folder, "tokenizer.json", rules)
    return build_text_parts(write(folder, "a.txt", text), Options(deadline=1, holdout=0.5, tokenizer=tokenizer))


def test_tokenizer_is_bundled_with_the_data(tmp_path: Path) -> None:
    rules = json.dumps(RULES)
    parts = build(tmp_path, TEXT, rules)

    stored = load(parts.training.content)
    assert stored[TOKENIZER].tobytes() == rules.encode()
    assert stored["text"][:7].tolist() == [WORDS[one] for one in ("0", "is", "followed", "by", "1", ".", "1")]
    assert parts.evaluator["bytes_per_token"] > 2


@pytest.mark.parametrize(
    ("text", "rules", "reason", "message"),
    [
        (TEXT[:4000], None, Reason.BAD_DATA, "too short"),
        (TEXT, '{"model_max_length": 512}', Reason.BAD_DATA, "not a tokenizer.json"),
        (TEXT, b"\x0a\x0esentencepiece\xff", Reason.BAD_DATA, "not a tokenizer.json"),
    ],
    ids=["short", "settings", "sentencepiece"],
)
def test_unsuitable_text_project_input_is_rejected_with_a_reason(
    text: str | bytes, rules: str | bytes | None, reason: Reason, message: str, tmp_path: Path
) -> None:
    with pytest.raises(Invalid, match=message) as caught:
        build(tmp_path, text, rules)
    assert caught.value.reason is reason
