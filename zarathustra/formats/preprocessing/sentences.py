"""Turns sentences into padded token ids, with the Hugging Face tokenizer that a preprocessing file holds."""

from importlib import import_module
from typing import Any, Final

import numpy as np

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.preprocessing.schema import Array, SentencePreprocessing

BATCH_ROWS: Final = 1_024  # the library needs over a hundred bytes for each token
NOT_A_TOKENIZER: Final = (
    "the file is not a tokenizer.json: save it with the library `tokenizers`, or with save_pretrained"
)
MAX_TOKEN_CHARACTERS: Final = 32  # on average; the rest of a long document is cut before it is tokenized


def tokenize_sentences(sentences: SentencePreprocessing, texts: Array) -> Array:
    """Return int64 token ids, rows × length. A missing text counts as empty. Raises Invalid(BAD_DATA)."""
    if texts.ndim != 1 or texts.dtype != object:
        raise Invalid(Reason.BAD_DATA, f"{sentences.name!r} must hold one text for each row")
    tokenizer = parse_tokenizer(sentences.tokenizer)
    tokenizer.no_padding()
    tokenizer.enable_truncation(sentences.length)
    tokens = np.full((len(texts), sentences.length), sentences.padding, np.int64)
    for start in range(0, len(texts), BATCH_ROWS):
        batch = encode_batch(tokenizer, texts[start : start + BATCH_ROWS], sentences.length)
        for row, ids in zip(tokens[start:], batch, strict=False):
            row[: len(ids)] = ids[: sentences.length]
    if tokens.size and tokens.max() >= sentences.vocabulary:
        raise Invalid(Reason.BAD_DATA, "a token is outside the model's vocabulary", vocabulary=sentences.vocabulary)
    return tokens


def encode_batch(tokenizer: Any, texts: Array, length: int) -> list[list[int]]:
    """Return each text's token ids, with special tokens. Only about the first `length` of them are complete."""
    try:
        encodings = tokenizer.encode_batch([(text or "")[: MAX_TOKEN_CHARACTERS * length] for text in texts])
    except Exception as error:  # such as a word outside a vocabulary that has no unknown token
        raise Invalid(Reason.BAD_DATA, "the tokenizer cannot encode the text", cause=str(error)[:100]) from error
    return [one.ids for one in encodings]


def parse_tokenizer(rules: str) -> Any:
    """Return the `tokenizers.Tokenizer` of a `tokenizer.json`.

    Raises Invalid: BAD_DATA if the file is something else, BAD_SETTING if the package is not installed.
    """
    try:
        library = import_module("tokenizers")
    except ImportError as error:
        raise Invalid(Reason.BAD_SETTING, "tokenizers is not installed: pip install tokenizers") from error
    try:
        return library.Tokenizer.from_str(rules)
    except Exception as error:  # the library has no exception class of its own
        raise Invalid(Reason.BAD_DATA, NOT_A_TOKENIZER, cause=str(error)[:100]) from error
