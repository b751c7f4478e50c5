"""Checks that an episode depends on its seed and its actions alone, because each round starts with new environments.

The checks play the owner's environment and compare records. A counter that changes nothing passes. State that these
episodes never change is left to `replay`, and to the rounds themselves, which reuse their environments.
"""

from collections.abc import Callable, Iterable, Iterator
from contextlib import AbstractContextManager, closing
from dataclasses import replace
from itertools import chain
from typing import Any, Final

from zarathustra.authoring.environments.differences import (
    MIN_NOISY_EPISODES,
    STARTS,
    Difference,
    Play,
    are_equal,
    find_difference,
)
from zarathustra.authoring.environments.playing import POLICY_EPISODES, Player, Records, seed_globals, take_within
from zarathustra.core.findings import Finding, Rule
from zarathustra.core.reasons import Reason

# Opens a function that builds environments. Its argument, an attempt's number, seeds the generators that have no seed.
Source = Callable[[int], AbstractContextManager[Callable[[], Any]]]

SECONDS: Final = 0.2  # of CPU time, for the episodes with random actions, and again for those with the policy's
MAX_EPISODES: Final = 1024
MAX_COPIES: Final = 16
# Sticky actions repeat the previous action, which MinAtar keeps across a reset. That changes only some episodes.
MAX_STICKY_SHARE: Final = 0.4

SEED_EVERYTHING: Final = (
    "In `reset`, call `super().reset(seed=seed)`, draw the start from `self.np_random`, and set all other state again."
)
KEEP_CURRICULUM_OUT: Final = (
    "Keep a curriculum in a wrapper that only your training uses, and give `env` the level that you pay for."
)
FIXED_EPISODES: Final = Finding(
    Rule.FIXED_TEST,
    "The environment plays the same episode for every seed, so a policy could memorize it.",
    SEED_EVERYTHING,
)
REMEMBERS: Final = (
    "The environment gives other {subject} for the same seed and actions when it is new than when it is reused. It "
    "keeps something from its constructor or from earlier episodes, such as a counter, a curriculum, running "
    "statistics or a generator with a fixed seed. Operators build a new one for each round, so you would pay for "
    "its first episodes only."
)
FORGET: Final = (
    f"{SEED_EVERYTHING} {KEEP_CURRICULUM_OUT} If actions should affect later episodes, make the whole sequence one "
    "episode."
)
SHARES_STATE: Final = (
    "Copies of the environment share state, such as a global, a class attribute, a default argument or a generator "
    "with a fixed seed: its {subject} change when episodes run side by side, as they do for operators."
)


def plan_episodes(effort: float = 1) -> Iterator[int]:
    """Yield the numbers of as many episodes as fit the time: first with random actions, then with the policy's."""
    seconds = effort * SECONDS
    with_policy = range(POLICY_EPISODES, POLICY_EPISODES + MAX_EPISODES // 8)
    return chain(take_within(seconds, range(MAX_EPISODES), 2), take_within(seconds, with_policy, 2))


def plan_sample() -> Iterator[int]:
    """Yield the numbers of enough episodes with random actions to compare their averages."""
    return take_within(2 * SECONDS, range(MAX_EPISODES), MIN_NOISY_EPISODES)


def in_turn(player: Player, source: Source) -> Play:
    def play(numbers: Iterable[int], attempt: int) -> Records:
        with source(attempt) as make, closing(make()) as env:
            return player.play_in_turn(env, numbers)

    return play


def side_by_side(player: Player, source: Source, copies: int) -> Play:
    def play(numbers: Iterable[int], attempt: int) -> Records:
        with source(attempt) as make:
            return player.play_side_by_side(make, numbers, copies)

    return play


def compare_sources(player: Player, first: Source, second: Source, numbers: Iterable[int]) -> Difference | None:
    """Play the same episodes in two environments."""
    play_first, play_second = in_turn(player, first), in_turn(player, second)
    expected = play_first(numbers, 0)
    return find_difference(expected, play_second(expected, 0), play_first, play_second)


def check_independence(player: Player, source: Source, episodes_in_round: int) -> Iterator[Finding]:
    """Check that one reused environment plays the same episodes as new ones side by side."""
    copies = min(episodes_in_round, MAX_COPIES)
    if (difference := _compare_reused_with_new(player, source, copies)) is None:
        return
    may_be_sticky = difference.share <= MAX_STICKY_SHARE and STARTS not in difference.subjects
    if may_be_sticky and not _compare_reused_with_new(replace(player, warms_up=True), source, copies):
        return
    if copies > 1 and not _compare_reused_with_new(player, source, 1):
        remedy = "Keep all state in `self`, and draw from `self.np_random`."
        yield Finding(Rule.DEPENDENT_EPISODES, SHARES_STATE.format(subject=difference.subject), remedy)
    else:
        yield Finding(Rule.DEPENDENT_EPISODES, REMEMBERS.format(subject=difference.subject), FORGET)


def _compare_reused_with_new(player: Player, source: Source, copies: int) -> Difference | None:
    reused, new = in_turn(player, source), side_by_side(player, source, copies)
    expected = reused(plan_episodes(), 0)
    # The last episodes have the longest history. The reverse order also exposes a counter that all copies share.
    found = new(take_within(3 * SECONDS, reversed(expected), 4), 0)
    return find_difference(expected, found, reused, new)


def check_variety(player: Player, source: Source) -> Iterator[Finding]:
    """Check that other seeds change some episode."""

    def play(numbers: Iterable[int], attempt: int) -> Records:
        shifted = replace(player, first_seed=2 * POLICY_EPISODES * attempt, seeds_globals=False)
        with source(attempt) as make:
            seed_globals(attempt, 0)  # only once, because the environment may seed them with a constant
            with closing(make()) as env:
                return shifted.play_in_turn(env, numbers)

    for numbers in (range(1), plan_episodes()):  # one episode is usually enough
        expected = play(numbers, 0)
        if not are_equal(expected, play(expected, 1)):
            return
    yield FIXED_EPISODES


def check_published_source(player: Player, original: Source, published: Source) -> Iterator[Finding]:
    """Check that the published source builds an environment that behaves like the owner's."""
    if difference := compare_sources(player, original, published, plan_episodes(effort=0.25)):
        yield Finding(
            Rule.ALTERED_TEST,
            f"The environment behaves differently when it is built from its source alone: its {difference.subject} "
            "change. Your program probably changes an object or a class after defining it.",
            "Make that change inside the function that you pass as `env`.",
            Reason.BAD_ARGUMENT,
        )
