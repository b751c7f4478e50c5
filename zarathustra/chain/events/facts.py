"""Fast event log decoder for the indexer, which decodes millions of logs when it catches up.

It builds one decoder per event, and handles only single-word types, `bytes` and `string`. Any other event, and any log
that it cannot decode, falls back to `abi.decode_fact`, which uses eth_abi. `python -m benchmarks.log_decoding` compares
their speed.
"""

from collections.abc import Callable, Sequence
from enum import IntEnum
from functools import partial
from typing import Any, Final

from zarathustra.chain.abi import FACT_CLASSES, Entry, decode_fact, get_plain_hints
from zarathustra.core.events import Fact

WORD: Final = 32
PADDING: Final = bytes(WORD)
ADDRESS_START: Final = 12

DecodeFact = Callable[[Sequence[bytes], bytes], Fact]
"""Decodes a log's topics and data. Raises Retry(RPC_ERROR) if they do not match the event."""

DecodeEntry = Callable[[Entry, Sequence[bytes], bytes], Fact]
"""Like `DecodeFact`, but takes the event's ABI entry as its first argument."""

DecodeWord = Callable[[bytes], Any]
"""Decodes one word. Raises ValueError if it does not fit its type."""

Read = Callable[[Sequence[bytes], bytes], Any]
"""Reads one value from a log's topics and data. Raises ValueError."""


def build_fact_decoder(entry: Entry, decode_entry: DecodeEntry = decode_fact) -> DecodeFact:
    """Build a fast decoder for one event's logs, which falls back to eth_abi and gives the same results."""
    fact_class = FACT_CLASSES[entry.name]
    decode_any: DecodeFact = partial(decode_entry, entry)
    try:
        reads = _build_field_readers(entry, fact_class)
    except KeyError:  # the event has an unsupported type
        return decode_any
    topic_count = 1 + sum(parameter.is_indexed for parameter in entry.inputs)
    head_length = WORD * (1 + len(entry.inputs) - topic_count)

    def decode(topics: Sequence[bytes], data: bytes) -> Fact:
        if len(topics) != topic_count or len(data) < head_length:
            return decode_any(topics, data)
        try:
            fact: Fact = fact_class(*[read(topics, data) for read in reads])
        except ValueError:
            return decode_any(topics, data)
        return fact

    return decode


def _build_field_readers(entry: Entry, fact_class: type) -> list[Read]:
    """Return a reader for each of the event's inputs, in order. Raises KeyError for an unsupported type."""
    topics = iter(range(1, len(entry.inputs) + 1))
    places = iter(range(0, WORD * len(entry.inputs), WORD))
    reads: list[Read] = []
    for parameter, hint in zip(entry.inputs, get_plain_hints(fact_class).values(), strict=True):
        if parameter.is_indexed:
            reads.append(_build_topic_reader(next(topics), _choose_word_decoder(parameter.type, hint)))
        elif parameter.type in _TAILS:
            reads.append(_build_dynamic_reader(next(places), _TAILS[parameter.type]))
        else:
            reads.append(_build_word_reader(next(places), _choose_word_decoder(parameter.type, hint)))
    return reads


def _build_topic_reader(number: int, decode: DecodeWord) -> Read:
    return lambda topics, _data: decode(topics[number])


def _build_word_reader(start: int, decode: DecodeWord) -> Read:
    return lambda _topics, data: decode(data[start : start + WORD])


def _build_dynamic_reader(start: int, decode: DecodeWord) -> Read:
    """Build a reader for a `bytes` or `string` value whose offset is in the word at `start`."""

    def read(_topics: Sequence[bytes], data: bytes) -> Any:
        place = int.from_bytes(data[start : start + WORD], "big") + WORD
        length = int.from_bytes(data[place - WORD : place], "big")
        end = place + length
        padding = data[end : end + -length % WORD]
        if place < start + 2 * WORD or end > len(data) or padding != PADDING[: -length % WORD]:
            raise ValueError("text does not fit")
        return decode(data[place:end])

    return read


def _choose_word_decoder(name: str, hint: Any) -> DecodeWord:
    """Return the decoder of an ABI type that fits in one 32-byte word. Raises KeyError for other types."""
    decode = _WORDS[name]
    if issubclass(hint, IntEnum):
        return lambda word: hint(decode(word))
    return decode


def _build_uint_decoder(bits: int) -> DecodeWord:
    def decode(word: bytes) -> int:
        number = int.from_bytes(word, "big")
        if number >> bits:
            raise ValueError("number is too large")
        return number

    return decode


def _build_int_decoder(bits: int) -> DecodeWord:
    def decode(word: bytes) -> int:
        number = int.from_bytes(word, "big", signed=True)
        if number >> bits - 1 not in (0, -1):  # the upper bits must be a sign extension
            raise ValueError("number is too large")
        return number

    return decode


def _decode_address(word: bytes) -> bytes:
    if word[:ADDRESS_START] != PADDING[:ADDRESS_START]:
        raise ValueError("address is too long")
    return word[ADDRESS_START:]


def _decode_bool(word: bytes) -> bool:
    return (False, True)[_decode_bit(word)]


_decode_bit: Final = _build_uint_decoder(1)
_WORDS: Final[dict[str, DecodeWord]] = {
    **{f"uint{bits}": _build_uint_decoder(bits) for bits in range(8, 257, 8)},
    **{f"int{bits}": _build_int_decoder(bits) for bits in range(8, 257, 8)},
    "address": _decode_address,
    "bool": _decode_bool,
    "bytes32": bytes,
}
_TAILS: Final[dict[str, DecodeWord]] = {
    "bytes": bytes,
    "string": lambda text: text.decode("utf-8", "replace"),
}
