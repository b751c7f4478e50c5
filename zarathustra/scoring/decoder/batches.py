"""Divides texts into batches that fit the cache, and gives the tokens of a common prefix the same slots."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import pairwise

import numpy as np

from zarathustra.scoring.decoder.kernels import Integers


@dataclass(frozen=True)
class Capacity:
    """The limits of a batch: its cache slots, its texts, and the sum of their lengths."""

    slots: int
    texts: int
    positions: int


@dataclass(frozen=True)
class Text:
    """The known tokens of a text, and the number of later tokens for which it needs slots."""

    tokens: Integers
    reserved: int = 0


@dataclass(frozen=True)
class Batch:
    """Texts that are in the cache together.

    Position p of the text `numbers[i]` has the slot `slots[starts[i] + p]`. `rows` lists each distinct prefix once,
    parents first, as three lines: its last token, that token's position, and the start of a text that has it. Row r has
    the slot r, and the reserved slots follow.
    """

    numbers: Sequence[int]
    starts: Integers
    slots: Integers
    rows: Integers


def iter_batches(texts: Mapping[int, Text], capacity: Capacity) -> Iterator[Batch]:
    """Yield batches with all texts. Each text must fit the capacity on its own."""
    # In sorted order, no earlier text shares more with a text than the one just before it.
    order = sorted(texts, key=lambda number: texts[number].tokens.tobytes())
    shared: dict[int, int] = {}  # for each text of the batch, the length of the prefix that is already there
    slots = positions = 0
    for previous, number in pairwise([*order[:1], *order]):
        length = len(texts[number].tokens) + texts[number].reserved
        common = _measure_prefix(texts[previous].tokens, texts[number].tokens) if shared else 0
        is_cache_full = slots + length - common > capacity.slots
        if is_cache_full or len(shared) == capacity.texts or positions + length > capacity.positions:
            yield _build_batch(texts, shared)
            shared, slots, positions, common = {}, 0, 0, 0
        shared[number] = common
        slots += length - common
        positions += length
    if shared:
        yield _build_batch(texts, shared)


def _measure_prefix(first: Integers, second: Integers) -> int:
    length = min(len(first), len(second))
    differences = np.flatnonzero(first[:length] != second[:length])
    return int(differences[0]) if len(differences) else length


def _build_batch(texts: Mapping[int, Text], shared: Mapping[int, int]) -> Batch:
    starts, tables, rows = [], [], []
    start, next_row, table = 0, 0, np.empty(0, np.int32)
    next_reserved = sum(len(texts[number].tokens) - common for number, common in shared.items())
    for number, common in shared.items():
        text = texts[number]
        own = len(text.tokens) - common
        table = np.concatenate([table[:common], next_row + np.arange(own), next_reserved + np.arange(text.reserved)])
        rows.append(np.stack([text.tokens[common:], common + np.arange(own), np.full(own, start)]))
        starts.append(start)
        tables.append(table)
        start += len(table)
        next_row += own
        next_reserved += text.reserved
    slots = np.concatenate(tables, dtype=np.int32)
    return Batch(list(shared), np.array(starts, np.int32), slots, np.concatenate(rows, axis=1, dtype=np.int32))
