"""The code that a text project adds to the owner's file: a byte-level BPE tokenizer, and greedy generation.

Everything after this docstring is copied into the published evaluator. Its names start with an underscore, so that they
leave the owner's alone.
"""

import json as _json
import re as _re
from collections.abc import Callable as _Callable
from itertools import pairwise as _pairwise
from typing import Any as _Any
from typing import NamedTuple as _NamedTuple

import numpy as _np

_MAX_DRAWS = 100
# TRL passes these keywords to a reward function. Operators train nothing, and keep no logs.
_TRAINER_KEYWORDS = {"trainer_state": None, "log_metric": lambda *_, **__: None, "log_extra": lambda *_, **__: None}


class _Tokenizer:
    """Byte-level BPE. Its patterns spell out their character classes, so no result depends on Unicode's version."""

    def __init__(self, data: _Any) -> None:
        table = _json.loads(bytes(data["tokenizer.table"]))
        self.start, self._added, self._byte_tokens = table["start"], table["added"], table["bytes"]
        self._split, self._find_words = _re.compile(table["split"]).split, _re.compile(table["words"]).findall
        self._spellings, self._ends = bytes(data["tokenizer.spellings"]), data["tokenizer.ends"]
        firsts, seconds, self._merged = data["tokenizer.merges"].tolist()
        self._ranks = {pair: rank for rank, pair in enumerate(zip(firsts, seconds, strict=True))}

    def encode(self, text: str) -> list[int]:
        tokens = []
        for part in filter(None, self._split(text)):
            if part in self._added:
                tokens.append(self._added[part])
            else:
                tokens += [token for word in self._find_words(part) for token in self._encode_word(word)]
        return tokens

    def decode(self, tokens: list[int]) -> str:
        """Return the text without special tokens. A model can have more outputs than there are tokens."""
        known = [token for token in tokens if token + 1 < len(self._ends)]
        spelled = b"".join(self._spellings[self._ends[token] : self._ends[token + 1]] for token in known)
        return spelled.decode(errors="replace")

    def _encode_word(self, word: str) -> list[int]:
        tokens = [self._byte_tokens[byte] for byte in word.encode() if self._byte_tokens[byte] is not None]
        while ranked := [(self._ranks[pair], at) for at, pair in enumerate(_pairwise(tokens)) if pair in self._ranks]:
            rank, at = min(ranked)
            tokens[at : at + 2] = [self._merged[rank]]
        return tokens


class _Task(_NamedTuple):
    row: dict[str, _Any]
    prompt: list[int]
    answer: list[int]  # the tokens of the owner's completion


class _TextTest(_NamedTuple):
    """A round of text tasks. A model call takes `width` tokens of each text, and returns logits at `places` of them."""

    tasks: _Callable[..., _Any]
    reward: _Callable[..., _Any] | None
    prompts: int
    texts_in_call: int
    width: int
    places: int
    max_new_tokens: int
    stop_tokens: list[int]
    is_causal: bool = False  # proven, for all weights, so the model's input may contain the answer
    answer_format: str = "{}"  # turns an answer into a completion that `reward` accepts
    trainer_keywords: tuple[str, ...] = ()  # those that `reward` takes

    def evaluate(self, model: _Any, rng: _Any, data: _Any) -> _Any:
        tokenizer = _Tokenizer(data)
        tasks = self.draw(rng, self.prompts, tokenizer)
        if self.reward is None:
            return self.match(model, tasks)
        pairs = zip(tasks, self.complete(model, tasks), strict=True)
        return _np.array([self.score(task.row, tokenizer.decode(tokens), tokens) for task, tokens in pairs])

    def draw(self, rng: _Any, count: int, tokenizer: _Tokenizer) -> list[_Task]:
        """Return new tasks. A rare one that is too long is replaced, whatever the model."""
        found: list[_Task] = []
        for _ in range(_MAX_DRAWS):
            for row in self.tasks(rng, count - len(found)):
                task = self.encode(row, tokenizer)
                if task.prompt and self._fits(task):
                    found.append(task)
            if len(found) >= count:
                return found[:count]
        raise ValueError("tasks(rng, n) returns too few tasks that are short enough")

    def encode(self, row: dict[str, _Any], tokenizer: _Tokenizer) -> _Task:
        prompt = tokenizer.start + tokenizer.encode(row["prompt"])
        return _Task(row, prompt, tokenizer.encode(self.write_completion(row)))

    def write_completion(self, row: dict[str, _Any]) -> str:
        """Return what a perfect model writes. Without `reward`, that is always the answer."""
        if self.reward is not None and "completion" in row:
            return str(row["completion"])
        return self.answer_format.format(row["answer"])

    def match(self, model: _Any, tasks: list[_Task]) -> _Any:
        """Return whether greedy generation writes exactly each answer, and then stops."""
        if self.is_causal:  # one pass over the prompt and the answer decides that
            texts = [task.prompt + task.answer for task in tasks]
            predicted = self._predict(model, texts, [len(task.prompt) - 1 for task in tasks])
        else:
            predicted = self._replace(max_new_tokens=self.places).complete(model, tasks)
        results = []
        for task, tokens in zip(tasks, predicted, strict=True):
            length = len(task.answer)
            is_right = tokens[:length] == task.answer
            results.append(is_right and (length == self.max_new_tokens or tokens[length] in self.stop_tokens))
        return _np.array(results, float)

    def complete(self, model: _Any, tasks: list[_Task]) -> list[list[int]]:
        """Return the greedy completions, with one pass over the whole text for each new token."""
        texts = unfinished = [list(task.prompt) for task in tasks]
        for _ in range(self.max_new_tokens):
            predicted = self._predict(model, unfinished, [len(text) - 1 for text in unfinished])
            for text, tokens in zip(unfinished, predicted, strict=True):
                text.append(tokens[0])
            unfinished = [text for text in unfinished if text[-1] not in self.stop_tokens and len(text) <= self.width]
        return [text[len(task.prompt) :] for text, task in zip(texts, tasks, strict=True)]

    def score(self, row: dict[str, _Any], completion: str, tokens: list[int]) -> float:
        """Return a reward from 0 to 1. A text on which the verifier fails is wrong, and must not cost the bond."""
        try:
            reward = float(self.call_reward(row, [completion], [tokens])[0] or 0)
        except MemoryError:  # it depends on the machine
            raise
        except Exception:  # noqa: BLE001
            return 0.0
        return min(reward, 1.0) if reward > 0 else 0.0  # NaN is not above 0

    def call_reward(self, row: dict[str, _Any], completions: list[str], tokens: list[list[int]]) -> _Any:
        """Call the owner's function on completions of one prompt, as TRL's GRPOTrainer does."""
        names = [name for name in row if name not in ("prompt", "completion", "completion_ids")]
        keywords: dict[str, _Any] = {name: [row[name]] * len(completions) for name in names}
        keywords.update({name: _TRAINER_KEYWORDS[name] for name in self.trainer_keywords})
        prompts = [row["prompt"]] * len(completions)
        reward: _Any = self.reward
        return reward(prompts=prompts, completions=completions, completion_ids=tokens, **keywords)

    def generate(self, rng: _Any, count: int, data: _Any) -> tuple[_Any, _Any, _Any]:
        """Return the model's two inputs, and the right token at each place, for training with cross entropy."""
        texts, places, targets = [], [], []
        for task in self.draw(rng, count, _Tokenizer(data)):
            text = [*task.prompt, *task.answer, self.stop_tokens[0]][: self.width + 1]
            answer_places = _np.arange(len(task.prompt) - 1, len(text) - 1)
            chosen = _np.resize(rng.permutation(answer_places), self.places)
            texts.append(self._pad(text))
            places.append(chosen)
            targets.append(_np.array(text)[chosen + 1])
        return _np.array(texts), _np.array(places), _np.array(targets)

    def _fits(self, task: _Task) -> bool:
        if self.reward is not None:
            return len(task.prompt) + self.max_new_tokens - 1 <= self.width
        decided_tokens = min(len(task.answer) + 1, self.max_new_tokens)  # the stop token is needless at the limit
        fits_call = decided_tokens <= self.places and len(task.prompt) + decided_tokens - 1 <= self.width
        return fits_call and len(task.answer) <= self.max_new_tokens

    def _predict(self, model: _Any, texts: list[list[int]], first_places: list[int]) -> list[list[int]]:
        """Return the likeliest token after each of a text's places, from its first one on."""
        predicted = []
        for start in range(0, len(texts), self.texts_in_call):
            batch = slice(start, start + self.texts_in_call)
            places = _np.add.outer(first_places[batch], _np.arange(self.places)).clip(max=self.width - 1)
            predicted += model(_np.array([self._pad(text) for text in texts[batch]]), places).argmax(-1).tolist()
        return predicted

    def _pad(self, text: list[int]) -> list[int]:
        """Pad on the right, which a causal model cannot see, and which leaves every token's position as it is."""
        return text[: self.width] + [0] * (self.width - len(text))
