"""Previews a data set of sentences with their labels."""

from collections.abc import Mapping

import numpy as np

from zarathustra.drafting.tensors import INPUT, TARGET
from zarathustra.formats.preprocessing import Array, SentencePreprocessing
from zarathustra.kinds.previews.columns import SAMPLE_ROWS, profile_numbers, profile_target, shorten
from zarathustra.kinds.previews.parquet import read_parquet_head
from zarathustra.kinds.previews.schema import Preview
from zarathustra.kinds.previews.tokens import PASSAGE_LENGTH, load_decoder, replace_unprintable


def preview_sentences(setup: SentencePreprocessing, arrays: Mapping[str, Array], table: bytes) -> Preview:
    """Return the first sentences with their labels, and the distributions of labels and lengths.

    `table` is the Parquet file with the raw text. Without it, the sentences are decoded from their tokens.
    """
    tokens = arrays[INPUT].reshape(len(arrays[TARGET]), -1)
    target = profile_target(setup.target, arrays[TARGET], is_approximate=False)
    names, rows = read_parquet_head(table, SAMPLE_ROWS)
    if len(names) == 2:
        pairs = [(str(text), f"{label:.7g}" if isinstance(label, float) else str(label)) for text, label in rows]
    else:
        decode = load_decoder(np.frombuffer(setup.tokenizer.encode(), np.uint8))
        texts = [decode(row[row != setup.padding].astype(int).tolist()) for row in tokens[:SAMPLE_ROWS]]
        pairs = [(text, label or "") for text, label in zip(texts, target.cells, strict=True)]
    figures = {
        "Sentences": f"{len(tokens):,}",
        "Tokens in each": f"up to {setup.length:,}",
        "Vocabulary": f"{setup.vocabulary:,}",
        "Target": target.name,
    }
    lengths = profile_numbers(f"tokens in {setup.name}", (tokens != setup.padding).sum(axis=1))
    sentences = tuple((_cut(text), replace_unprintable(shorten(label))) for text, label in pairs)
    return Preview(figures, (target, lengths), sentences=sentences)


def _cut(text: str) -> str:
    return replace_unprintable(text if len(text) <= PASSAGE_LENGTH else f"{text[:PASSAGE_LENGTH]}…")
