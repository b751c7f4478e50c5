"""The files of a language-modelling project: its tokens, a small transformer, its metric and its metadata.

The tokenizer is stored in the training file. Without a tokenizer, each byte of the text is a token.
"""

from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final

import numpy as np
from safetensors.numpy import save

from zarathustra.core.errors import Invalid
from zarathustra.core.limits import MAX_DATA_BYTES
from zarathustra.core.reasons import Reason
from zarathustra.datasets.data_file import DataFile
from zarathustra.datasets.features import HEADER_BYTES
from zarathustra.datasets.tokens import Corpus
from zarathustra.formats.architecture import BATCH_ELEMENTS, FLOAT32, FORMAT
from zarathustra.formats.evaluators.goals import NEXT_TOKEN
from zarathustra.formats.evaluators.token_stream import NEXT, TOKENIZER
from zarathustra.formats.metadata import FORMAT as METADATA_FORMAT
from zarathustra.formats.metadata import MAX_TITLE, clean_text
from zarathustra.formats.preprocessing import TEXT, Array, TextPreprocessing, apply_preprocessing
from zarathustra.formats.strict_json import encode_document
from zarathustra.kinds.text.baseline import WIDTH

INPUT, OUTPUT = "text", "logits"
HEADS, BLOCKS, LENGTH = 4, 4, 256
SHORTEST: Final = 16  # tokens in a sequence


def encode_text(fitted: TextPreprocessing, tokens: Array, tokenizer: bytes = b"") -> DataFile:
    """Encode tokens as a data set of whole sequences. If they exceed the size limit, the last ones are kept."""
    token_bytes = apply_preprocessing(fitted, {TEXT: tokens[:1]}).itemsize
    most = (MAX_DATA_BYTES - HEADER_BYTES - len(tokenizer)) // token_bytes
    stream = apply_preprocessing(fitted, {TEXT: tokens[-most:]})
    beside = {TOKENIZER: np.frombuffer(tokenizer, np.uint8)} if tokenizer else {}
    return DataFile(save({INPUT: stream, **beside}), (stream.size - 1) // fitted.length)


def choose_sequence_length(text: Corpus, share: float, *, sequences: int) -> TextPreprocessing:
    """Choose the longest sequence length that cuts the fraction `share` of a text into at least `sequences` pieces."""
    longest = min(LENGTH, BATCH_ELEMENTS // 2 // text.vocabulary)
    if longest < SHORTEST:
        limit = BATCH_ELEMENTS // 2 // SHORTEST
        raise Invalid(Reason.BAD_DATA, "the vocabulary is too large", vocabulary=text.vocabulary, limit=limit)
    length = min(longest, int(share * (text.tokens.size - 1)) // sequences)
    if length < SHORTEST:
        needed = int(SHORTEST * sequences / share) + 2
        raise Invalid(
            Reason.BAD_DATA, f"the text is too short: it has {text.tokens.size:,} tokens and needs {needed:,}"
        )
    return TextPreprocessing(length, text.vocabulary, has_tokenizer=bool(text.tokenizer))


def describe_text(text: Corpus) -> Mapping[str, str]:
    size = f"{text.text_bytes:,} bytes, {text.tokens.size:,} tokens, vocabulary of {text.vocabulary:,}"
    return {"text": size, **text.notes}


def describe_project(corpus: Path) -> bytes:
    title = clean_text(f"The next token of {corpus.stem}")[:MAX_TITLE]
    description = "Train a language model that predicts each token of a text from the tokens before it."
    return encode_document({"format": METADATA_FORMAT, "title": title, "description": description})


def describe_model(vocabulary: int, length: int) -> Mapping[str, Any]:
    """Return the architecture of a causal transformer with rotary embeddings, which needs the `float32` engine."""
    nodes: list[Mapping[str, Any]] = []

    def add(name: str, op: str, *sources: str, **arguments: object) -> str:
        nodes.append({"id": name, "op": op, "in": list(sources), "args": arguments})
        return name

    def connect(name: str, source: str, before: int, after: int) -> str:
        return add(name, "Linear", source, in_features=before, out_features=after, bias=False)

    x = add("tokens", "Embedding", INPUT, num_embeddings=vocabulary, embedding_dim=WIDTH)
    for block in (f"block{number}" for number in range(1, BLOCKS + 1)):
        normed = add(f"{block}_norm", "RMSNorm", x, normalized_shape=WIDTH)
        query, key, value = (connect(f"{block}_{name}", normed, WIDTH, WIDTH) for name in ("query", "key", "value"))
        turned = (add(f"{one}_turned", "Rotary", one, size=WIDTH // HEADS) for one in (query, key))
        mixed = add(f"{block}_mixed", "Attention", *turned, value, size=WIDTH // HEADS, causal=True)
        x = add(f"{block}_seen", "Add", x, connect(f"{block}_leave", mixed, WIDTH, WIDTH))
        wide = connect(f"{block}_up", add(f"{block}_norm2", "RMSNorm", x, normalized_shape=WIDTH), WIDTH, 4 * WIDTH)
        x = add(block, "Add", x, connect(f"{block}_down", add(f"{block}_active", "GELU", wide), 4 * WIDTH, WIDTH))
    last = add("norm", "RMSNorm", x, normalized_shape=WIDTH)
    add(OUTPUT, "Linear", last, in_features=WIDTH, out_features=vocabulary)
    inputs = [{"id": INPUT, "shape": [length], "dtype": "int64"}]
    return {"format": FORMAT, "engine": FLOAT32, "inputs": inputs, "nodes": nodes, "outputs": [OUTPUT]}


def build_metric_fields(text: Corpus) -> Mapping[str, Any]:
    """Return the evaluator's fields for next-token prediction, scored in bits per byte."""
    return {"target": NEXT, "metric": NEXT_TOKEN, "bytes_per_token": round(text.text_bytes / text.tokens.size, 4)}
