"""Plays numbered episodes and records them. An episode's number decides its seed and its actions.

The global generators of NumPy and Python are seeded before each call of an environment. One that draws from them thus
plays the same episode, whatever else has been played before it or beside it.
"""

import random
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, suppress
from copy import deepcopy
from dataclasses import dataclass, field
from itertools import islice
from typing import Any, Final, Literal

import numpy as np

from zarathustra.authoring.environments.masks import split_mask
from zarathustra.scoring.owner_code.arrays import Array

# A policy maps an observation, a mask and a state to an action and the next state. Both may be None.
Act = Callable[[Any, Array | None, Any, np.random.Generator], tuple[Any, Any]]

SUMMARY_SIZE: Final = 16  # a larger observation is recorded as this many weighted sums
POLICY_EPISODES: Final = 10_000  # the episodes from this number on take the policy's actions
HOLDS: Final = (1, 4, 1, 64)  # steps for which a random action is kept, because jitter alone rarely gets far
WARM_UP_STEPS: Final = 8


@dataclass
class Record:
    """An episode's observations and rewards, and its `ending` or the name of the exception that stopped it."""

    observations: list[Array] = field(default_factory=list)
    rewards: list[float] = field(default_factory=list)
    error: str = ""
    ending: Literal["", "terminated", "truncated"] = ""


Records = dict[int, Record]  # by the episodes' numbers


@dataclass(frozen=True)
class Player:
    """Plays episodes of up to `steps` steps, with a pool of random `actions` or with a `policy`.

    `first_seed` shifts all seeds. With `warms_up`, each episode follows the same few steps, which are not recorded.
    Without `seeds_globals`, the global generators run on, as they do in a round. With `repeats_actions`, all episodes
    take the same random actions.
    """

    actions: Sequence[Any]
    policy: Act
    steps: int
    first_seed: int = 0
    warms_up: bool = False
    seeds_globals: bool = True
    repeats_actions: bool = False

    def play_in_turn(self, env: Any, numbers: Iterable[int]) -> Records:
        """Play episodes one after the other in one environment, as a training loop does."""
        records: Records = {}
        for number in numbers:
            records |= self._play_together({number: env})
        return records

    def play_side_by_side(self, make: Callable[[], Any], numbers: Iterable[int], copies: int) -> Records:
        """Play each episode in a new environment, `copies` at a time."""
        records: Records = {}
        remaining = iter(numbers)
        while group := list(islice(remaining, copies)):
            with ExitStack() as stack:
                records |= self._play_together({number: stack.enter_context(closing(make())) for number in group})
        return records

    def _play_together(self, envs: Mapping[int, Any]) -> Records:
        records = {number: Record() for number in envs}
        running = [self._iter_steps(env, number, records[number]) for number, env in envs.items()]
        while running:
            running = [episode for episode in running if next(episode, False)]
        return records

    def _iter_steps(self, env: Any, number: int, record: Record) -> Iterator[bool]:
        """Play an episode, and yield True before each step."""
        action_seed = 0 if self.repeats_actions else number
        seed, rng, state = self.first_seed + number, np.random.default_rng(action_seed), None
        try:
            if self.warms_up:
                self._warm_up(env, number)
            self._seed_globals(seed, 0)
            observation, _ = env.reset(seed=seed)
            record.observations.append(summarize_observation(observation))
            for step in range(self.steps):
                yield True
                if number >= POLICY_EPISODES:
                    action, state = self.policy(*split_mask(observation), state, rng)
                elif step % HOLDS[action_seed % len(HOLDS)] == 0:
                    action = self.actions[int(rng.integers(len(self.actions)))]
                self._seed_globals(seed, step + 1)
                observation, reward, terminated, truncated, _ = env.step(deepcopy(action))
                record.observations.append(summarize_observation(observation))
                record.rewards.append(float(reward))
                if terminated or truncated:
                    record.ending = "truncated" if truncated else "terminated"
                    return
        except Exception as error:  # noqa: BLE001  (an environment may reject a random action in any way)
            record.error = type(error).__name__

    def _seed_globals(self, seed: int, step: int) -> None:
        if self.seeds_globals:
            seed_globals(seed, step)

    def _warm_up(self, env: Any, number: int) -> None:
        if number % 3 == 0:  # a constant number of extra resets would hide a counter with a matching period
            env.reset(seed=0)
        seed_globals(0, 0)
        env.reset(seed=0)
        with suppress(Exception):  # the environment may reject the action
            for _ in range(min(WARM_UP_STEPS, self.steps)):
                if any(env.step(deepcopy(self.actions[0]))[2:4]):
                    return


def seed_globals(seed: int, step: int) -> None:
    mixed = (seed * 1_000_003 + step) % 2**32
    np.random.seed(mixed)
    random.seed(mixed + 2**32)  # both are Mersenne Twisters, which must not draw the same numbers


def summarize_observation(observation: Any) -> Array:
    """Return a few finite numbers that change with any part of an observation, as a model in float32 sees it."""
    values = _flatten(observation)
    if not np.isfinite(values).all():
        values = np.nan_to_num(values)
    if values.size <= SUMMARY_SIZE:
        return values.astype(float)
    rows = np.zeros((-(-values.size // SUMMARY_SIZE), SUMMARY_SIZE))
    rows.flat[: values.size] = values
    sums: Array = np.linspace(1, 2, len(rows)) @ rows
    return sums


def _flatten(observation: Any) -> Array:
    if isinstance(observation, Mapping):
        observation = tuple(observation[key] for key in sorted(observation))
    if isinstance(observation, tuple):
        return np.concatenate([_flatten(part) for part in observation])
    return np.asarray(observation, np.float32).ravel()


def take_within[T](seconds: float, items: Iterable[T], at_least: int) -> Iterator[T]:
    """Yield items until their consumer has used this much CPU time."""
    started = time.thread_time()
    for taken, item in enumerate(items):
        if taken >= at_least and time.thread_time() - started > seconds:
            return
        yield item
