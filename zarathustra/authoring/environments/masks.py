"""Action masks, which an environment declares as sb3-contrib expects: with a method `action_masks()`."""

from collections.abc import Callable
from typing import Any, Final, NamedTuple

import numpy as np

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.scoring.owner_code.arrays import Array

METHOD: Final = "action_masks"
READ_MASK: Final = f'np.array(env.get_wrapper_attr("{METHOD}")(), bool).ravel()'  # in an evaluator


class Masked(NamedTuple):
    """An observation, and the mask of the choices that are legal after it."""

    observation: Any
    mask: Array


def split_mask(seen: Any) -> tuple[Any, Array | None]:
    """Return the observation and the mask that `LegalActions` shows. Any other environment's mask is None."""
    return seen if isinstance(seen, Masked) else (seen, None)


def has_masks(env: Any) -> bool:
    """Return whether an environment has discrete actions, and says which of them are legal."""
    return not hasattr(env.action_space, "low") and bool(env.has_wrapper_attr(METHOD))


def list_choices(space: Any) -> list[int]:
    """Return the number of choices for each part of a discrete action. A switch has two: off and on."""
    if hasattr(space, "nvec"):
        return [int(count) for count in space.nvec.flat]
    return [2] * int(np.prod(space.shape)) if space.shape else [int(space.n)]


def read_mask(env: Any, space: Any) -> Array:
    """Return an environment's current mask. Raises Invalid unless it has a flag for each choice."""
    mask, size = np.array(env.get_wrapper_attr(METHOD)(), bool).ravel(), sum(list_choices(space))
    if mask.size != size:
        why = f"`{METHOD}()` returns {mask.size} flags, but the actions {space} need {size}: one for each choice"
        raise Invalid(Reason.BAD_SHAPE, why)
    return mask


class LegalActions:
    """An environment for the checks, which play random actions. It replaces an illegal choice by a legal one.

    Its observations are `Masked`, so that comparing two episodes compares their masks too.
    """

    def __init__(self, env: Any, action_space: Any) -> None:
        self._env, self.action_space = env, action_space
        self._borders = np.cumsum(list_choices(action_space))[:-1]
        self._mask: Array = np.zeros(0, bool)

    @property
    def np_random(self) -> Any:
        return self._env.np_random

    @np_random.setter
    def np_random(self, generator: Any) -> None:
        self._env.np_random = generator

    def reset(self, seed: int | None = None) -> tuple[Masked, Any]:
        observation, info = self._env.reset(seed=seed)
        self._mask = read_mask(self._env, self.action_space)
        return Masked(observation, self._mask), info

    def step(self, action: Any) -> tuple[Any, ...]:
        observation, reward, terminated, truncated, info = self._env.step(self._make_legal(action))
        if not (terminated or truncated):  # the library never asks for the mask of a finished episode
            self._mask = read_mask(self._env, self.action_space)
        return Masked(observation, self._mask), reward, terminated, truncated, info

    def close(self) -> None:
        self._env.close()

    def _make_legal(self, action: Any) -> Any:
        start = getattr(self.action_space, "start", 0)
        choices = np.ravel(action - start).astype(int)
        for part, mask in enumerate(np.split(self._mask, self._borders)):
            if not mask[choices[part]] and (legal := np.flatnonzero(mask)).size:
                choices[part] = legal[choices[part] % legal.size]
        return (start + choices.reshape(np.shape(action))).astype(np.asarray(action).dtype)[()]


def apply_masks(make: Callable[[], Any], masked_space: Any) -> Callable[[], Any]:
    """Return a function that builds `LegalActions` for this action space, or `make` itself if the space is None."""
    return make if masked_space is None else lambda: LegalActions(make(), masked_space)
