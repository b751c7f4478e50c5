"""Checks that an environment which has played thousands of different episodes still plays like a new one.

This finds what only variety advances, such as level replay that starts once every level has a score.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from copy import copy
from dataclasses import dataclass, replace
from itertools import cycle, islice
from typing import Any, Final

from zarathustra.authoring.environments.independence import FORGET, REMEMBERS, Source, compare_sources
from zarathustra.authoring.environments.playing import Player, take_within
from zarathustra.authoring.environments.unseeded import drop_seeds
from zarathustra.core.findings import Finding, Rule

SECONDS: Final = 1.5  # of CPU time
MAX_EPISODES: Final = 20_000
COMPARED_EPISODES: Final = 16
COMPARED_STEPS: Final = 64


@dataclass
class Aged:
    """A source of used environments. The first plays for as long as time allows, and the others as many `episodes`."""

    player: Player
    source: Source
    episodes: int = 0

    @contextmanager
    def __call__(self, attempt: int) -> Iterator[Callable[[], Any]]:
        with self.source(attempt) as make:
            yield lambda: self._age(make())

    def _age(self, env: Any) -> Any:
        actions = cycle(self.player.actions)
        for number in range(self.episodes) or take_within(SECONDS, range(MAX_EPISODES), 1):
            self.episodes = max(self.episodes, number + 1)
            with suppress(Exception):  # an environment may reject a random action in any way
                env.reset(seed=COMPARED_EPISODES + number)
                for action in islice(actions, self.player.steps):
                    if any(env.step(copy(action))[2:4]):
                        break
        return env


def check_aging(player: Player, source: Source) -> Iterator[Finding]:
    """Check that many episodes with random actions do not change the later ones."""
    new = drop_seeds(source, sets_generator=True)  # a seed may restart the state
    # The warm-up makes the last action the same, which sticky actions would repeat.
    comparing = replace(player, steps=min(player.steps, COMPARED_STEPS), warms_up=True)
    if difference := compare_sources(comparing, new, Aged(player, new), range(COMPARED_EPISODES)):
        yield Finding(Rule.DEPENDENT_EPISODES, REMEMBERS.format(subject=difference.subject), FORGET)
