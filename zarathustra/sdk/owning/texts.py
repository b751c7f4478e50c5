"""The files of a project for a language model, from a text: its tokens, a transformer, and the first champion.

The tokenizer travels with the data set. Without one, each byte of the text is a token.
"""

import json
from collections.abc import Mapping
from importlib import import_module
from pathlib import Path
from typing import Any, Final

import numpy as np
from numpy.typing import NDArray
from safetensors.numpy import load, save

from zarathustra.core.bounds.limits import MAX_DATA_BYTES
from zarathustra.core.errors import Invalid
from zarathustra.core.promotion import MIN_ROUNDS
from zarathustra.core.reasons import Reason
from zarathustra.exact.functions import LOG_2_E
from zarathustra.formats.architecture import BATCH_ELEMENTS, EXACT, FORMAT
from zarathustra.formats.evaluators.evaluator import FORMAT as EVALUATOR_FORMAT
from zarathustra.formats.evaluators.goals import NEXT_TOKEN
from zarathustra.formats.evaluators.token_stream import NEXT, TOKENIZER
from zarathustra.formats.metadata import FORMAT as METADATA_FORMAT
from zarathustra.formats.metadata import MAX_TITLE, link_preprocessing
from zarathustra.formats.preprocessing import TEXT, TextPreprocessing, apply_preprocessing, encode_preprocessing
from zarathustra.sdk.files import read_file
from zarathustra.sdk.owning.initial import build_random_parameters
from zarathustra.sdk.owning.owner import Artefacts
from zarathustra.sdk.tables.start import Start
from zarathustra.store.unixfs import compute_cid

INPUT, OUTPUT = "text", "logits"
WIDTH, HEADS, BLOCKS, LENGTH = 128, 4, 4, 256
SHORTEST: Final = 16  # tokens in a sequence
SAMPLES: Final = (16, 64)  # sequences of a round: at least, and as many as help
DIFFERENCE: Final = 0.5  # nats, by which two models may differ on a sequence
BYTES: Final = 256

Tokens = NDArray[np.integer[Any]]


def build_text_start(corpus: Path, tokenizer: Path | None) -> Start:
    """Build a project from a text in UTF-8 and a `tokenizer.json` of Hugging Face.

    Raises Invalid(BAD_DATA) if the text is too short or too long, or a file is something else; Invalid(BAD_SETTING)
    where the package that reads tokenizers is missing.
    """
    text = read_file(corpus, max_bytes=4 * MAX_DATA_BYTES)
    rules = b"" if tokenizer is None else read_file(tokenizer, max_bytes=MAX_DATA_BYTES)
    tokens, vocabulary = _tokenize(text, rules)
    length = min(LENGTH, BATCH_ELEMENTS // 2 // vocabulary, (tokens.size - 1) // (MIN_ROUNDS * SAMPLES[0]))
    if length < SHORTEST:
        needed = SHORTEST * MIN_ROUNDS * SAMPLES[0] + 1
        message = "the text is too short for a task, or the vocabulary too large"
        raise Invalid(Reason.BAD_DATA, message, tokens=tokens.size, needed=needed, vocabulary=vocabulary)
    rows = (tokens.size - 1) // length
    fitted = TextPreprocessing(length, vocabulary, has_tokenizer=bool(rules))
    stream = apply_preprocessing(fitted, {TEXT: tokens})
    data = save({INPUT: stream, **({TOKENIZER: np.frombuffer(rules, np.uint8)} if rules else {})})
    if len(data) > MAX_DATA_BYTES:
        raise Invalid(Reason.BAD_DATA, "the text is too long", length=len(data), limit=MAX_DATA_BYTES)

    architecture = _encode(_describe_model(vocabulary, length))
    density = len(text) / tokens.size
    evaluator = _encode(_describe_score(compute_cid(data), rows, density))
    metadata = _encode({"format": METADATA_FORMAT, "title": f"The next token of {corpus.stem}"[:MAX_TITLE]})
    preprocessing = encode_preprocessing(fitted)
    metadata = link_preprocessing(metadata, compute_cid(preprocessing))
    parameters = _predict_frequencies(build_random_parameters(architecture, seed=0), stream, vocabulary)
    notes = {
        "text": f"{len(text)} bytes, {tokens.size} tokens of {vocabulary}",
        "sequences": f"{rows} of {length} tokens",
        "score": "bits a byte, with a minus before it: 0 is perfect, and tokenizers can be compared",
        "careful": "the text is public, and large models can learn it by heart",
    }
    artefacts = Artefacts(architecture, parameters, evaluator, metadata, data, preprocessing=preprocessing)
    return Start(artefacts, MIN_ROUNDS, notes)


def load_tokenizer(rules: bytes) -> Any:
    """Return the `tokenizers.Tokenizer` that a `tokenizer.json` describes. Raises as `build_text_start`."""
    try:
        library = import_module("tokenizers")
    except ImportError as error:
        raise Invalid(Reason.BAD_SETTING, "a tokenizer needs one more package: pip install tokenizers") from error
    try:
        return library.Tokenizer.from_str(rules.decode())
    except Exception as error:  # the library has no class of its own for what it cannot read
        message = "the tokenizer is no tokenizer.json: save it with the library `tokenizers`, or with save_pretrained"
        raise Invalid(Reason.BAD_DATA, message, cause=str(error)[:100]) from error


def _tokenize(text: bytes, rules: bytes) -> tuple[Tokens, int]:
    """Return the text's tokens, and how many there are to choose from."""
    if not rules:
        return np.frombuffer(text, np.uint8), BYTES
    tokenizer = load_tokenizer(rules)
    try:
        decoded = text.decode()
    except UnicodeDecodeError as error:
        raise Invalid(Reason.BAD_DATA, "the text is not UTF-8", byte=error.start) from error
    lines = decoded.splitlines(keepends=True)
    encoded = tokenizer.encode_batch(lines, add_special_tokens=False)
    return np.array([token for line in encoded for token in line.ids], np.int64), tokenizer.get_vocab_size()


def _describe_model(vocabulary: int, length: int) -> Mapping[str, Any]:
    """Describe a transformer with rotary positions."""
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
    return {"format": FORMAT, "engine": EXACT, "inputs": inputs, "nodes": nodes, "outputs": [OUTPUT]}


def _describe_score(data: str, rows: int, density: float) -> Mapping[str, Any]:
    """Describe the score in bits a byte. `density`: the bytes that a token stands for."""
    density = round(density, 4)
    return {
        "format": EVALUATOR_FORMAT,
        "data": {"cid": data, "rows": rows, "stream": True},
        "inputs": {INPUT: {"generator": "data"}},
        "target": NEXT,
        "metric": NEXT_TOKEN,
        "bytes_per_token": density,
        "loss_range": 20,
        "difference_range": round(DIFFERENCE * LOG_2_E / density, 3),
        "samples": min(SAMPLES[1], rows // MIN_ROUNDS),
    }


def _predict_frequencies(parameters: bytes, stream: Tokens, vocabulary: int) -> bytes:
    """Let the last layer answer how frequent each token is: no untrained model is better, or is paid."""
    tensors = load(parameters)
    tensors[f"{OUTPUT}.weight"][:] = 0
    counts = np.bincount(stream, minlength=vocabulary) + 1
    tensors[f"{OUTPUT}.bias"][:] = np.log(counts / counts.sum())
    return bytes(save(tensors))


def _encode(document: Mapping[str, Any]) -> bytes:
    return (json.dumps(document, ensure_ascii=False, indent=1) + "\n").encode()
