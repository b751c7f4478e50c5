"""The tokenizer in the data file of an `evaluator/13`: two tensors of bytes.

    tokenizer.json        the file of the `tokenizers` library
    tokenizer.settings    {"start_tokens": [], "stop_tokens": [2], "special_tokens": {"eos_token": "<|im_end|>"},
                           "chat_template": "{% for message in messages %}…", "probes": [["Grüße", [55, 98]], …]}

`probes` are texts with their tokens on the owner's machine. An operator whose library gives other tokens abstains.
"""

import json
import re
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, fields
from typing import Any, Final

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.strict_json import expect_list, expect_object, parse_object, validate_keys

VOCABULARY_TENSOR: Final = "tokenizer.json"
SETTINGS_TENSOR: Final = "tokenizer.settings"
MAX_TEMPLATE_CHARACTERS: Final = 64 * 1024  # each round compiles the template
MAX_SETTINGS_BYTES: Final = 1024 * 1024
MAX_LISTED: Final = 64  # start tokens, stop tokens or probes
MAX_PROBE_TOKENS: Final = 4096
# These names become keys of a contributor's tokenizer_config.json, where another key could name code to run.
SPECIAL_NAME: Final = re.compile(r"(bos|eos|unk|sep|pad|cls|mask)_token")


@dataclass(frozen=True)
class TokenizerSettings:
    """What transformers keeps beside `tokenizer.json`. The first of the `stop_tokens` ends a text in training."""

    start_tokens: Sequence[int]  # put before a plain text
    stop_tokens: Sequence[int]
    special_tokens: Mapping[str, str]  # the template's variables, such as "bos_token"
    chat_template: str = ""
    probes: Sequence[tuple[str, Sequence[int]]] = ()

    def encode(self) -> bytes:
        return json.dumps(asdict(self)).encode()


def read_tokenizer(arrays: Mapping[str, Any]) -> tuple[bytes, TokenizerSettings]:
    """Return the unparsed `tokenizer.json` in a data file's arrays, and its settings. Raises Invalid."""
    if VOCABULARY_TENSOR not in arrays or SETTINGS_TENSOR not in arrays:
        raise Invalid(Reason.BAD_DATA, f"the data file lacks {VOCABULARY_TENSOR} or {SETTINGS_TENSOR}")
    return arrays[VOCABULARY_TENSOR].tobytes(), parse_tokenizer_settings(arrays[SETTINGS_TENSOR].tobytes())


def parse_tokenizer_settings(raw: bytes) -> TokenizerSettings:
    """Parse untrusted settings. Raises Invalid."""
    document = parse_object(raw, max_bytes=MAX_SETTINGS_BYTES)
    validate_keys(document, SETTINGS_TENSOR, required=tuple(field.name for field in fields(TokenizerSettings)))
    template = _expect_text(document["chat_template"])
    if len(template) > MAX_TEMPLATE_CHARACTERS:
        why = f"the chat template has {len(template):,} characters, and the limit is {MAX_TEMPLATE_CHARACTERS:,}"
        raise Invalid(Reason.OVERSIZE, why)
    special_tokens = expect_object(document["special_tokens"], "special_tokens")
    if not all(map(SPECIAL_NAME.fullmatch, special_tokens)):
        raise Invalid(Reason.BAD_DATA, f"{SETTINGS_TENSOR} names an unknown kind of special token")
    return TokenizerSettings(
        start_tokens=_parse_tokens(document["start_tokens"], low=0, high=MAX_LISTED),
        stop_tokens=_parse_tokens(document["stop_tokens"], low=1, high=MAX_LISTED),
        special_tokens={name: _expect_text(text) for name, text in special_tokens.items()},
        chat_template=template,
        probes=[_parse_probe(probe) for probe in expect_list(document["probes"], "probes", low=0, high=MAX_LISTED)],
    )


def _parse_probe(value: object) -> tuple[str, list[int]]:
    text, tokens = expect_list(value, "a probe", low=2, high=2)
    return _expect_text(text), _parse_tokens(tokens, low=0, high=MAX_PROBE_TOKENS)


def _parse_tokens(value: object, *, low: int, high: int) -> list[int]:
    items = expect_list(value, "a list of tokens", low=low, high=high)
    tokens = [item for item in items if type(item) is int and 0 <= item < 2**31]
    if len(tokens) < len(items):
        raise Invalid(Reason.BAD_DATA, f"a token in {SETTINGS_TENSOR} is not an id")
    return tokens


def _expect_text(value: object) -> str:
    if not isinstance(value, str):
        raise Invalid(Reason.BAD_DATA, f"a text in {SETTINGS_TENSOR} is not a string")
    return value
