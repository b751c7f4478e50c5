"""Calls an owner's reward functions as TRL's GRPOTrainer does."""

import inspect
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from math import isnan, nan
from typing import Any, Final

from zarathustra.scoring.language.backends import Tokens
from zarathustra.scoring.language.text import Prompt, Row

# TRL passes these keywords to a reward function. Operators train nothing, and keep no logs.
TRAINER_KEYWORDS: Final[Mapping[str, Any]] = {
    "trainer_state": None,
    "log_metric": lambda *_, **__: None,
    "log_extra": lambda *_, **__: None,
}


@dataclass(frozen=True)
class Reward:
    """The weighted sum of some reward functions, within the range from `low` to `high`."""

    functions: Sequence[Callable[..., Any]]
    weights: Sequence[float]
    low: float
    high: float

    def score(self, row: Row, text: str, tokens: Tokens) -> float:
        """Return one completion's reward. A failure is the worst, or crashing the reward would be the best answer."""
        try:
            (reward,) = self.call(row, [text], [tokens])
        except MemoryError:  # it depends on the machine
            raise
        except Exception:  # noqa: BLE001  (the owner's code may raise anything)
            return self.low
        return min(reward, self.high) if reward > self.low else self.low  # NaN is not above it

    def call(self, row: Row, texts: Sequence[str], tokens: Sequence[Tokens]) -> list[float]:
        """Return the unclipped rewards of one prompt's completions. As in TRL, a function's None adds nothing."""
        columns = [_call_function(function, row, texts, tokens) for function in self.functions]
        if wrong := [len(column) for column in columns if len(column) != len(texts)]:
            raise ValueError(f"the reward returned {wrong[0]} values for {len(texts)} completions")
        return [self._add(values) for values in zip(*columns, strict=True)]

    def _add(self, values: Sequence[Any]) -> float:
        terms = [weight * float(value) for weight, value in zip(self.weights, values, strict=True) if value is not None]
        return nan if not terms or any(map(isnan, terms)) else sum(terms)


def find_reward(names: Mapping[str, Any], value_range: Sequence[float]) -> Reward | None:
    """Return the reward among a file's globals: `reward`, or TRL's `reward_funcs` with any `reward_weights`."""
    if "reward" in names:
        return Reward([names["reward"]], [1.0], *value_range)
    if (found := names.get("reward_funcs")) is None:
        return None
    functions = list(found) if isinstance(found, list | tuple) else [found]
    return Reward(functions, names.get("reward_weights") or [1.0] * len(functions), *value_range)


def to_completion(prompt: Prompt, text: str) -> Prompt:
    """Return an answer in the form of its prompt: as a string, or as the assistant's message."""
    return text if isinstance(prompt, str) else [{"role": "assistant", "content": text}]


def _call_function(function: Callable[..., Any], row: Row, texts: Sequence[str], tokens: Sequence[Tokens]) -> list[Any]:
    parameters = inspect.signature(function).parameters
    takes_all = any(parameter.kind is parameter.VAR_KEYWORD for parameter in parameters.values())
    columns = [name for name in row if name not in ("prompt", "completion", "completion_ids")]
    keywords = {
        **{name: [row[name]] * len(texts) for name in columns},
        **TRAINER_KEYWORDS,
        "prompts": [row["prompt"]] * len(texts),
        "completions": [to_completion(row["prompt"], text) for text in texts],
        "completion_ids": [list(answer) for answer in tokens],
    }
    return list(function(**{name: value for name, value in keywords.items() if takes_all or name in parameters}))
