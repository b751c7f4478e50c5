"""Checks that an environment stays the same for a good player, however long it is played.

A curriculum waits for many successes, or for many steps. So this check searches for a good episode, and replays its
seed and actions again and again in one environment, which needs no call to a model. Then it moves ahead whatever has
counted those episodes. A correct environment repeats the episode every time. Playing may never take a counter that far,
so a change after that step is only an objection.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import closing
from copy import copy
from dataclasses import dataclass
from functools import partial
from itertools import takewhile
from math import inf
from typing import Any, Final

import numpy as np

from zarathustra.authoring.environments.counters import advance_iterator, find_counters, find_iterators, skip_ahead
from zarathustra.authoring.environments.differences import are_equal, compare_records, list_differences
from zarathustra.authoring.environments.independence import KEEP_CURRICULUM_OUT, Source
from zarathustra.authoring.environments.masks import split_mask
from zarathustra.authoring.environments.playing import (
    HOLDS,
    WARM_UP_STEPS,
    Player,
    Record,
    Records,
    seed_globals,
    summarize_observation,
    take_within,
)
from zarathustra.authoring.environments.unseeded import drop_seeds
from zarathustra.core.findings import Finding, Rule

SECONDS: Final = 0.3  # of CPU time, for each of the first episodes, their improvement and the replays
MAX_EPISODES: Final = 1024
LAST_STEPS: Final = 16  # in which an episode that ends too early has usually made its mistake
# Counters skip to each of these. Zero ends a countdown, and the others are multiples of most round periods.
COUNTER_SIZES: Final = (0, 3_000, 300_000, 30_000_000)
# Chance alone gives the same change this often in at most one of 4**6 environments with an unseeded generator.
CONFIRMATIONS: Final = 6
CHANGES: Final = (
    "The environment gives other {subject} for the same seed and actions {when}, as it does with a curriculum. "
    "Operators build a new environment for each round, so you would pay for its first episodes only."
)

Choose = Callable[[int, Any], Any]  # returns the action for a step's number and its observation


@dataclass(frozen=True)
class Episode:
    """A seed and actions, and the record of playing them, which has only the first and the last observation."""

    seed: int
    actions: Sequence[Any]
    record: Record

    @property
    def score(self) -> float:
        return -inf if self.record.error else sum(self.record.rewards)


@dataclass(frozen=True)
class Change:
    """An episode's record in a new environment, and its other record after some replays."""

    expected: Record
    found: Record
    replays: int

    def matches(self, other: "Change") -> bool:
        differs = compare_records(self.expected, other.expected) or compare_records(self.found, other.found)
        return self.replays == other.replays and not differs


def check_replays(player: Player, source: Source) -> Iterator[Finding]:
    """Check that an episode stays the same after many good ones."""
    # A seed may restart a curriculum. But without one, an environment with a generator of its own repeats nothing.
    for open_source in (drop_seeds(source, sets_generator=True), source):
        replays = Replays(player, open_source, _search(player, open_source))
        change = replays.find_change(0, take_within(SECONDS, range(1, 1 + MAX_EPISODES), 2))
        if change and replays.confirms(change):
            when = f"after {change.replays:,} episodes with a return of {sum(change.expected.rewards):.4g}"
            subject = compare_records(change.expected, change.found)
            yield Finding(Rule.DEPENDENT_EPISODES, CHANGES.format(subject=subject, when=when), KEEP_CURRICULUM_OUT)
            return
        yield from (objections := list(replays.check_counters()))
        if objections or not change:
            return


@dataclass(frozen=True)
class Replays:
    """Plays one episode again and again in an environment of `source`."""

    player: Player
    source: Source
    episode: Episode

    def find_change(self, attempt: int, numbers: Iterable[int]) -> Change | None:
        with self.source(attempt) as make, closing(make()) as env:
            expected = self._replay_after_warm_up(env)
            for number in numbers:
                # A warm-up would end a streak of wins, so there is none until the episode has changed.
                if compare_records(expected, self._replay(env)):
                    found = self._replay_after_warm_up(env)
                    if compare_records(expected, found):
                        return Change(expected, found, number)
        return None

    def confirms(self, change: Change) -> bool:
        """Return whether the same change comes at the same time, whatever the environment's own generators draw."""
        repeats = (self.find_change(attempt, range(1, 1 + change.replays)) for attempt in range(1, 1 + CONFIRMATIONS))
        return all(repeat and repeat.matches(change) for repeat in repeats)

    def check_counters(self) -> Iterator[Finding]:
        """Compare two environments that have played the same, of which one has skipped ahead."""
        names, skipped = self._replay_with_counters(skips=True)
        if not names:
            return
        _, expected = self._replay_with_counters(skips=False)
        # An error shows only that a counter cannot get so far, as with an index into a buffer.
        found = dict(takewhile(lambda item: not item[1].error, skipped.items()))
        subjects = list_differences(expected, found)
        if subjects and are_equal(expected, self._replay_with_counters(skips=False)[1]):
            listed = ", ".join(f"`{name}`" for name in sorted(names))
            message = CHANGES.format(subject=subjects[0], when=f"once its counters ({listed}) are far ahead")
            yield Finding(Rule.LATE_CURRICULUM, message, KEEP_CURRICULUM_OUT)

    def _replay_with_counters(self, *, skips: bool) -> tuple[set[str], Records]:
        """Return the names of the counters, and the episode's record at each of their sizes."""
        records = {}
        with self.source(0) as make, closing(make()) as env:
            counters = find_counters(env, partial(self._replay, env))
            # If the episode varies by itself, an iterator may only supply its noise.
            is_repeatable = not compare_records(self._replay(env), self._replay(env))
            iterators = find_iterators(env) if is_repeatable else []
            names = {counter.name for counter in counters} | {name for name, _ in iterators}
            for size in COUNTER_SIZES if names else ():
                if skips:
                    skip_ahead(env, counters, size)
                    for _, iterator in iterators:
                        advance_iterator(iterator, size)
                self._replay(env)  # the environment may look at its counters only when an episode ends
                records[size] = self._replay(env)
        return names, records

    def _replay(self, env: Any) -> Record:
        actions = self.episode.actions or self.player.actions
        return _play(env, self.episode.seed, _follow(actions), self.player.steps).record

    def _replay_after_warm_up(self, env: Any) -> Record:
        """Sticky actions repeat the previous episode's last action, so make that the same."""
        _play(env, self.episode.seed, _follow(self.player.actions[:1]), min(WARM_UP_STEPS, self.player.steps))
        return self._replay(env)


def _search(player: Player, source: Source) -> Episode:
    """Return the best episode of the policy and of random actions, improved by hill climbing."""
    rng = np.random.default_rng(0)
    with source(0) as make:

        def play(seed: int, choose: Choose) -> Episode:
            with closing(make()) as env:
                return _play(env, seed, choose, player.steps)

        def play_first(seed: int) -> Episode:
            if seed % 2:
                return play(seed, _follow(_draw_actions(player, rng, player.steps)))
            return play(seed, _follow_policy(player, rng))

        best = max(map(play_first, take_within(SECONDS, range(MAX_EPISODES), 2)), key=lambda episode: episode.score)
        for _ in take_within(SECONDS, range(MAX_EPISODES), 0):
            trial = play(best.seed, _follow(_mutate(best.actions, player, rng)))
            best = trial if trial.score >= best.score else best
    return best


def _draw_actions(player: Player, rng: np.random.Generator, steps: int) -> list[Any]:
    hold = rng.choice(HOLDS)
    indexes = rng.integers(len(player.actions), size=1 + steps // hold).repeat(hold)
    return [player.actions[index] for index in indexes[:steps]]


def _mutate(actions: Sequence[Any], player: Player, rng: np.random.Generator) -> list[Any]:
    """Replace some consecutive actions by random ones, and add more in case the episode then lasts longer."""
    earliest = rng.choice([0, max(0, len(actions) - LAST_STEPS)])
    start, length = rng.integers(earliest, 1 + len(actions)), rng.choice([*HOLDS, LAST_STEPS])
    changed = [*actions[:start], *_draw_actions(player, rng, length), *actions[start + length :]]
    return changed + _draw_actions(player, rng, LAST_STEPS)


def _follow_policy(player: Player, rng: np.random.Generator) -> Choose:
    state = None

    def choose(_step: int, observation: Any) -> Any:
        nonlocal state
        action, state = player.policy(*split_mask(observation), state, rng)
        return action

    return choose


def _follow(actions: Sequence[Any]) -> Choose:
    return lambda step, _observation: actions[step % len(actions)]


def _play(env: Any, seed: int, choose: Choose, steps: int) -> Episode:
    actions, record = [], Record()
    seed_globals(seed, 0)
    try:
        observation, _ = env.reset(seed=seed)
        record.observations.append(summarize_observation(observation))
        for step in range(steps):
            actions.append(choose(step, observation))
            observation, reward, terminated, truncated, _ = env.step(copy(actions[-1]))
            record.rewards.append(float(reward))
            if terminated or truncated:
                break
        record.observations.append(summarize_observation(observation))
    except Exception as error:  # noqa: BLE001  (an environment may reject a random action in any way)
        record.error = type(error).__name__
    return Episode(seed, actions, record)
