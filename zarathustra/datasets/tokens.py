"""Turns a text file into the token stream of a language project, and checks the tokens by decoding them."""

import json
import os
import re
from bisect import bisect_left
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from importlib import import_module
from pathlib import Path
from typing import Any, Final
from unicodedata import normalize

import numpy as np
from numpy.typing import NDArray

from zarathustra.core.decoding import NotUnicodeError, convert_to_utf8, decode_leniently
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Finding
from zarathustra.core.limits import MAX_DATA_BYTES
from zarathustra.core.reasons import Reason
from zarathustra.datasets.containers import COMPRESSED_ENDINGS, read_unpacked
from zarathustra.datasets.tables.table import explain_encoding_error, import_optional, refuse
from zarathustra.files.reading import describe_content, read_file
from zarathustra.formats.preprocessing.sentences import NOT_A_TOKENIZER, parse_tokenizer
from zarathustra.formats.source_checks import check_for_secret
from zarathustra.starter_kit.install_source import build_install_hint

BYTES: Final = 256  # the vocabulary without a tokenizer
WINDOW: Final = 1 << 16  # characters encoded at a time: the library needs over a hundred bytes for each
CONTEXT: Final = 1 << 10  # characters on each side of a window, so that its edges change no token
MAX_LOSS: Final = 0.05  # the share of letters and digits that a tokenizer may lose
TOKENIZER_FILE: Final = "tokenizer.json"
_HUB_NAME: Final = re.compile(r"(\w[\w.-]*/)?\w[\w.-]*(?<!\.json)(?<!\.txt)(?<!\.model)")


@dataclass(frozen=True)
class Corpus:
    """A tokenized text. `text_bytes` is its length in UTF-8; `tokenizer` is the `tokenizer.json` that was applied."""

    tokens: NDArray[np.integer[Any]]
    vocabulary: int
    text_bytes: int
    tokenizer: bytes
    notes: Mapping[str, str]
    secrets: Sequence[Finding] = ()  # in the text itself, which a tokenizer may blur but not hide


def is_text_file(path: Path) -> bool:
    """Return whether a file is named like a plain text, compressed or not."""
    plain = path.with_suffix("") if path.suffix.lower() in COMPRESSED_ENDINGS else path
    return plain.suffix.lower() == ".txt"


def load_tokens(corpus: Path, tokenizer: Path | None) -> Corpus:
    """Tokenize a text as one document, with a Hugging Face `tokenizer.json` or else as UTF-8 bytes.

    Raises Invalid(BAD_DATA) if a file is not a text or a tokenizer, or the tokens do not preserve the text, and
    Invalid(BAD_SETTING) if the package `tokenizers` is needed but not installed.
    """
    original = read_unpacked(corpus, max_bytes=4 * MAX_DATA_BYTES)
    start = decode_leniently(original[:WINDOW])
    if not start or start.startswith(("%PDF", "version https://git-lfs")) or 100 * start.count("\0") > len(start):
        found = describe_content(original[:WINDOW])
        raise refuse(
            f"expected a text, but found {found.replace('a text, such as a CSV table', 'binary data')}", path=corpus
        )
    content = _convert_file(original, corpus)
    if tokenizer is None:  # `check` searches these bytes
        return Corpus(np.frombuffer(content, np.uint8), BYTES, len(content), b"", {})
    notes: dict[str, str] = {}
    rules = read_tokenizer(tokenizer)
    encoder = load_tokenizer(rules)
    if settings := disable_lossy_settings(encoder):
        notes["tokenizer"] = f"turned off: {', '.join(settings)}"
        rules = encoder.to_str().encode()
    text = content.decode()
    tokens = np.concatenate([np.array(ids, np.int32) for ids in _encode(encoder, text)])
    notes |= check_by_decoding(encoder, tokens, text)
    vocabulary = max(encoder.get_vocab().values()) + 1
    return Corpus(tokens, vocabulary, len(content), rules, notes, check_for_secret(corpus.name, content))


def read_tokenizer(source: Path) -> bytes:
    """Read a `tokenizer.json`, given as a file, a model's folder, or the name of a model on the Hugging Face Hub.

    Raises Invalid(UNREADABLE) if there is no such file, and the hub does not serve one, and Invalid(BAD_DATA) if
    it is not JSON in Unicode.
    """
    if os.path.isdir(source):
        source /= TOKENIZER_FILE
    elif not os.path.exists(source) and _HUB_NAME.fullmatch(source.as_posix()):
        source = _download_tokenizer(source.as_posix())
    content = read_file(source, max_bytes=MAX_DATA_BYTES)
    if not decode_leniently(content[:WINDOW]).lstrip().startswith("{"):  # such as a SentencePiece model
        raise refuse(NOT_A_TOKENIZER, path=source)
    return _convert_file(content, source)


def _convert_file(content: bytes, path: Path) -> bytes:
    try:
        return convert_to_utf8(content)
    except NotUnicodeError as error:
        raise explain_encoding_error(error, path) from error


def load_cached_tokenizer(name: str) -> Any:
    """Return a tokenizer of the Hugging Face Hub without a download. Raises Invalid if this machine lacks it."""
    return load_tokenizer(read_tokenizer(_download_tokenizer(name, is_offline=True)))


def _download_tokenizer(name: str, *, is_offline: bool = False) -> Path:
    hub = import_optional("huggingface_hub", "tokenizers from Hugging Face")  # `tokenizers` depends on it
    try:
        return Path(hub.hf_hub_download(name, TOKENIZER_FILE, local_files_only=is_offline))
    except Exception as error:  # the errors of the hub and of its HTTP client have no common base
        why = f"{name!r} is not a file, and Hugging Face serves no {TOKENIZER_FILE} for a model of that name"
        raise Invalid(Reason.UNREADABLE, why, cause=str(error).strip().partition("\n")[0][:200]) from error


def load_tokenizer(rules: bytes) -> Any:
    """Return the `tokenizers.Tokenizer` of a `tokenizer.json`.

    Raises Invalid: BAD_DATA if the file is something else, BAD_SETTING if the package is not installed.
    """
    try:
        import_module("tokenizers")
    except ImportError as error:
        message = f"tokenizers is not installed: {build_install_hint('data')}"
        raise Invalid(Reason.BAD_SETTING, message) from error
    return parse_tokenizer(rules.decode())


def disable_lossy_settings(encoder: Any) -> list[str]:
    """Turn off a tokenizer's padding, truncation and dropout, and return the names of those that were on."""
    dropout = getattr(encoder.model, "dropout", None)
    settings = {"padding": encoder.padding, "truncation": encoder.truncation, "dropout": dropout}
    encoder.no_padding()
    encoder.no_truncation()
    if dropout:
        encoder.model.dropout = None
    return [name for name, value in settings.items() if value]


def _encode(encoder: Any, text: str) -> Iterator[list[int]]:
    """Yield the tokens of the whole text, window by window.

    Encoding separate pieces would add a prefix space to each, and split tokens at their edges. So the windows overlap,
    and each window starts at a token boundary that was found in the previous window.
    """
    encoder = load_tokenizer(encoder.to_str().encode())
    encoder.post_processor = None  # it moves the offsets of tokens that begin with a space
    start = done = 0
    while done < len(text):
        try:
            encoding = encoder.encode(text[start : done + WINDOW + CONTEXT], add_special_tokens=False)
        except Exception as error:  # such as a word outside a vocabulary that has no unknown token
            raise refuse("the tokenizer cannot encode the text", cause=str(error)[:100]) from error
        starts = [start + offset for offset, _ in encoding.offsets]
        first, last = bisect_left(starts, done), bisect_left(starts, done + WINDOW)
        yield encoding.ids[first:last]
        done = starts[last] if last < len(starts) else done + WINDOW
        before = bisect_left(starts, done - CONTEXT)
        start = starts[before] if before < last else done - CONTEXT


def check_by_decoding(encoder: Any, tokens: NDArray[np.int32], text: str) -> dict[str, str]:
    """Return a note if the tokens do not decode to the text. Raises Invalid(BAD_DATA) if they lose much of it."""
    decoded = encoder.decode(tokens.tolist(), skip_special_tokens=False)
    if decoded.removeprefix(" ") == text.removeprefix(" "):
        return {}
    model = json.loads(encoder.to_str())["model"]
    unknown = model.get("unk_id") if "unk_id" in model else encoder.token_to_id(model.get("unk_token") or "")
    if unknown is not None:
        name = encoder.id_to_token(unknown)
        decoded, text = decoded.replace(name, ""), text.replace(name, "")
    letters = _count_letters(text)
    lost = (letters - _count_letters(decoded)).total() / max(1, letters.total())
    if lost > MAX_LOSS:
        raise refuse(f"the tokenizer loses {lost:.0%} of the text's letters as unknown: use one that fits the text")
    changes = f"lose {lost:.2%} of the letters, and may change" if lost else "keep all letters, but change"
    return {"decoding": f"the tokens {changes} case, accents, spacing or symbols"}


def _count_letters(text: str) -> Counter[str]:
    """Count letters and digits regardless of case and accents."""
    letters = Counter[str]()
    for character, count in Counter(text).items():
        for letter in filter(str.isalnum, normalize("NFKD", character).casefold()):
            letters[letter] += count
    return letters
