"""Compares the environment in which a Stable-Baselines3 model was trained with that of the test, by playing both."""

from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from copy import deepcopy
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, Final

from zarathustra.authoring.environments.differences import Play, find_difference
from zarathustra.authoring.environments.independence import in_turn, plan_episodes
from zarathustra.authoring.environments.masks import apply_masks
from zarathustra.authoring.environments.playing import Player, Records
from zarathustra.authoring.environments.sources import opening
from zarathustra.authoring.environments.wrappers import list_wrappers
from zarathustra.converters.modules.vec_envs import find_changes, is_wrapped_in
from zarathustra.core.findings import Finding, Rule

IF_MEANT: Final = (
    "If you mean to test in another environment than you trained in, set `differs_from_training` of `episodes` "
    "(--differs-from-training)."
)


@dataclass(frozen=True)
class _FirstEnvironment:
    """The first environment of a vectorized one, which may live in another process."""

    venv: Any

    def reset(self, seed: int) -> Any:
        return self.venv.env_method("reset", seed=seed, indices=0)[0]

    def step(self, action: Any) -> Any:
        return self.venv.env_method("step", action, indices=0)[0]

    def get_wrapper_attr(self, name: str) -> Callable[[], Any]:
        return lambda: self.venv.env_method(name, indices=0)[0]

    def close(self) -> None:
        """Leave it open for the owner."""


def check_vectorized_wrappers(model: Any) -> Iterator[Finding]:
    """Check that no wrapper of the model's vectorized environment changes what the test passes unchanged."""
    for name, subject in find_changes(model):
        yield Finding(
            Rule.DIFFERS_FROM_TRAINING,
            f"The model's wrapper {name} changes its {subject}, and operators do not run it.",
            f"Do the same with a Gymnasium wrapper in `env`, and train the model on that. {IF_MEANT}",
        )


def compare_with_training(
    model: Any, make: Callable[[], Any], player: Player, masked_space: Any
) -> tuple[bool, list[Finding]]:
    """Return whether the model's environment could be played, and a finding if it differs from that of `make`."""
    if model.get_env() is None:
        return False, []
    venv = model.get_env().unwrapped
    # Like VecNormalize's scaling of rewards, this only helps the optimizer.
    ignores_rewards = is_wrapped_in(model, "NormalizeReward")

    def borrow() -> _FirstEnvironment:
        model._last_obs = None  # so that `learn` starts a new episode
        return _FirstEnvironment(venv)

    def play_with(build: Callable[[], Any]) -> Play:
        play = in_turn(player, partial(opening, apply_masks(build, masked_space)))
        return _without_rewards(play) if ignores_rewards else play

    play_test, difference = play_with(make), None
    expected = _drop_failures(play_test(plan_episodes(effort=0.5), 0))
    # A copy leaves the owner's episode, generator and log alone. It can be unfaithful, so it only acquits.
    for play_own in (play_with(partial(_copy_first_environment, venv)), play_with(borrow)):
        found: Records = {}
        with suppress(Exception):  # the environment may be in another process, or hold something that has no copy
            found = _drop_failures(play_own(expected, 0))
        if found and (difference := find_difference(expected, found, play_test, play_own)) is None:
            return True, []
    if difference is None:
        return False, []
    finding = Finding(
        Rule.DIFFERS_FROM_TRAINING,
        f"The model's own environment gives other {difference.subject} than `env` for the same seed and actions, so "
        "the baseline would not have the score that you know.",
        "Pass a function that builds the environment with all the wrappers and arguments that the model was trained "
        f"with. {IF_MEANT}",
    )
    return True, [finding]


def _copy_first_environment(venv: Any) -> Any:
    env = venv.envs[0]
    logs = [vars(wrapper).get("results_writer") for wrapper in list_wrappers(env)]  # the open file of a Monitor
    copy = deepcopy(env, {id(log): None for log in logs})
    if copy.unwrapped.render_mode == "human":  # it would wait for each frame
        copy.unwrapped.render_mode = None
    return copy


def _drop_failures(records: Records) -> Records:
    return {number: record for number, record in records.items() if not record.error}


def _without_rewards(play: Play) -> Play:
    def play_without(numbers: Iterable[int], attempt: int) -> Records:
        records = play(numbers, attempt)
        return {number: replace(record, rewards=[0.0] * len(record.rewards)) for number, record in records.items()}

    return play_without
