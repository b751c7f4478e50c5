"""Exports a project's tokenizer with the text cleaning built in, so that raw text gets the tokens of `predict`."""

import json
from collections.abc import Iterator
from typing import Any

from zarathustra.core.cell_text import FULL_WIDTH, INVISIBLE, clean_text
from zarathustra.formats.preprocessing import SentencePreprocessing
from zarathustra.formats.preprocessing.sentences import MAX_TOKEN_CHARACTERS, parse_tokenizer


def export_tokenizer(sentences: SentencePreprocessing) -> str:
    """Return a `tokenizer.json` that cleans, cuts and pads raw text. Raises Invalid if the project's is malformed."""
    tokenizer = parse_tokenizer(sentences.tokenizer)
    document = json.loads(tokenizer.to_str())
    steps = [*_list_cleaning_steps(sentences.length), *filter(None, [document["normalizer"]])]
    document["normalizer"] = {"type": "Sequence", "normalizers": steps}
    document["added_tokens"] = list(_adapt_added_tokens(tokenizer, document["added_tokens"]))
    return json.dumps(document, ensure_ascii=False)


def _list_cleaning_steps(length: int) -> list[dict[str, Any]]:
    """Return the normalizers that do what `clean_text` does, and then cut a long text as `encode_batch` does."""
    return [
        _replace(INVISIBLE.pattern, ""),
        *(_replace(chr(wide), chr(narrow)) for wide, narrow in FULL_WIDTH.items()),
        {"type": "NFC"},
        _replace(r"[\s\x1c-\x1f]+", " "),
        {"type": "Strip", "strip_left": True, "strip_right": True},
        _replace(rf"\A(?:.{{{MAX_TOKEN_CHARACTERS}}}){{{length}}}\K.+", ""),
    ]


def _replace(pattern: str, content: str) -> dict[str, Any]:
    return {"type": "Replace", "pattern": {"Regex": pattern}, "content": content}


def _adapt_added_tokens(tokenizer: Any, tokens: list[dict[str, Any]]) -> Iterator[dict[str, Any]]:
    """Make tokens such as </s> match after the cleaning. By default, the library splits the raw text at them."""
    for token in tokens:
        text = token["content"]
        if clean_text(text):
            is_stable = tokenizer.normalizer is None or tokenizer.normalizer.normalize_str(text) == text
            yield token | {"normalized": token["normalized"] or is_stable}
        elif tokenizer.model.token_to_id(text) is None:  # no cleaned text has a run of spaces, but later ids must stay
            yield token | {"content": f"<|unused {token['id']}|>"}
