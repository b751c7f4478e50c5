"""Decodes token ids for a preview, without the `tokenizers` package."""

import json
from collections.abc import Callable, Sequence
from typing import Final

from zarathustra.formats.preprocessing import Array

PASSAGE_LENGTH: Final = 500  # in tokens, and then again in characters
BYTES: Final = 256
# Byte-level BPE spells each byte as a printable character: these as themselves, the others from U+0100 on.
PRINTABLE: Final = (*range(0x21, 0x7F), *range(0xA1, 0xAD), *range(0xAE, 0x100))
BYTE_OF: Final = dict(enumerate((one for one in range(BYTES) if one not in PRINTABLE), start=BYTES))

Decode = Callable[[Sequence[int]], str]


def load_decoder(tokenizer: Array) -> Decode:
    """Build an approximate token decoder from a `tokenizer.json`. Without a vocabulary, it shows token ids."""
    try:
        document = json.loads(tokenizer.tobytes())
        vocabulary = document["model"]["vocab"]
        pairs = vocabulary.items() if isinstance(vocabulary, dict) else [(x[0], n) for n, x in enumerate(vocabulary)]
        pieces = {number: str(piece) for piece, number in pairs}
    except (ValueError, LookupError, TypeError):
        return format_token_ids
    decoder = json.dumps(document.get("decoder"))

    def decode(tokens: Sequence[int]) -> str:
        found = [pieces.get(token, "") for token in tokens]
        if "ByteLevel" in decoder:
            return decode_bytes("".join(found).translate(BYTE_OF).encode("latin-1", errors="replace"))
        if any("▁" in piece for piece in found):  # SentencePiece marks spaces, WordPiece marks their absence
            return "".join(found).replace("▁", " ").replace("<0x0A>", "\n")
        return " ".join(found).replace(" ##", "")

    return decode


def decode_bytes(tokens: Sequence[int]) -> str:
    return bytes(tokens).decode(errors="backslashreplace")


def format_token_ids(tokens: Sequence[int]) -> str:
    return " ".join(map(str, tokens))


def replace_unprintable(text: str) -> str:
    return "".join(one if one.isprintable() or one in "\n\t" else "�" for one in text.replace("\r\n", "\n"))
