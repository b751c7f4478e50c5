"""`TextCodec`: turns strings, chats and TRL's rows into token ids, and token ids into text.

A string is raw text, in which a special token such as `<|im_end|>` counts as that token. In a chat, only the template
writes special tokens, and one that a message spells out stays text.
"""

import json
import re
from collections.abc import Mapping, Sequence
from functools import cached_property, lru_cache
from itertools import takewhile
from typing import Any, Final, NamedTuple

import numpy as np
from numpy.typing import NDArray
from tokenizers import Tokenizer

from zarathustra.formats.tokenizer_settings import (
    SETTINGS_TENSOR,
    VOCABULARY_TENSOR,
    TokenizerSettings,
    parse_tokenizer_settings,
)
from zarathustra.scoring.language.chat_template import MAX_TEXT_CHARACTERS, ChatTemplate

ESCAPE: Final = "\ufdd0"  # precedes a special token that is text; Unicode reserves this code point for such uses
ROW_KINDS: Final = "a row needs `messages`, `prompt` with `completion`, or `text`"

Messages = Sequence[Mapping[str, Any]]
Prompt = str | Messages
Row = Mapping[str, Any]


class MaskedText(NamedTuple):
    """A text's token ids, and for each whether its loss counts. The first token's never does."""

    tokens: list[int]
    mask: list[bool]


class TextCodec:
    """A model's tokenizer and chat template. Its methods raise ValueError for a text that they cannot encode."""

    def __init__(self, vocabulary: bytes, settings: TokenizerSettings) -> None:
        self.vocabulary, self.settings = vocabulary, settings
        self._tokenizer = Tokenizer.from_buffer(vocabulary)
        self._tokenizer.no_padding()
        self._tokenizer.no_truncation()
        added = self._tokenizer.get_added_tokens_decoder()
        self._special_ids = {token.content: number for number, token in added.items() if token.special}
        longest_first = sorted(self._special_ids, key=lambda text: (-len(text), text))
        self._special = re.compile(f"({ESCAPE}?(?:{'|'.join(map(re.escape, longest_first)) or '(?!)'}))")

    def to_arrays(self) -> dict[str, NDArray[np.uint8]]:
        """Return the tensors for a project's data file."""
        files = {VOCABULARY_TENSOR: self.vocabulary, SETTINGS_TENSOR: self.settings.encode()}
        return {name: np.frombuffer(content, np.uint8) for name, content in files.items()}

    def reproduces_probes(self) -> bool:
        """Return whether this machine's library gives the tokens that the project has recorded."""
        return all(self.encode(text) == list(tokens) for text, tokens in self.settings.probes)

    def encode(self, text: str) -> list[int]:
        """Return the tokens of a text, without a start token."""
        if len(text) > MAX_TEXT_CHARACTERS:
            raise ValueError(f"a text has {len(text):,} characters, and the limit is {MAX_TEXT_CHARACTERS:,}")
        if ESCAPE not in text:
            return self._encode_piece(text, is_plain=False)
        tokens, plain = [], ""
        for piece in self._special.split(text):
            if piece in self._special_ids:
                tokens += [*self._encode_piece(plain, is_plain=True), self._special_ids[piece]]
                plain = ""
            else:
                plain += piece.replace(ESCAPE, "")
        return tokens + self._encode_piece(plain, is_plain=True)

    def decode(self, tokens: Sequence[int]) -> str:
        """Return the text without special tokens. Ids beyond the vocabulary, which a model may have, are skipped."""
        return str(self._tokenizer.decode(list(tokens), skip_special_tokens=True))

    def escape(self, text: str) -> str:
        """Return a text in which `encode` finds no special token."""
        return self._special.sub(rf"{ESCAPE}\1", text.replace(ESCAPE, "\ufffd"))

    def encode_prompt(self, prompt: Prompt, row: Row | None = None, *, continuation: str = "") -> list[int]:
        """Return the tokens after which the model answers. `row` may have `tools` and `chat_template_kwargs`."""
        if not isinstance(prompt, str):
            return self.encode(self.render(prompt, row, add_generation_prompt=True) + self.escape(continuation))
        tokens, start = self.encode(prompt + continuation), list(self.settings.start_tokens)
        return tokens if tokens[: len(start)] == start else start + tokens

    def encode_row(self, row: Row) -> MaskedText:
        """Encode one of TRL's rows. The loss counts on the assistant's turns, the completion, or the whole text."""
        if row.get("prompt") is not None and row.get("completion") is not None:
            return self._encode_completion(row)
        if row.get("messages") is not None:
            return self._encode_chat(row["messages"], row)
        if isinstance(row.get("text"), str):
            return _mask_from(self._end_text(self.encode_prompt(row["text"])), 1)
        raise ValueError(f"{ROW_KINDS}, but it has {', '.join(map(str, row))[:100] or 'no column'}")

    def render(self, messages: Messages, row: Row | None = None, *, add_generation_prompt: bool = False) -> str:
        """Return a chat as the text of its template, with the messages' special tokens escaped."""
        _validate_messages(messages)
        tools = (row or {}).get("tools")
        variables = {
            **self.settings.special_tokens,
            "tools": (json.loads(tools) if isinstance(tools, str) else tools) or None,
            "documents": None,
            **((row or {}).get("chat_template_kwargs") or {}),
        }
        chat = {"messages": self._escape_strings(messages), "add_generation_prompt": add_generation_prompt}
        return self._template.render(variables | chat)

    @cached_property
    def _template(self) -> ChatTemplate:
        if not self.settings.chat_template:
            raise ValueError("the tokenizer has no chat template: use a chat model, or plain strings")
        return ChatTemplate(self.settings.chat_template)

    def _encode_piece(self, text: str, *, is_plain: bool) -> list[int]:
        self._tokenizer.encode_special_tokens = is_plain
        return list(self._tokenizer.encode(text, add_special_tokens=False).ids)

    def _escape_strings(self, value: Any) -> Any:
        """Copy messages with their strings escaped. Keys whose value is None are left out, as Arrow tables add them."""
        if isinstance(value, Mapping):
            return {key: self._escape_strings(item) for key, item in value.items() if item is not None}
        if isinstance(value, list | tuple):
            return [self._escape_strings(item) for item in value]
        return self.escape(value) if isinstance(value, str) else value

    def _end_text(self, tokens: list[int]) -> list[int]:
        end = self.settings.stop_tokens[0]
        return tokens if tokens[-1:] == [end] else [*tokens, end]

    def _encode_completion(self, row: Row) -> MaskedText:
        """As in TRL, the completion starts at the first token in which the whole text differs from the prompt."""
        prompt, completion = row["prompt"], row["completion"]
        if isinstance(prompt, str) != isinstance(completion, str):
            raise ValueError("`prompt` and `completion` must both be strings, or both be lists of messages")
        if isinstance(prompt, str):
            tokens = self._end_text(self.encode_prompt(prompt + completion))
        else:
            tokens = self.encode(self.render([*prompt, *completion], row))
        return _mask_from(tokens, _count_common(self.encode_prompt(prompt, row), tokens))

    def _encode_chat(self, messages: Messages, row: Row) -> MaskedText:
        tokens = self.encode(self.render(messages, row))
        mask = [False] * len(tokens)
        for number, message in enumerate(messages):
            if number and message["role"] == "assistant":
                start, stop = self._find_turn(tokens, messages, number, row)
                mask[start:stop] = [True] * (stop - start)
        if not any(mask):
            raise ValueError("a chat has no answer of the assistant")
        return MaskedText(tokens, mask)

    def _find_turn(self, tokens: list[int], messages: Messages, number: int, row: Row) -> tuple[int, int]:
        """Return the range of the tokens that a model would generate for one message, including its stop token."""
        start = max(1, _count_common(self.encode_prompt(messages[:number], row), tokens))
        before = self.encode(self.render(messages[:number], row))
        if start < len(before) - 1 and messages[number - 1]["role"] != "assistant":  # one token may have merged
            raise ValueError("the chat template rewrites earlier turns: use `prompt` and `completion` for each answer")
        # A template may render the last turn with more tokens, such as an empty thought, so this is an upper bound.
        end = min(len(tokens), len(self.encode(self.render(messages[: number + 1], row))))
        stops = (place + 1 for place in range(start, end) if tokens[place] in self.settings.stop_tokens)
        return start, max(start, next(stops, end))


def load_codec(arrays: Mapping[str, NDArray[Any]]) -> TextCodec:
    """Return the codec in a data file's arrays."""
    return _load_codec(arrays[VOCABULARY_TENSOR].tobytes(), arrays[SETTINGS_TENSOR].tobytes())


@lru_cache(maxsize=1)  # creation runs many rounds in one process
def _load_codec(vocabulary: bytes, settings: bytes) -> TextCodec:
    return TextCodec(vocabulary, parse_tokenizer_settings(settings))


def _validate_messages(messages: object) -> None:
    items = list(messages) if isinstance(messages, list | tuple) else []
    if not items or not all(isinstance(item, Mapping) and "role" in item for item in items):
        example = '[{"role": "user", "content": "Hello"}]'
        raise ValueError(f"a chat must be a list of messages such as {example}, not {messages!r:.80}")


def _mask_from(tokens: list[int], start: int) -> MaskedText:
    return MaskedText(tokens, [place >= max(1, start) for place in range(len(tokens))])


def _count_common(first: Sequence[int], second: Sequence[int]) -> int:
    """Return the length of the common prefix."""
    return len(list(takewhile(lambda pair: pair[0] == pair[1], zip(first, second, strict=False))))
