"""Runs the checks that the test of an environment measures what its owner measures."""

from collections.abc import Callable
from contextlib import closing
from dataclasses import replace
from functools import partial
from typing import Any

from zarathustra.authoring.environments import aging, independence, own_score, replay, training_environment, unseeded
from zarathustra.authoring.environments.episodes import Episodes
from zarathustra.authoring.environments.evaluator import EnvironmentTest
from zarathustra.authoring.environments.masks import apply_masks
from zarathustra.authoring.environments.sources import opening
from zarathustra.authoring.environments.wrappers import explain_statistics
from zarathustra.converters.modules.vec_envs import is_reloaded, list_unknown_wrappers
from zarathustra.core.findings import Finding, has_error
from zarathustra.files.sb3 import is_sb3_model


def check_environment(test: EnvironmentTest, make: Callable[[], Any]) -> list[Finding]:
    """Check that the published episodes are independent, varied, and those that the owner sees in `make`."""
    player, published = test.player, test.open_published
    original = partial(opening, apply_masks(make, test.agent.masked_space))
    findings = [*independence.check_independence(player, published, test.count)]
    if findings:
        with closing(make()) as env:
            findings = [explain_statistics(env) or findings[0]]
    for comparison in (
        unseeded.check_unseeded_resets(player, published),
        replay.check_replays(player, published),
        aging.check_aging(player, published),
        independence.check_published_source(player, original, published),
    ):
        if not has_error(findings):  # state that outlives an episode would spoil each further comparison too
            findings += comparison
    return [*findings, *independence.check_variety(player, published)]


def score_original(
    model: Any, test: EnvironmentTest, make: Callable[[], Any], episodes: Episodes
) -> tuple[list[float], list[Finding]]:
    """Return the sequential returns of the owner's model, and findings if operators or its training see others."""
    findings, is_compared = list[Finding](), False
    checks_training = is_sb3_model(model) and not episodes.differs_from_training
    # The record of the training is the only evidence about an environment or a wrapper that cannot be played.
    needs_record = checks_training and (is_reloaded(model) or bool(list_unknown_wrappers(model)))
    if checks_training:
        # One step beyond the test's time limit shows whether the model's environment has the same.
        player = replace(test.player, steps=episodes.max_steps or test.steps + 1)
        is_compared, findings = training_environment.compare_with_training(model, make, player, test.agent.masked_space)
        findings += training_environment.check_vectorized_wrappers(model)
    make = apply_masks(make, test.agent.masked_space)
    act = own_score.predict_with(model, test, sample=episodes.sample) if is_sb3_model(model) else test.agent.act
    returns = own_score.play_sequentially(make, act, test.steps)
    if checks_training and not findings and (needs_record or not is_compared):
        findings += own_score.check_recorded_score(model, returns, make, test)
    return returns, [*findings, *own_score.check_same_score(returns, test)]
