"""Previews a text that is stored as a stream of tokens."""

import json
from collections.abc import Callable, Sequence
from typing import Final

import numpy as np

from services.portal.derived.columns import profile_categories
from services.portal.derived.schema import Preview
from zarathustra.formats.preprocessing import Array

PASSAGES: Final = 3
PASSAGE_LENGTH: Final = 500  # in tokens, and then again in characters
BYTES: Final = 256
# Byte-level BPE spells each byte as a printable character: these as themselves, the others from U+0100 on.
PRINTABLE: Final = (*range(0x21, 0x7F), *range(0xA1, 0xAD), *range(0xAE, 0x100))
BYTE_OF: Final = dict(enumerate((one for one in range(BYTES) if one not in PRINTABLE), start=BYTES))

Decode = Callable[[Sequence[int]], str]


def preview_text(stream: Array, tokenizer: Array | None, *, sequences: int) -> Preview:
    """Return passages from the start, the middle and the last part of the text, and its most frequent tokens."""
    tokens = stream.reshape(-1)
    distinct = np.unique(tokens)
    is_bytes = tokenizer is None and distinct[0] >= 0 and distinct[-1] < BYTES
    decode = load_decoder(tokenizer) if tokenizer is not None else _decode_bytes if is_bytes else _format_token_ids
    starts = range(0, len(tokens), max(PASSAGE_LENGTH, -(-len(tokens) // PASSAGES)))
    passages = [decode(tokens[start : start + PASSAGE_LENGTH].astype(int).tolist()) for start in starts]
    labels = [repr(decode([int(token)])) for token in distinct]
    column = profile_categories("next token", np.searchsorted(distinct, tokens[1:]), labels, is_target=True)
    figures = {"Tokens": f"{len(tokens):,}", "Sequences": f"{sequences:,}"}
    figures["Tokenizer"] = "UTF-8 bytes" if is_bytes else "not included" if tokenizer is None else "included"
    return Preview(figures, (column,), passages=tuple(replace_unprintable(one[:PASSAGE_LENGTH]) for one in passages))


def load_decoder(tokenizer: Array) -> Decode:
    """Build an approximate token decoder from a `tokenizer.json`. Without a vocabulary, it shows token ids."""
    try:
        document = json.loads(tokenizer.tobytes())
        vocabulary = document["model"]["vocab"]
        pairs = vocabulary.items() if isinstance(vocabulary, dict) else [(x[0], n) for n, x in enumerate(vocabulary)]
        pieces = {number: str(piece) for piece, number in pairs}
    except (ValueError, LookupError, TypeError):
        return _format_token_ids
    decoder = json.dumps(document.get("decoder"))

    def decode(tokens: Sequence[int]) -> str:
        found = [pieces.get(token, "") for token in tokens]
        if "ByteLevel" in decoder:
            return _decode_bytes("".join(found).translate(BYTE_OF).encode("latin-1", errors="replace"))
        if any("▁" in piece for piece in found):  # SentencePiece marks spaces, WordPiece marks their absence
            return "".join(found).replace("▁", " ").replace("<0x0A>", "\n")
        return " ".join(found).replace(" ##", "")

    return decode


def _decode_bytes(tokens: Sequence[int]) -> str:
    return bytes(tokens).decode(errors="backslashreplace")


def _format_token_ids(tokens: Sequence[int]) -> str:
    return " ".join(map(str, tokens))


def replace_unprintable(text: str) -> str:
    return "".join(one if one.isprintable() or one in "\n\t" else "�" for one in text.replace("\r\n", "\n"))
