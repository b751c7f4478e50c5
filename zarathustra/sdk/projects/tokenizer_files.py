"""Writes a text project's tokenizer for transformers, from the project's data file.

Contributors thus get the very tokenizer that scores them. That file is untrusted, so it supplies no class name or other
setting by which transformers would run code. Projects from before `evaluator/13` have only tables of tokens and merges.
"""

import json
from collections.abc import Mapping, Sequence
from itertools import pairwise
from typing import Any, Final

import numpy as np

from zarathustra.core.errors import Invalid
from zarathustra.formats.evaluators.data_set import read_arrays
from zarathustra.formats.text_tasks import find_end_token
from zarathustra.formats.tokenizer_settings import TokenizerSettings, read_tokenizer
from zarathustra.formats.versions import has_tokenizer
from zarathustra.scoring.owner_code.arrays import Array
from zarathustra.telemetry.user_warnings import warn_user

TOKENIZER: Final = "tokenizer.json"
TOKENIZER_CONFIG: Final = "tokenizer_config.json"
PLAIN_CONFIG: Final[Mapping[str, object]] = {
    "tokenizer_class": "PreTrainedTokenizerFast",
    "clean_up_tokenization_spaces": False,
    "model_input_names": ["input_ids", "attention_mask"],
}
MAX_TOKENS: Final = 2**18  # and as many merges
MAX_BYTES: Final = 2**22  # of the table, of all tokens together, and of all merges
BYTE_LEVEL: Final = {"type": "ByteLevel", "add_prefix_space": False, "trim_offsets": True, "use_regex": True}
SINGLE_DIGITS: Final = {"type": "Digits", "individual_digits": True}
LAST_SPLIT_IS_DIGITS: Final = "|[0-9"  # an added token's bracket is escaped


def build_tokenizer_files(evaluator: bytes, data: bytes) -> dict[str, bytes]:
    """Return the files that `AutoTokenizer.from_pretrained` reads, or none unless this is a text project."""
    try:
        if has_tokenizer(evaluator):
            return write_tokenizer_files(*read_tokenizer(read_arrays(data)))
        end_token = find_end_token(evaluator)
        return {} if end_token is None else _build_files(read_arrays(data), end_token)
    except (Invalid, ValueError, TypeError, LookupError, AttributeError, RecursionError):
        warn_user(f"The folder gets no {TOKENIZER}, because the project's tokenizer is malformed or too large.")
        return {}


def write_tokenizer_files(vocabulary: bytes, settings: TokenizerSettings) -> dict[str, bytes]:
    """Return the files of an `evaluator/13`'s tokenizer. transformers renders the template in Jinja's sandbox."""
    special_tokens = {"pad_token": settings.special_tokens.get("eos_token"), **settings.special_tokens}
    config = {**PLAIN_CONFIG, **special_tokens, "chat_template": settings.chat_template or None}
    return {TOKENIZER: vocabulary, TOKENIZER_CONFIG: json.dumps(config, indent=1).encode()}


def _list_byte_letters() -> list[str]:
    """Return the letter that stands for each byte in the vocabulary. Invisible bytes get the letters from 256 on."""
    visible = {*range(33, 127), *range(161, 173), *range(174, 256)}
    substitutes = iter(range(256, 512))
    return [chr(byte if byte in visible else next(substitutes)) for byte in range(256)]


def _build_files(arrays: Mapping[str, Array], end_token: int) -> dict[str, bytes]:
    table = json.loads(_read_bytes(arrays["tokenizer.table"]))
    spelled = _spell_tokens(_read_bytes(arrays["tokenizer.spellings"]), arrays["tokenizer.ends"])
    added = {token: text for text, token in table["added"].items()}
    _require(all(type(token) is int and 0 <= token < MAX_TOKENS and text for token, text in added.items()))
    tokens = spelled | added
    vocabulary = {text: token for token, text in sorted(tokens.items())}
    has_single_digits = LAST_SPLIT_IS_DIGITS in table["split"]
    document = {
        "version": "1.0",
        "added_tokens": [_describe_added(token, added[token], token not in spelled) for token in sorted(added)],
        "pre_tokenizer": {"type": "Sequence", "pretokenizers": [SINGLE_DIGITS, BYTE_LEVEL]}
        if has_single_digits
        else BYTE_LEVEL,
        "post_processor": _describe_start(table["start"], tokens),
        "decoder": BYTE_LEVEL,
        "model": {"type": "BPE", "vocab": vocabulary, "merges": _list_merges(arrays["tokenizer.merges"], tokens)},
    }
    config = {**PLAIN_CONFIG, "eos_token": tokens[end_token], "pad_token": tokens[end_token]}
    return {TOKENIZER: json.dumps(document, ensure_ascii=False).encode(), TOKENIZER_CONFIG: json.dumps(config).encode()}


def _require(condition: object) -> None:
    if not condition:
        raise ValueError("malformed tokenizer")


def _read_bytes(array: Array) -> bytes:
    _require(array.nbytes <= MAX_BYTES)
    return array.tobytes()


def _spell_tokens(spellings: bytes, ends: Array) -> dict[int, str]:
    """Return the text of each token in the vocabulary's letters. Special tokens have none."""
    _require(ends.size <= MAX_TOKENS and ends.min() >= 0 and (np.diff(ends) >= 0).all())
    letters = spellings.decode("latin-1").translate(_list_byte_letters())
    texts = (letters[start:end] for start, end in pairwise(ends.tolist()))
    return {token: text for token, text in enumerate(texts) if text}


def _list_merges(merges: Array, tokens: Mapping[int, str]) -> list[tuple[str, str]]:
    _require(merges.size <= 3 * MAX_TOKENS)
    triples = [(tokens[left], tokens[right], tokens[merged]) for left, right, merged in merges.T.tolist() if left >= 0]
    _require(sum(len(left) + len(right) for left, right, _ in triples) <= MAX_BYTES)
    _require(all(left + right == merged for left, right, merged in triples))
    return [(left, right) for left, right, _ in triples]


def _describe_added(token: int, text: str, is_special: bool) -> dict[str, Any]:
    flags = dict.fromkeys(("single_word", "lstrip", "rstrip", "normalized"), False)
    return {"id": token, "content": text, **flags, "special": is_special}


def _describe_start(start: Sequence[int], tokens: Mapping[int, str]) -> dict[str, Any] | None:
    """Return the step that puts these tokens before each text."""
    if not start:
        return None
    _require(all(type(token) is int for token in start) and sum(len(tokens[token]) for token in start) <= MAX_BYTES)
    prefix = {"SpecialToken": {"id": "start", "type_id": 0}}
    first, second = ({"Sequence": {"id": name, "type_id": 0}} for name in "AB")
    return {
        "type": "TemplateProcessing",
        "single": [prefix, first],
        "pair": [prefix, first, second],
        "special_tokens": {"start": {"id": "start", "ids": start, "tokens": [tokens[token] for token in start]}},
    }
