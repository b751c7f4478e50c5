"""Turns a tokenizer of transformers into the `TextCodec` that operators use, and checks that both agree."""

import json
from collections.abc import Sequence
from importlib import import_module
from pathlib import Path
from typing import Any, Final

from zarathustra.converters.loading import summarize
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.tokenizer_settings import SPECIAL_NAME, TokenizerSettings, parse_tokenizer_settings
from zarathustra.scoring.language.chat_template import DATE
from zarathustra.scoring.language.text import ESCAPE, Row, TextCodec

# Texts on which versions of a tokenizer tend to differ: spaces, digits, accents, other scripts and recent Unicode.
PROBES: Final = (
    "Is it ? No , it 's not . I'LL pay $1,234.56 on 2026-01-01!",
    "  def f(x):\r\n\t\treturn x**2  \n\n\n",
    "Grüße, cafe\u0301, ﬁ ½ ² Ⅷ İı ß\u00a0\u200b\u2028",
    "世界 こんにちは 한국어 مرحبا नमस्ते Привет ๑๒๓",
    "🙂 👩\u200d👩\u200d👧 \U0001fae8 \U00011f04\U00011f50 \U00010d50\U00010d40",
)


def load_tokenizer(name: Path) -> Any:
    """Load a tokenizer by its folder or its model's name on Hugging Face. Raises Invalid."""
    try:
        return import_module("transformers").AutoTokenizer.from_pretrained(
            name.parent if name.is_file() else name.as_posix(), trust_remote_code=False
        )
    except (ImportError, OSError, ValueError) as error:
        raise Invalid(
            Reason.BAD_ARGUMENT, f"transformers cannot load the tokenizer {name}: {summarize(error)}"
        ) from error


def require_fast_tokenizer(tokenizer: Any) -> None:
    """Raise Invalid unless a tokenizer runs on the library `tokenizers`."""
    if not hasattr(tokenizer, "backend_tokenizer"):
        why = "`tokenizer` must be a fast tokenizer of transformers, as from AutoTokenizer"
        raise Invalid(Reason.BAD_ARGUMENT, f"{why}, not a {type(tokenizer).__name__}")


def describe_tokenizer(tokenizer: Any, stop_tokens: Sequence[int]) -> TextCodec:
    """Return the codec of a tokenizer as transformers has built it, which may differ from its file. Raises Invalid."""
    require_fast_tokenizer(tokenizer)
    vocabulary = tokenizer.backend_tokenizer.to_str()
    if json.loads(vocabulary)["model"].get("dropout"):
        raise Invalid(Reason.BAD_ARGUMENT, "the tokenizer skips merges at random, so operators would disagree")
    template = tokenizer.chat_template or ""
    settings = TokenizerSettings(
        start_tokens=tokenizer("")["input_ids"],
        stop_tokens=list(stop_tokens),
        special_tokens={
            name: str(text) for name, text in tokenizer.special_tokens_map.items() if SPECIAL_NAME.fullmatch(name)
        },
        chat_template=template if isinstance(template, str) else template.get("default", ""),
        probes=[(text, tokenizer(text, add_special_tokens=False)["input_ids"]) for text in PROBES],
    )
    codec = TextCodec(vocabulary.encode(), parse_tokenizer_settings(settings.encode()))
    for text, tokens in settings.probes:
        if codec.encode_prompt(text) != tokenizer(text)["input_ids"]:
            raise _refuse("encode", text)
        if codec.decode(tokens) != tokenizer.decode(tokens, skip_special_tokens=True):
            raise _refuse("decode", text)
    return codec


def require_same_prompts(codec: TextCodec, tokenizer: Any, rows: Sequence[Row]) -> None:
    """Raise Invalid unless operators encode each row's `prompt` as transformers does, apart from a second start."""
    for row in rows:
        prompt = row["prompt"]
        if isinstance(prompt, str):
            is_same = codec.encode(prompt) == tokenizer(prompt, add_special_tokens=False)["input_ids"]
        else:
            is_same = _has_same_chat(codec, tokenizer, row)
        if not is_same:
            raise _refuse("encode", str(prompt))


def _has_same_chat(codec: TextCodec, tokenizer: Any, row: Row) -> bool:
    text = codec.render(row["prompt"], row, add_generation_prompt=True)
    tools = json.loads(row["tools"]) if isinstance(row.get("tools"), str) else row.get("tools")
    options = {"tools": tools or None, "strftime_now": DATE.strftime, **(row.get("chat_template_kwargs") or {})}
    expected = tokenizer.apply_chat_template(list(row["prompt"]), add_generation_prompt=True, tokenize=False, **options)
    text = text.replace(ESCAPE, "")  # transformers would not keep a message's special token as text
    return bool(text == expected and codec.encode(text) == tokenizer(text, add_special_tokens=False)["input_ids"])


def _refuse(action: str, text: str) -> Invalid:
    why = f"operators would {action} {text[:80]!r} differently than your tokenizer does"
    return Invalid(Reason.BAD_ARGUMENT, f"{why}. They append no token to a prompt, and clean up no spaces")
