"""`LanguageModel`: the `model` that an owner's test gets, with `generate` and `loss`, within a round's budget.

A call is charged for the longest answers that it allows, whatever the model writes. Beyond the budget, answers are cut
and losses are the worst, so no adapter can make a round cost more or fail.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

import numpy as np

from zarathustra.formats.token_budget import Budget
from zarathustra.scoring.language.backends import Backend, GraphShape, Losses, Tokens
from zarathustra.scoring.language.text import MaskedText, Prompt, Row, TextCodec

WORST_LOSS: Final = 100.0  # in nats for each token; a model that guesses has about 12


class LanguageModel:
    """A language model that takes and returns text. `shape` is a traced model's, and `used` is the cost so far."""

    def __init__(
        self, codec: TextCodec, backend: Backend, budget: Budget, max_new_tokens: int, shape: GraphShape | None = None
    ) -> None:
        self._codec, self._backend, self._budget, self._shape = codec, backend, budget, shape
        self._max_new_tokens = max_new_tokens
        self._risky_answers: list[str] = []  # those that spell out a special token
        self.used = Budget()

    def generate(self, prompts: Sequence[Prompt | Row], max_new_tokens: int | None = None) -> list[str]:
        """Return the greedy answer to each prompt: a string, a list of messages, or a row with a `prompt`."""
        rows = [prompt if isinstance(prompt, Mapping) else {"prompt": prompt} for prompt in _expect_batch(prompts)]
        encoded = [self._codec.encode_prompt(self._escape_answers(row["prompt"]), row) for row in rows]
        answers = list(map(self._codec.decode, self.generate_tokens(encoded, max_new_tokens)))
        self._risky_answers += [answer for answer in answers if self._codec.escape(answer) != answer]
        return answers

    def loss(self, chats: Sequence[Prompt | Row]) -> Losses:
        """Return each text's mean cross entropy: on a chat's assistant turns, a row's completion, or a whole string."""
        texts = [self._codec.encode_row(_to_row(chat)) for chat in _expect_batch(chats)]
        losses = np.full(len(texts), WORST_LOSS)
        for numbers in self._iter_batches(len(texts)):
            if batch := self._admit_texts({number: texts[number] for number in numbers}):
                found = self._backend.losses(*zip(*batch.values(), strict=True))
                losses[list(batch)] = [_average(token_losses) for token_losses in found]
        return losses

    def generate_tokens(self, prompts: Sequence[Tokens], max_new_tokens: int | None = None) -> list[Tokens]:
        """Like `generate`, on token ids. An answer that has ended includes its stop token."""
        wanted = self._max_new_tokens if max_new_tokens is None else int(max_new_tokens)
        answers: list[Tokens] = [[] for _ in prompts]
        for numbers in self._iter_batches(len(prompts)):
            if limits := self._admit_prompts({number: len(prompts[number]) for number in numbers}, wanted):
                batch, stop_tokens = [prompts[number] for number in limits], self._codec.settings.stop_tokens
                found = self._backend.generate(batch, list(limits.values()), stop_tokens)
                for number, answer in zip(limits, found, strict=True):
                    answers[number] = answer
        return answers

    def _iter_batches(self, count: int) -> Iterator[range]:
        return (range(count)[start : start + self._budget.batch] for start in range(0, count, self._budget.batch))

    def _admit_prompts(self, lengths: Mapping[int, int], wanted: int) -> dict[int, int]:
        """Charge a batch, and return the limit of new tokens for each prompt that gets any."""
        limits, passes_left = {}, self._budget.passes - self.used.passes
        for number, length in lengths.items():
            limit = min(wanted, passes_left, self._count_room() - length)
            if length and limit > 0:
                limits[number] = limit
                self._charge_text(length + limit)
        self._charge_batch(len(limits), max(limits.values(), default=0))
        return limits

    def _admit_texts(self, texts: Mapping[int, MaskedText]) -> dict[int, MaskedText]:
        """Charge a batch, and return the texts that fit the budget. A cut one could lose its hardest tokens."""
        admitted, most_passes = {}, 0
        for number, text in texts.items():
            targets = sum(text.mask)
            passes = self._shape.count_passes(targets) if self._shape else 1
            if targets and len(text.tokens) <= self._count_room() and self.used.passes + passes <= self._budget.passes:
                admitted[number], most_passes = text, max(most_passes, passes)
                self._charge_text(len(text.tokens))
        self._charge_batch(len(admitted), most_passes)
        return admitted

    def _count_room(self) -> int:
        """Return how many tokens the next text may have."""
        return min(self._budget.length, self._budget.tokens - self.used.tokens)

    def _charge_text(self, length: int) -> None:
        self.used = self.used._replace(tokens=self.used.tokens + length, length=max(self.used.length, length))

    def _charge_batch(self, texts: int, passes: int) -> None:
        self.used = self.used._replace(batch=max(self.used.batch, texts), passes=self.used.passes + passes)

    def _escape_answers(self, prompt: Prompt) -> Prompt:
        """Keep the special tokens in earlier answers as text, when a string repeats those. A chat does that anyway."""
        if isinstance(prompt, str):
            for answer in dict.fromkeys(self._risky_answers):
                prompt = prompt.replace(answer, self._codec.escape(answer))
        return prompt


def _expect_batch(items: Sequence[Prompt | Row]) -> list[Prompt | Row]:
    batch = [] if isinstance(items, str | Mapping) else list(items)
    if isinstance(items, str | Mapping) or any(isinstance(item, Mapping) and "role" in item for item in batch):
        raise TypeError("the model takes a list of prompts or chats: put a single one in brackets")
    return batch


def _to_row(chat: Prompt | Row) -> Row:
    if isinstance(chat, Mapping):
        return chat
    return {"text" if isinstance(chat, str) else "messages": chat}


def _average(token_losses: Losses) -> float:
    mean = float(np.mean(token_losses, dtype=np.float64))
    return mean if mean < WORST_LOSS else WORST_LOSS  # NaN is not below it
