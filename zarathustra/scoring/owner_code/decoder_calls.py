"""Serves a Python evaluator's calls to a decoder, within its declared tokens. Runs in the sandboxed worker."""

from collections.abc import Sequence

import numpy as np

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.token_budget import Budget
from zarathustra.scoring.language.backends import Backend, Operation, join, split
from zarathustra.scoring.owner_code.arrays import Array, encode_arrays, parse_arrays
from zarathustra.scoring.owner_code.messages import OUTPUT_PREFIX


class DecoderCallHandler:
    """Runs a decoder for `rounds` rounds. `LanguageModel` stays within the budget, so only forged calls are refused."""

    def __init__(self, decoder: Backend, vocabulary: int, budget: Budget, rounds: int) -> None:
        self._decoder, self._vocabulary, self._budget = decoder, vocabulary, budget
        self._passes_left, self._tokens_left = rounds * budget.passes, rounds * budget.tokens

    def answer(self, call: bytes) -> bytes:
        """Handle a CALL message and return the OUTPUT message. Raises Invalid with the reason if the call fails."""
        return encode_arrays(OUTPUT_PREFIX, self.call(*parse_arrays(call, 2)))

    def call(self, *arrays: Array) -> list[Array]:
        """Answer one of the calls that `backends` describes."""
        _require(
            len(arrays) > 3 and all(array.ndim == 1 and array.size and array.dtype.kind == "i" for array in arrays)
        )
        operation, tokens, lengths, *others = arrays
        _require(1 <= lengths.min() <= lengths.max() <= len(tokens) == lengths.sum())
        if not 0 <= tokens.min() <= tokens.max() < self._vocabulary:
            raise Invalid(Reason.OUT_OF_RANGE, "a token is outside the base's vocabulary")
        if operation.tolist() == [Operation.GENERATE] and len(others) == 2:
            return self._generate(tokens, lengths, *others)
        _require(operation.tolist() == [Operation.LOSS] and len(others) == 1)
        return self._compute_losses(tokens, lengths, *others)

    def _generate(self, tokens: Array, lengths: Array, limits: Array, stop_tokens: Array) -> list[Array]:
        _require(len(limits) == len(lengths) and 1 <= limits.min() <= limits.max() <= self._budget.length)
        _require(len(stop_tokens) <= self._vocabulary)
        self._charge((lengths + limits).tolist(), passes=int(limits.max()))
        prompts = [prompt.tolist() for prompt in split(tokens, lengths)]
        return list(join(self._decoder.generate(prompts, limits.tolist(), stop_tokens.tolist())))

    def _compute_losses(self, tokens: Array, lengths: Array, mask: Array) -> list[Array]:
        _require(len(mask) == len(tokens))
        self._charge(lengths.tolist(), passes=1)
        masks = [own.tolist() for own in split(mask != 0, lengths)]
        _require(all(any(own) and not own[0] for own in masks))
        losses = self._decoder.losses([text.tolist() for text in split(tokens, lengths)], masks)
        return [np.concatenate(losses).astype(np.float64)]

    def _charge(self, lengths: Sequence[int], *, passes: int) -> None:
        self._passes_left -= passes
        self._tokens_left -= sum(lengths)
        is_too_large = len(lengths) > self._budget.batch or max(lengths) > self._budget.length
        if is_too_large or self._passes_left < 0 or self._tokens_left < 0:
            raise Invalid(Reason.TOO_EXPENSIVE, "the evaluator asks for more tokens than it declares")


def _require(condition: object) -> None:
    if not condition:
        raise Invalid(Reason.BAD_SHAPE, "a call to the language model is malformed")
