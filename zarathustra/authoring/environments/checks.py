"""Runs the checks that the test of an environment measures what its owner measures."""

from collections.abc import Callable
from copy import deepcopy
from dataclasses import replace
from functools import partial
from typing import Any, Final

from zarathustra.authoring.environments import (
    aging,
    carry_over,
    independence,
    own_score,
    replay,
    training_environment,
    unseeded,
)
from zarathustra.authoring.environments.episodes import Episodes
from zarathustra.authoring.environments.evaluator import EnvironmentTest
from zarathustra.authoring.environments.playing import Player
from zarathustra.authoring.environments.sources import opening
from zarathustra.converters.modules.vec_envs import is_reloaded, list_unknown_wrappers
from zarathustra.files.sb3 import is_sb3_model

RANDOM_ACTIONS: Final = 256


def validate_environment(test: EnvironmentTest, make: Callable[[], Any]) -> None:
    """Raise Invalid unless the published episodes are independent, varied, and those that the owner sees in `make`."""
    player, published = _build_player(test), partial(test.code.opening, "make_env")
    independence.require_independent_episodes(player, published, test.count)
    unseeded.require_same_episodes_without_seed(player, published)
    carry_over.require_no_carry_over(player, published, test.file.source)
    replay.require_lasting_episodes(player, published)
    aging.require_no_aging(player, published)
    independence.require_varied_episodes(player, published)
    independence.require_same_environment(player, partial(opening, make), published)


def score_original(model: Any, test: EnvironmentTest, make: Callable[[], Any], episodes: Episodes) -> list[float]:
    """Return the sequential returns of the owner's model. Raises Invalid if operators or its training see others."""
    checks_training = is_sb3_model(model) and not episodes.differs_from_training
    # The record of the training is the only evidence about an environment or a wrapper that cannot be played.
    checks_record = checks_training and (is_reloaded(model) or bool(list_unknown_wrappers(model)))
    if checks_training:
        training_environment.require_neutral_wrappers(model)
        # One step beyond the test's time limit shows whether the model's environment has the same.
        player = replace(_build_player(test), steps=episodes.max_steps or test.steps + 1)
        checks_record |= not training_environment.compare_with_training(model, make, player)
    act = own_score.predict_with(model, test, sample=episodes.sample) if is_sb3_model(model) else test.act
    returns = own_score.play_sequentially(make, act, test.steps)
    own_score.require_same_score(returns, test)
    if checks_record:
        own_score.require_recorded_score(model, returns, make, test)
    return returns


def _build_player(test: EnvironmentTest) -> Player:
    space = deepcopy(test.action_space)  # the environment may draw from the original
    space.seed(0)
    return Player([space.sample() for _ in range(RANDOM_ACTIONS)], test.act, test.steps)
