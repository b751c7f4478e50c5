"""Previews a text that is stored as a stream of tokens."""

from typing import Final

import numpy as np

from zarathustra.formats.preprocessing import Array
from zarathustra.kinds.previews.columns import profile_categories
from zarathustra.kinds.previews.schema import Preview
from zarathustra.kinds.previews.tokens import (
    BYTES,
    PASSAGE_LENGTH,
    decode_bytes,
    format_token_ids,
    load_decoder,
    replace_unprintable,
)

PASSAGES: Final = 3


def preview_text(stream: Array, tokenizer: Array | None, *, sequences: int) -> Preview:
    """Return passages from the start, the middle and the last part of the text, and its most frequent tokens."""
    tokens = stream.reshape(-1)
    distinct = np.unique(tokens)
    is_bytes = tokenizer is None and distinct[0] >= 0 and distinct[-1] < BYTES
    decode = load_decoder(tokenizer) if tokenizer is not None else decode_bytes if is_bytes else format_token_ids
    starts = range(0, len(tokens), max(PASSAGE_LENGTH, -(-len(tokens) // PASSAGES)))
    passages = [decode(tokens[start : start + PASSAGE_LENGTH].astype(int).tolist()) for start in starts]
    labels = [repr(decode([int(token)])) for token in distinct]
    column = profile_categories("next token", np.searchsorted(distinct, tokens[1:]), labels, is_target=True)
    figures = {"Tokens": f"{len(tokens):,}", "Sequences": f"{sequences:,}"}
    figures["Tokenizer"] = "UTF-8 bytes" if is_bytes else "not included" if tokenizer is None else "included"
    return Preview(figures, (column,), passages=tuple(replace_unprintable(one[:PASSAGE_LENGTH]) for one in passages))
