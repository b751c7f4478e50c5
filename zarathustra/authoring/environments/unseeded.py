"""Checks that seeded episodes are of the same kind as those that follow an unseeded `reset`.

Each round starts with seeded episodes, but a library such as Stable-Baselines3 seeds only the first of thousands.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from typing import Any, Final

import numpy as np

from zarathustra.authoring.environments.differences import AVERAGES, are_equal, find_shifts, list_differences
from zarathustra.authoring.environments.independence import SEED_EVERYTHING, Source, in_turn, plan_episodes, plan_sample
from zarathustra.authoring.environments.playing import POLICY_EPISODES, Player, seed_globals
from zarathustra.core.findings import Finding, Rule
from zarathustra.scoring.owner_code.randomness import restoring_randomness

SEED_CHANGES_EPISODES: Final = (
    "The environment gives other {subject} when `reset` gets a seed than when it gets none. A seed probably restarts "
    "a counter, or selects a special case. Operators seed it again in every round, but a training loop only once, so "
    "you would pay for other episodes than you see."
)


@dataclass
class Unseeded:
    """An environment whose episodes start with an unseeded `reset`, after one with a seed from `seeds`.

    With `sets_generator`, `np_random` gets the state that the episode's own seed would give it. With `restarts`, a
    seeded `reset` precedes every episode, and otherwise only the first.
    """

    env: Any
    seeds: np.random.Generator
    sets_generator: bool
    restarts: bool
    is_seeded: bool = False

    def reset(self, seed: int) -> Any:
        if self.restarts or not self.is_seeded:
            self.is_seeded, other_seed = True, int(self.seeds.integers(2**31))
            with restoring_randomness():  # the global generators are already seeded for the episode
                seed_globals(other_seed, 0)
                self.env.reset(seed=other_seed)
        if self.sets_generator:
            self.env.np_random = np.random.default_rng(seed)
        return self.env.reset()

    def step(self, action: Any) -> Any:
        return self.env.step(action)

    def close(self) -> None:
        self.env.close()


def check_unseeded_resets(player: Player, source: Source) -> Iterator[Finding]:
    """Check that a seed does nothing but seed generators."""
    seeded = in_turn(player, source)(plan_episodes(effort=0.5), 0)
    unseeded = in_turn(player, drop_seeds(source, sets_generator=True))(seeded, 0)
    if are_equal(seeded, unseeded):
        return
    # The seed reaches something besides `np_random`. If a seeded `reset` changes the episode after it in the same way
    # for every seed, that is no generator. Otherwise it may be one, and only averages can be compared.
    restart = in_turn(player, drop_seeds(source, sets_generator=True, restarts=True))
    restarted = restart(seeded, 0)
    if (subjects := list_differences(unseeded, restarted)) and are_equal(restarted, restart(seeded, 1)):
        yield Finding(Rule.SEED_CHANGES_EPISODES, SEED_CHANGES_EPISODES.format(subject=subjects[0]), SEED_EVERYTHING)
    elif _have_other_averages(player, source):
        yield Finding(Rule.SEED_CHANGES_EPISODES, SEED_CHANGES_EPISODES.format(subject=AVERAGES), SEED_EVERYTHING)


def _have_other_averages(player: Player, source: Source) -> bool:
    """Return whether a statistic of seeded and unseeded episodes clearly differs, and does so again with other seeds.

    All episodes take the same actions. An average over random ones would hide which action earns the reward.
    """
    shifted: Any = True
    for attempt in range(2):
        repeating = replace(player, first_seed=attempt * POLICY_EPISODES, repeats_actions=True)
        seeded = in_turn(repeating, source)(plan_sample(), attempt)
        shifted &= find_shifts(seeded, in_turn(repeating, drop_seeds(source))(seeded, attempt))
        if not shifted.any():
            return False
    return True


def drop_seeds(source: Source, *, sets_generator: bool = False, restarts: bool = False) -> Source:
    """Return a source of the same environments, each wrapped in `Unseeded`."""

    @contextmanager
    def open_unseeded(attempt: int) -> Iterator[Callable[[], Any]]:
        with source(attempt) as make:
            yield lambda: Unseeded(make(), np.random.default_rng(attempt), sets_generator, restarts)

    return open_unseeded
