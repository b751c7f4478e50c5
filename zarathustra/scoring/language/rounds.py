"""`LanguageTest`: one round of a language model's test, around the functions in the owner's file.

The file defines `evaluate(model, rng)`, which calls `model.generate` and `model.loss`. Or it defines only
`tasks(rng, n)`, whose answers are compared with the right ones, or scored by its reward functions.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from itertools import cycle, islice
from typing import Any, Final, NamedTuple

import numpy as np

from zarathustra.formats.token_budget import Budget
from zarathustra.scoring.language.backends import (
    Backend,
    DecoderBackend,
    GraphBackend,
    GraphShape,
    Losses,
    Mask,
    Tokens,
)
from zarathustra.scoring.language.model import LanguageModel
from zarathustra.scoring.language.rewards import Reward, find_reward, to_completion
from zarathustra.scoring.language.text import Row, TextCodec, load_codec

MAX_DRAWS: Final = 100
REHEARSED_TASKS: Final = 16
FILLER: Final = " a 1"  # its tokens stay apart when it is repeated

Data = Mapping[str, Any]


class Task(NamedTuple):
    """One of the owner's rows. `completion` is what a perfect model writes, or None if the row does not say."""

    row: Row
    prompt: list[int]
    completion: str | None
    answer: list[int]  # the completion's tokens


@dataclass(frozen=True)
class StandIn:
    """A backend without a model, whose answers are empty, or else never end."""

    filler: Tokens = ()

    def generate(self, prompts: Sequence[Tokens], limits: Sequence[int], stop_tokens: Tokens) -> Sequence[Tokens]:
        return [list(islice(cycle(self.filler), limit)) or [stop_tokens[0]] for limit in limits]

    def losses(self, texts: Sequence[Tokens], masks: Sequence[Mask]) -> Sequence[Losses]:
        return [np.ones(sum(mask)) for mask in masks]


@dataclass(frozen=True)
class LanguageTest:
    """The owner's globals, and the settings that creation has derived. An evaluator passes them as literals."""

    names: Mapping[str, Any]
    max_new_tokens: int
    budget: Sequence[int] = ()  # a `Budget`
    shape: Sequence[int] = ()  # the `GraphShape` of a traced model
    prompts: int = 0  # in a round of tasks
    reward_range: Sequence[float] = (0.0, 1.0)
    answer_format: str = "{}"  # turns an answer into a completion that the reward accepts
    has_cache: bool = False  # whether operators run the traced model as a decoder

    @property
    def reward(self) -> Reward | None:
        return find_reward(self.names, self.reward_range)

    @property
    def graph(self) -> GraphShape | None:
        """The shape of a traced model that takes whole passes, or None for a decoder."""
        if self.has_cache or not self.shape:
            return None
        return GraphShape(self.shape[0], self.shape[1], bool(self.shape[2]))

    @property
    def has_own_evaluate(self) -> bool:
        return "evaluate" in self.names

    @property
    def is_exact(self) -> bool:
        """Whether a task's score is that the model writes exactly its answer."""
        return self.reward is None and not self.has_own_evaluate

    @property
    def ends_with_answer(self) -> bool:
        """Whether a text ends where the right answer would, because a traced model's cost grows with its width."""
        return self.is_exact and self.graph is not None

    def evaluate(self, call: Callable[..., Any], rng: np.random.Generator, data: Data) -> Any:
        """Score a round on the model that `call` runs."""
        codec = load_codec(data)
        if self.is_exact and self.graph and self.graph.is_causal:  # one pass over the prompt and the answer decides
            tasks = self.draw(rng, self.prompts, codec)
            return self._match(GraphBackend(call, self.graph), tasks, codec.settings.stop_tokens)
        return self.run(self.open_model(codec, self.connect(call)), rng, codec)

    def connect(self, call: Callable[..., Any]) -> Backend:
        return GraphBackend(call, self.graph) if self.graph else DecoderBackend(call)

    def open_model(self, codec: TextCodec, backend: Backend) -> LanguageModel:
        return LanguageModel(codec, backend, Budget(*self.budget), self.max_new_tokens, self.graph)

    def run(self, model: LanguageModel, rng: np.random.Generator, codec: TextCodec) -> Any:
        """Return the result of the owner's `evaluate`, or each task's score."""
        if self.has_own_evaluate:
            return self.names["evaluate"](model, rng)
        tasks = self.draw(rng, self.prompts, codec)
        answers = model.generate_tokens(
            [task.prompt for task in tasks], self.shape[1] if self.ends_with_answer else None
        )
        return np.array([self.score(task, tokens, codec) for task, tokens in zip(tasks, answers, strict=True)])

    def score(self, task: Task, tokens: Tokens, codec: TextCodec) -> float:
        text = codec.decode(tokens)
        if reward := self.reward:
            return reward.score(task.row, text, tokens)
        has_ended = len(tokens) == self.max_new_tokens or any(token in codec.settings.stop_tokens for token in tokens)
        return float(has_ended and text == task.completion)

    def draw(self, rng: np.random.Generator, count: int, codec: TextCodec) -> list[Task]:
        """Return new tasks. A rare one that is too long is replaced, whatever the model."""
        found: list[Task] = []
        for _ in range(MAX_DRAWS):
            tasks = (self.encode(row, codec) for row in self.names["tasks"](rng, count - len(found)))
            found += filter(self._fits, tasks)
            if len(found) >= count:
                return found[:count]
        raise ValueError("tasks(rng, n) returns too few tasks that are short enough")

    def encode(self, row: Row, codec: TextCodec) -> Task:
        prompt, completion = codec.encode_prompt(row["prompt"], row), self.write_completion(row)
        if completion is None:
            return Task(row, prompt, None, [])
        whole = codec.encode_prompt(row["prompt"], row, continuation=completion)
        is_joined = whole[: len(prompt)] == prompt  # alone, the answer's first word might get a leading space
        return Task(row, prompt, completion, whole[len(prompt) :] if is_joined else codec.encode(completion))

    def write_completion(self, row: Row) -> str | None:
        """Return what a perfect model writes. An exact test always wants the answer."""
        if not self.is_exact and (completion := row.get("completion")) is not None:
            return completion if isinstance(completion, str) else str(completion[-1]["content"])
        return self.answer_format.format(row["answer"]) if "answer" in row else None

    def count_tokens(self, task: Task) -> int:
        """Return the length of the text that a task may need."""
        new_tokens = self.count_decided(task) if self.ends_with_answer else self.max_new_tokens
        return len(task.prompt) + new_tokens

    def count_decided(self, task: Task) -> int:
        """Return how many tokens a right answer takes. At the limit, it needs no stop token."""
        return min(len(task.answer) + 1, self.max_new_tokens)

    def list_rows(self, rng: np.random.Generator, count: int, data: Data) -> list[Row]:
        """Return rows for TRL's trainers, with a `completion` if the right one is known."""
        if self.has_own_evaluate:
            return list(self.names["tasks"](rng, count))
        return [
            task.row if task.completion is None else {**task.row, "completion": _complete(task)}
            for task in self.draw(rng, count, load_codec(data))
        ]

    def list_examples(self, call: Callable[..., Any], rng: np.random.Generator, count: int, data: Data) -> list[Row]:
        """Return some prompts with the right answers and the model's."""
        codec = load_codec(data)
        tasks = self.draw(rng, count, codec)
        room = [min(self.max_new_tokens, Budget(*self.budget).length - len(task.prompt)) for task in tasks]
        answers = self.connect(call).generate([task.prompt for task in tasks], room, codec.settings.stop_tokens)
        return [
            {"prompt": _show(task.row["prompt"]), "answer": task.completion or "", "completion": codec.decode(tokens)}
            for task, tokens in zip(tasks, answers, strict=True)
        ]

    def rehearse(self, rng: np.random.Generator, data: Data) -> list[float]:
        """Return the test's values without a model, for right, empty and endless answers. Exceptions propagate."""
        codec = load_codec(data)
        if self.has_own_evaluate:
            models = (self.open_model(codec, StandIn(filler)) for filler in ((), codec.encode(FILLER)))
            return [value for model in models for value in _list_values(self.run(model, rng, codec))]
        reward, values = self.reward, []
        for task in self.draw(rng, REHEARSED_TASKS, codec):
            texts = [task.completion or FILLER, ""]
            tokens = [[*codec.encode(text), codec.settings.stop_tokens[0]] for text in texts]
            values += reward.call(task.row, texts, tokens) if reward else [float(sum(task.prompt + task.answer))]
        return values

    def generate(self, rng: np.random.Generator, count: int, data: Data) -> tuple[Any, Any, Any]:
        """Return a traced model's two inputs, and the right token at each place, for training with cross entropy."""
        codec, (width, count_of_places, _) = load_codec(data), self.shape
        texts, places, targets = [], [], []
        for task in self.draw(rng, count, codec):
            text = [*task.prompt, *task.answer, codec.settings.stop_tokens[0]][: width + 1]
            chosen = np.resize(rng.permutation(np.arange(len(task.prompt) - 1, len(text) - 1)), count_of_places)
            texts.append(text[:width] + [0] * (width - len(text)))
            places.append(chosen)
            targets.append(np.array(text)[chosen + 1])
        return np.array(texts), np.array(places), np.array(targets)

    def _fits(self, task: Task) -> bool:
        if not task.prompt or self.count_tokens(task) > Budget(*self.budget).length:
            return False
        if self.is_exact and len(task.answer) > self.max_new_tokens:
            return False
        return not self.ends_with_answer or self.count_decided(task) <= self.shape[1]

    def _match(self, backend: GraphBackend, tasks: Sequence[Task], stop_tokens: Tokens) -> Any:
        """Return whether greedy generation would write exactly each answer's tokens, and then stop."""
        texts = [[*task.prompt, *task.answer, stop_tokens[0]][: self.count_tokens(task)] for task in tasks]
        masks = [[False] * len(task.prompt) + [True] * self.count_decided(task) for task in tasks]
        batch, results = Budget(*self.budget).batch, []
        for start in range(0, len(tasks), batch):
            predicted = backend.predict(texts[start : start + batch], masks[start : start + batch])
            for task, tokens in zip(tasks[start:], predicted, strict=False):
                written, after = tokens[: len(task.answer)], tokens[len(task.answer) :]
                results.append(written == task.answer and all(token in stop_tokens for token in after))
        return np.array(results, float)


def _complete(task: Task) -> Any:
    return to_completion(task.row["prompt"], task.completion or "")


def _show(prompt: Any) -> str:
    return prompt if isinstance(prompt, str) else str(prompt[-1].get("content"))


def _list_values(result: Any) -> list[float]:
    parts = result.values() if isinstance(result, dict) else [result]
    return [value for part in parts for value in np.ravel(np.asarray(part, float)).tolist()]
