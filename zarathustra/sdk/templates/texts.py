"""Builds a language-modelling project from a text: the tokens, a small transformer, and its initial weights.

The tokenizer is stored in the training file. Without a tokenizer, each byte of the text is a token.
"""

from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final

import numpy as np
from safetensors.numpy import load, save

from zarathustra.core.errors import Invalid
from zarathustra.core.limits import MAX_DATA_BYTES
from zarathustra.core.promotion import MIN_ROUNDS
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Micro
from zarathustra.datasets.data_file import DataFile
from zarathustra.datasets.features import HEADER_BYTES
from zarathustra.datasets.tokens import Corpus, load_tokens
from zarathustra.exact.functions import LOG_2_E
from zarathustra.formats.architecture import BATCH_ELEMENTS, FLOAT32, FORMAT
from zarathustra.formats.evaluators.evaluator import FORMAT as EVALUATOR_FORMAT
from zarathustra.formats.evaluators.goals import NEXT_TOKEN
from zarathustra.formats.evaluators.token_stream import NEXT, TOKENIZER
from zarathustra.formats.metadata import FORMAT as METADATA_FORMAT
from zarathustra.formats.metadata import MAX_TITLE, clean_text, link_preprocessing
from zarathustra.formats.preprocessing import TEXT, Array, TextPreprocessing, apply_preprocessing, encode_preprocessing
from zarathustra.sdk.baselines.bigrams import WIDTH, fit_frequencies
from zarathustra.sdk.projects.defaults import build_random_parameters
from zarathustra.sdk.projects.definition import Artefacts
from zarathustra.sdk.projects.documents import encode_document
from zarathustra.sdk.templates.public_rows import Start
from zarathustra.store.unixfs import compute_cid

INPUT, OUTPUT = "text", "logits"
HEADS, BLOCKS, LENGTH = 4, 4, 256
SHORTEST: Final = 16  # tokens in a sequence
SAMPLES: Final = (16, 64)  # minimum and maximum number of sequences per evaluation round
DIFFERENCE: Final = 0.5  # bound on the difference between two models' losses on a sequence, in nats
HEADROOM: Final = Micro(4_000_000)  # letter frequencies give some 5 bits per byte, and the best models about 1


def build_text_start(corpus: Path, tokenizer: Path | None) -> Start:
    """Build a project whose test text is public. `tokenizer` is a Hugging Face `tokenizer.json`.

    Raises Invalid(BAD_DATA) if the text is too short or too long, or cannot be tokenized.
    """
    text = load_tokens(corpus, tokenizer)
    fitted = choose_sequence_length(text, 1, sequences=MIN_ROUNDS * SAMPLES[0])
    data = encode_text(fitted, text.tokens, text.tokenizer)
    if data.rows < (text.tokens.size - 1) // fitted.length:
        raise Invalid(Reason.BAD_DATA, "the text is too long", tokens=text.tokens.size, limit=data.rows * fitted.length)
    architecture = encode_document(describe_model(fitted.vocabulary, fitted.length))
    evaluator = encode_document(_build_evaluator(data, build_metric_fields(text)))
    preprocessing = encode_preprocessing(fitted)
    metadata = link_preprocessing(describe_project(corpus), compute_cid(preprocessing))
    parameters = save(
        load(build_random_parameters(architecture, seed=0)) | fit_frequencies(text.tokens, text.vocabulary)
    )
    notes = {
        **describe_text(text),
        "sequences": f"{data.rows:,} of {fitted.length} tokens, all public",
        "score": "negative bits per byte, which is comparable across tokenizers; 0 is perfect",
        "careful": "the test text is public, so a large model can memorize it",
    }
    artefacts = Artefacts(architecture, parameters, evaluator, metadata, data.content, preprocessing=preprocessing)
    return Start(artefacts, MIN_ROUNDS, notes, HEADROOM)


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


def _build_evaluator(data: DataFile, goal: Mapping[str, Any]) -> Mapping[str, Any]:
    return {
        "format": EVALUATOR_FORMAT,
        "data": {"cid": compute_cid(data.content), "rows": data.rows, "stream": True},
        "inputs": {INPUT: {"generator": "data"}},
        **goal,
        "loss_range": 20,
        "difference_range": round(DIFFERENCE * LOG_2_E / goal["bytes_per_token"], 3),
        "samples": min(SAMPLES[1], data.rows // MIN_ROUNDS),
    }
