"""Greedy generation and per-token losses on token ids.

A text's result depends only on its own tokens: not on the other texts, the batch size, the cache or the device.
"""

from collections.abc import Callable, Collection, Iterator, Sequence
from typing import Any, Protocol, TypeAlias

import numpy as np
from numpy.typing import NDArray

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.exact import functions
from zarathustra.formats.decoder.adapter import Adapter
from zarathustra.scoring.decoder.base import Base
from zarathustra.scoring.decoder.batches import Batch, Capacity, Text, iter_batches
from zarathustra.scoring.decoder.kernels import NO_TOKEN, DecoderKernels, Integers
from zarathustra.scoring.decoder.network import Network
from zarathustra.scoring.float32.reference import Array

TokenIds: TypeAlias = Sequence[int] | NDArray[np.integer[Any]]
Mask: TypeAlias = Sequence[int] | NDArray[Any]
Losses: TypeAlias = NDArray[np.float64]


class ForwardPass(Protocol):
    """A model with a key-value cache, whose rows are tokens. `Network` documents the members."""

    capacity: Capacity
    max_logit_rows: int

    def set_slots(self, slots: Integers) -> None: ...

    def run(self, tokens: Integers, positions: Integers, starts: Integers) -> None: ...

    def choose_tokens(self, indices: NDArray[Any]) -> Integers: ...

    def sum_exponentials(self, indices: NDArray[Any], tokens: Integers) -> Array: ...


class BatchDecoder:
    """Runs texts of up to `max_length` tokens through a model, in batches. Only one thread may use it.

    `on_progress` is called after each pass, with the number of tokens that it computed.
    """

    def __init__(
        self,
        network: ForwardPass,
        *,
        vocabulary: int,
        max_length: int,
        on_progress: Callable[[int], object] = lambda _: None,
    ) -> None:
        self.vocabulary, self.max_length = vocabulary, max_length
        self._network, self._on_progress = network, on_progress
        self._max_rows = network.capacity.texts  # a step has one row for each text

    @np.errstate(all="ignore")
    def generate(
        self, prompts: Sequence[TokenIds], max_new_tokens: int | Sequence[int], stop_ids: Collection[int] = ()
    ) -> list[list[int]]:
        """Return the greedy continuation of each prompt. Ties take the lowest id.

        An answer ends after its maximum of tokens, after a stop id, which it includes, or before a token that has a
        non-finite logit. Raises Invalid if a prompt is empty, has an unknown id, or could grow beyond `max_length`.
        """
        limits = np.broadcast_to(max_new_tokens, len(prompts)).tolist()
        texts = {}
        for number, (prompt, limit) in enumerate(zip(prompts, limits, strict=True)):
            if not len(prompt):
                raise Invalid(Reason.BAD_DATA, "a prompt has no tokens")
            tokens = self._parse_tokens(prompt, max(limit, 0))
            if limit > 0:
                texts[number] = Text(tokens, reserved=limit - 1)  # the last new token is never read
        answers: list[list[int]] = [[] for _ in prompts]
        for batch in iter_batches(texts, self._network.capacity):
            for number, token in self._generate_batch(batch, [texts[number] for number in batch.numbers], stop_ids):
                answers[number].append(token)
        return answers

    @np.errstate(all="ignore")
    def losses(self, texts: Sequence[TokenIds], masks: Sequence[Mask]) -> list[Losses]:
        """Return, for each text, the cross entropy in nats of each token whose mask is true.

        A text's first token never counts, because nothing predicts it. A loss that is not finite is +infinity. Raises
        Invalid if a text has an unknown id, or more than `max_length` tokens.
        """
        inputs, counted, targets = {}, {}, {}
        for number, (text, mask) in enumerate(zip(texts, masks, strict=True)):
            tokens = self._parse_tokens(text)
            if len(mask) != len(tokens):
                raise Invalid(Reason.BAD_DATA, "a text and its mask differ in length")
            positions = np.flatnonzero(mask[1:])  # of the tokens that predict the counted ones
            if len(positions):
                inputs[number] = Text(tokens[: positions[-1] + 1])
                counted[number], targets[number] = positions, tokens[positions + 1]
        found: dict[int, Losses] = {}
        for batch in iter_batches(inputs, self._network.capacity):
            rows = [batch.slots[start + counted[n]] for start, n in zip(batch.starts, batch.numbers, strict=True)]
            losses = self._compute_losses(
                batch, np.concatenate(rows), np.concatenate([targets[n] for n in batch.numbers])
            )
            found.update(zip(batch.numbers, np.split(losses, np.cumsum([*map(len, rows)])[:-1]), strict=True))
        return [found.get(number, np.empty(0)) for number in range(len(texts))]

    def _parse_tokens(self, text: TokenIds, new_tokens: int = 0) -> Integers:
        """Check a text, because the kernels trust every id and position."""
        if (length := len(text) + new_tokens) > self.max_length:
            raise Invalid(Reason.OVERSIZE, f"a text has {length} tokens, and the limit is {self.max_length}")
        tokens, vocabulary = np.asarray(text), self.vocabulary
        is_integer = tokens.ndim == 1 and tokens.dtype.kind in "iu"
        if len(tokens) and not (is_integer and tokens.min() >= 0 and tokens.max() < vocabulary):
            raise Invalid(Reason.BAD_DATA, f"a token is not an id from 0 to {vocabulary - 1}")
        return tokens.astype(np.int32)

    def _generate_batch(
        self, batch: Batch, texts: Sequence[Text], stop_ids: Collection[int]
    ) -> Iterator[tuple[int, int]]:
        """Yield the number of a text and its next token, until all texts have ended."""
        numbers, starts = np.array(batch.numbers), batch.starts
        positions = np.array([len(text.tokens) for text in texts], np.int32)  # of the next tokens
        last_positions = positions + [text.reserved for text in texts]
        tokens = np.empty(len(texts), np.int32)
        for requests, indices in self._read_batch(batch, batch.slots[starts + positions - 1]):
            tokens[requests] = self._network.choose_tokens(indices)
        while True:
            is_chosen = tokens != NO_TOKEN
            yield from zip(numbers[is_chosen].tolist(), tokens[is_chosen].tolist(), strict=True)
            goes_on = is_chosen & (positions < last_positions) & ~np.isin(tokens, [*stop_ids])
            if not goes_on.any():
                return
            numbers, starts, positions, last_positions = (
                x[goes_on] for x in (numbers, starts, positions, last_positions)
            )
            self._run(tokens[goes_on], positions, starts)
            tokens = np.concatenate([self._network.choose_tokens(part) for part in self._split(np.arange(len(starts)))])
            positions += 1

    def _compute_losses(self, batch: Batch, rows: Integers, targets: Integers) -> Losses:
        """Return the loss of each target after its row of the batch. A pair that texts share is computed once."""
        vocabulary = self.vocabulary
        pairs, inverse = np.unique(rows.astype(np.int64) * vocabulary + targets, return_inverse=True)
        distinct_rows, distinct_targets = np.divmod(pairs, vocabulary)
        losses = np.empty(len(pairs))
        for requests, indices in self._read_batch(batch, distinct_rows):
            sums = self._network.sum_exponentials(indices, distinct_targets[requests].astype(np.int32))
            losses[requests] = _compute_cross_entropies(sums)
        return losses[inverse]

    def _read_batch(self, batch: Batch, wanted: NDArray[Any]) -> Iterator[tuple[NDArray[Any], NDArray[Any]]]:
        """Run a batch's rows. After each pass, yield indices into `wanted`, and where those rows are in the pass."""
        self._network.set_slots(batch.slots)
        for first in range(0, batch.rows.shape[1], self._max_rows):
            self._run(*batch.rows[:, first : first + self._max_rows])
            for requests in self._split(np.flatnonzero((wanted >= first) & (wanted < first + self._max_rows))):
                yield requests, wanted[requests] - first

    def _run(self, tokens: Integers, positions: Integers, starts: Integers) -> None:
        self._network.run(tokens, positions, starts)
        self._on_progress(len(tokens))

    def _split(self, indices: NDArray[Any]) -> list[NDArray[Any]]:
        """Divide rows evenly into parts whose logits fit into memory."""
        parts = -(-len(indices) // self._network.max_logit_rows)
        return np.array_split(indices, parts) if parts else []


class Decoder(BatchDecoder):
    """The decoder of a pinned base with an optional adapter."""

    @np.errstate(all="ignore")
    def __init__(
        self,
        kernels: DecoderKernels[Any],
        base: Base,
        adapter: Adapter | None = None,
        *,
        max_length: int,
        on_progress: Callable[[int], object] = lambda _: None,
    ) -> None:
        base.config.validate_length(max_length)
        self.config, network = base.config, Network(kernels, base, adapter, max_length)
        super().__init__(network, vocabulary=base.config.vocabulary, max_length=max_length, on_progress=on_progress)


def _compute_cross_entropies(sums: Array) -> Losses:
    """Finish the results of `bind_exponentials` in float64."""
    columns = sums.astype(np.float64)
    is_finite = np.isfinite(columns).all(axis=1)
    total = np.cumsum(columns[:, 2:], axis=1)[:, -1]  # cumsum has a fixed order
    losses = functions.log(np, np.where(is_finite, total, 1)) + (columns[:, 0] - columns[:, 1])
    return np.where(is_finite, losses, np.inf)
