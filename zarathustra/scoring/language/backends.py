"""The ways in which a round's process runs a model on token ids, through the calls of a Python evaluator.

A decoder takes one call for a whole batch, and keeps its cache in the worker:

    GENERATE, tokens, lengths, each prompt's limit, stop tokens  →  new tokens, their lengths
    LOSS, tokens, lengths, mask                                  →  the loss of each token under the mask

A traced graph without a cache takes one call for each pass: `width` tokens of each text and some places → their logits.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from enum import IntEnum
from itertools import chain
from typing import Any, NamedTuple, Protocol

import numpy as np
from numpy.typing import NDArray

Tokens = Sequence[int]
Mask = Sequence[bool]
Losses = NDArray[np.float64]


class Operation(IntEnum):
    """The first array of a call to a decoder."""

    GENERATE = 0
    LOSS = 1


class Backend(Protocol):
    """Greedy generation and losses on token ids."""

    def generate(self, prompts: Sequence[Tokens], limits: Sequence[int], stop_tokens: Tokens) -> Sequence[Tokens]:
        """Return up to `limit` new tokens for each prompt, of which the last may be a stop token."""

    def losses(self, texts: Sequence[Tokens], masks: Sequence[Mask]) -> Sequence[Losses]:
        """Return each text's cross entropies of the tokens under its mask."""


class GraphShape(NamedTuple):
    """The inputs of a traced model. `is_causal` is proven for all weights, so its input may contain the answer."""

    width: int
    places: int
    is_causal: bool = False

    def count_passes(self, targets: int) -> int:
        """Return how many passes predict this many known tokens of a text."""
        return -(-targets // self.places) if self.is_causal else targets


def join(lists: Sequence[Sequence[int]]) -> tuple[NDArray[np.int64], NDArray[np.int64]]:
    """Return lists of integers as one array, and their lengths."""
    return np.array(list(chain(*lists)), np.int64), np.array(list(map(len, lists)), np.int64)


def split(values: NDArray[Any], lengths: Sequence[int] | NDArray[np.int64]) -> list[NDArray[Any]]:
    """The inverse of `join`."""
    return np.split(values, np.cumsum(lengths)[:-1])


@dataclass(frozen=True)
class DecoderBackend:
    """Calls the decoder of a pinned base, or of a traced model with a cache."""

    call: Callable[..., Any]

    def generate(self, prompts: Sequence[Tokens], limits: Sequence[int], stop_tokens: Tokens) -> Sequence[Tokens]:
        arrays = np.array([Operation.GENERATE]), *join(prompts), np.array(limits), np.array(stop_tokens)
        return [answer.tolist() for answer in split(*self.call(*arrays))]

    def losses(self, texts: Sequence[Tokens], masks: Sequence[Mask]) -> Sequence[Losses]:
        return split(self.call(np.array([Operation.LOSS]), *join(texts), join(masks)[0]), list(map(sum, masks)))


@dataclass(frozen=True)
class GraphBackend:
    """Calls a traced model, with a pass over the whole text for each new token."""

    call: Callable[..., Any]
    shape: GraphShape

    def generate(self, prompts: Sequence[Tokens], limits: Sequence[int], stop_tokens: Tokens) -> Sequence[Tokens]:
        answers: list[list[int]] = [[] for _ in prompts]
        unfinished = list(range(len(prompts)))
        while unfinished:
            texts = [[*prompts[number], *answers[number]] for number in unfinished]
            chosen = self._compute_logits(texts, [[len(text) - 1] for text in texts])[:, 0].argmax(-1)
            for number, token in zip(unfinished, chosen.tolist(), strict=True):
                answers[number].append(token)
            unfinished = [
                number
                for number in unfinished
                if answers[number][-1] not in stop_tokens and len(answers[number]) < limits[number]
            ]
        return answers

    def losses(self, texts: Sequence[Tokens], masks: Sequence[Mask]) -> Sequence[Losses]:
        return [np.array(losses) for losses in self._read(texts, masks, _compute_cross_entropy)]

    def predict(self, texts: Sequence[Tokens], masks: Sequence[Mask]) -> list[list[int]]:
        """Return the likeliest token at each place under a text's mask, given the text before it."""
        return self._read(texts, masks, lambda logits, _: int(logits.argmax()))

    def _read(
        self, texts: Sequence[Tokens], masks: Sequence[Mask], measure: Callable[[NDArray[Any], int], Any]
    ) -> list[list[Any]]:
        """Return `measure(logits, token)` for each token under a mask."""
        results: list[list[Any]] = [[] for _ in texts]
        places = [(np.flatnonzero(mask) - 1).tolist() for mask in masks]
        step = self.shape.places if self.shape.is_causal else 1
        for start in range(0, max(map(len, places)), step):
            wanted = {number: own[start : start + step] for number, own in enumerate(places) if len(own) > start}
            inputs = [texts[number][: own[-1] + 1] for number, own in wanted.items()]
            for number, rows in zip(wanted, self._compute_logits(inputs, list(wanted.values())), strict=True):
                pairs = zip(rows, wanted[number], strict=False)
                results[number] += [measure(logits, texts[number][place + 1]) for logits, place in pairs]
        return results

    def _compute_logits(self, texts: Sequence[Tokens], places: Sequence[Sequence[int]]) -> Any:
        """Pad on the right, which a causal model cannot see, and which leaves every token's position as it is."""
        padded = [[*text, *[0] * (self.shape.width - len(text))] for text in texts]
        return self.call(np.array(padded), np.array([np.resize(own, self.shape.places) for own in places]))


def _compute_cross_entropy(logits: NDArray[Any], token: int) -> float:
    shifted = logits.astype(np.float64) - logits.max()
    return float(np.log(np.exp(shifted).sum()) - shifted[token])
