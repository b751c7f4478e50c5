"""Checks that nothing which `step` or `reset` can write reaches a later episode, however well a policy plays.

Playing shows only the state that the owner's model reaches, and a curriculum may start at a score that it never gets.
So this check changes each variable itself, as an earlier episode could have, and plays the same episodes again.
"""

from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from copy import deepcopy
from dataclasses import dataclass, replace
from typing import Any, Final

import numpy as np

from zarathustra.authoring.environments.differences import STARTS, are_equal, list_differences
from zarathustra.authoring.environments.independence import KEEP_CURRICULUM_OUT, MAX_STICKY_SHARE, Source
from zarathustra.authoring.environments.playing import Player, Records, seed_globals
from zarathustra.authoring.environments.sources import opening
from zarathustra.authoring.environments.variables import (
    CONTAINERS,
    MISSING,
    NUMBERS,
    Variable,
    find_holders,
    find_variables,
    list_other_values,
    read_program,
)
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason

EPISODES: Final = 2  # for each value
STICKY_EPISODES: Final = 32
MAX_STEPS: Final = 64
CARRIES_OVER: Final = (
    "the environment keeps `{name}` from one episode to the next: `{function}` can change it, and it affects the "
    "{subject} after a `reset`, as the level of a curriculum does. Operators build a new environment for each round, "
    f"so you would pay for its first episodes only. Set it again in `reset`. {KEEP_CURRICULUM_OUT}"
)


@dataclass(frozen=True)
class Continued:
    """An environment that is already seeded, and whose `reset` gets no seed."""

    env: Any

    def reset(self, seed: int) -> Any:
        del seed
        return self.env.reset()

    def step(self, action: Any) -> Any:
        return self.env.step(action)


@dataclass(frozen=True)
class Experiment:
    """Plays new environments in which one variable is changed: before the first `reset`, or `after_seed`."""

    player: Player
    make: Callable[[], Any]
    variable: Variable
    after_seed: bool

    def read(self, env: Any) -> Any:
        holder = find_holders(env).get(self.variable.path)
        value = holder.read(self.variable.name) if holder else MISSING
        with suppress(Exception):  # a container may hold something that cannot be copied
            return deepcopy(value) if isinstance(value, CONTAINERS) else value
        return MISSING

    @contextmanager
    def building(self, number: int = 0, value: Any = MISSING) -> Iterator[Any]:
        with opening(self.make, 0), closing(self.make()) as env, ExitStack() as stack:
            if self.after_seed:
                seed_globals(number, 0)
                env.reset(seed=number)
            if value is not MISSING and (holder := find_holders(env).get(self.variable.path)):
                original = holder.read(self.variable.name)
                with suppress(AttributeError):  # a frozen object, which the environment cannot write either
                    holder.write(self.variable.name, deepcopy(value))
                    stack.callback(holder.write, self.variable.name, original)  # a class or a global is shared
            yield env

    def play(self, value: Any = MISSING, episodes: int = EPISODES) -> Records:
        records: Records = {}
        for number in range(episodes):
            with self.building(number, value) as env:
                records |= self.player.play_in_turn(Continued(env) if self.after_seed else env, [number])
        return records

    def observe(self, steps: int, value: Any = MISSING) -> tuple[Any, Any]:
        """Return the variable before and after some episodes of up to `steps` steps."""
        with self.building(value=value) as env:
            before = self.read(env)
            replace(self.player, steps=steps).play_in_turn(Continued(env) if self.after_seed else env, range(EPISODES))
            return before, self.read(env)


def require_no_carry_over(player: Player, source: Source, evaluator: str) -> None:
    """Raise Invalid if a variable that the environment can write affects its next episode."""
    player = replace(player, steps=min(player.steps, MAX_STEPS))
    with source(0) as make:
        with closing(make()) as env:
            program = read_program(env, evaluator)
            variables = find_variables(env, program)
        thresholds, influences = program.list_thresholds(), program.find_influences()
        for variable in variables:
            for experiment in _plan_experiments(player, make, variable):
                if subject := _find_effect(experiment, thresholds, is_influence=variable.name in influences):
                    function = experiment.variable.stores[-1].function.node.name
                    why = CARRIES_OVER.format(name=variable.name, function=function, subject=subject)
                    raise Invalid(Reason.BAD_ARGUMENT, why)


def _plan_experiments(player: Player, make: Callable[[], Any], variable: Variable) -> Iterator[Experiment]:
    yield Experiment(player, make, variable, after_seed=False)
    # A seed may restart the variable. If a bare `reset` advances it, `unseeded` has seen that with any policy.
    other_stores = [store for store in variable.stores if store.is_update or not store.depends_on("seed")]
    if other_stores and any(store.depends_on("seed") for store in variable.stores):
        experiment = Experiment(player, make, replace(variable, stores=other_stores), after_seed=True)
        if _are_same(*experiment.observe(steps=0)):
            yield experiment


def _find_effect(experiment: Experiment, thresholds: list[float], *, is_influence: bool) -> str:
    """Return what a variable changes in the next episode, such as "rewards", or "" if nothing."""
    variable = experiment.variable
    first, last = experiment.observe(experiment.player.steps)
    has_changed = not _are_same(first, last)
    if _is_cache(variable, first, has_changed=has_changed):
        return ""
    example = last if first is None or first is MISSING else first
    values = [value for value in list_other_values(example, variable.stores, thresholds) if value is not None]
    expected = experiment.play()
    for value in values:
        # An error shows only that the environment cannot have this value.
        found = {number: record for number, record in experiment.play(value).items() if not record.error}
        if (subjects := list_differences(expected, found)) and are_equal(expected, experiment.play()):
            may_be_sticky = any(not (store.guards or store.is_augmented) for store in variable.stores)
            if not (may_be_sticky and _is_sticky(experiment, value)):
                return subjects[0]
    # The variable may also be read only beyond the gate, as a prize that shrinks whenever it is won.
    if is_influence and values and not has_changed and _is_never_restored(variable, first):
        changed, after_reset = experiment.observe(steps=0, value=values[0])
        if _are_same(changed, after_reset) and not _are_same(changed, first):
            return "observations, rewards or ending"
    return ""


def _is_cache(variable: Variable, first: Any, *, has_changed: bool) -> bool:
    """Return whether a variable is a table or a buffer, or is filled once, so that other values would be corrupt.

    `independence` has compared episodes before and after such a change.
    """
    if isinstance(first, CONTAINERS):
        assigned = [store for store in variable.stores if store.is_element and not store.is_update]
        is_partly_reset = any(store.function.node.name == "reset" for store in assigned)
        return is_partly_reset or (has_changed and not variable.is_updated)
    is_number = isinstance(first, NUMBERS) and not isinstance(first, bool)
    is_lazy = any(store.tests_itself for store in variable.stores)
    return has_changed and is_lazy and not is_number and not variable.is_updated


def _is_never_restored(variable: Variable, first: Any) -> bool:
    """Return whether each store builds on the old value, or flips a flag for good."""
    if not isinstance(first, NUMBERS + CONTAINERS):
        return False
    is_latch = isinstance(first, bool) and len(variable.stores) == 1 and variable.stores[0].tests_itself
    return is_latch or all(store.is_update for store in variable.stores)


def _is_sticky(experiment: Experiment, value: Any) -> bool:
    subjects = list_differences(experiment.play(episodes=STICKY_EPISODES), experiment.play(value, STICKY_EPISODES))
    return STARTS not in subjects and len(subjects) <= MAX_STICKY_SHARE * STICKY_EPISODES


def _are_same(first: Any, second: Any) -> bool:
    try:
        np.testing.assert_equal(first, second)
    except (AssertionError, TypeError, ValueError):
        return False
    return True
