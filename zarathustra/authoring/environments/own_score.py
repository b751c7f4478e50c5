"""Scores the owner's original model in the original environment, one episode after the other, as its library does."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import closing
from math import ceil
from typing import Any, Final

import numpy as np
import torch

from zarathustra.authoring.environments.differences import have_different_means, is_below, is_far_below, is_recovered
from zarathustra.authoring.environments.evaluator import EnvironmentTest
from zarathustra.authoring.environments.independence import SEED_EVERYTHING
from zarathustra.authoring.environments.masks import split_mask
from zarathustra.authoring.environments.playing import Act, seed_globals, take_within
from zarathustra.authoring.environments.sources import opening
from zarathustra.authoring.environments.training_environment import IF_MEANT
from zarathustra.converters.modules.vec_envs import RESTORE, find_vec_normalize, may_lack_statistics
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Finding, Rule
from zarathustra.core.reasons import Reason
from zarathustra.scoring.owner_code.arrays import Array

SECONDS: Final = 0.8  # of CPU time
MIN_EPISODES: Final = 5
MAX_EPISODES: Final = 256
RECENT_EPISODES: Final = 20  # earlier ones were played by a worse policy


def predict_with(model: Any, test: EnvironmentTest, *, sample: bool) -> Act:
    """Return the library's own `predict`, behind the model's VecNormalize, whose statistics stay as they are."""
    vec_normalize = find_vec_normalize(model)

    def act(observation: Any, mask: Array | None, state: Any, _rng: np.random.Generator) -> tuple[Any, Any]:
        batch = test.agent.stack_observations([observation])
        if vec_normalize:
            batch = vec_normalize.normalize_obs(_transpose_images(batch, vec_normalize.observation_space))
        return _predict(model, batch, mask, state, sample=sample)

    return act


def _predict(model: Any, batch: Any, mask: Array | None, state: Any, *, sample: bool) -> tuple[Any, Any]:
    masks = {} if mask is None else {"action_masks": mask[None]}
    actions, state = model.predict(batch, state, deterministic=not sample, **masks)
    return actions[0], state


def _transpose_images(batch: Any, space: Any) -> Any:
    """Put the channels first if the space has them there, as VecTransposeImage does."""
    if isinstance(batch, dict):
        return {key: _transpose_images(part, space[key]) for key, part in batch.items()}
    return batch if batch.shape[1:] == space.shape else batch.transpose(0, 3, 1, 2)


def play_sequentially(make: Callable[[], Any], act: Act, steps: int) -> list[float]:
    """Return the returns of the loop of `evaluate_policy`: one environment, of which only the first reset is seeded."""
    returns, rng = [], np.random.default_rng(0)
    with opening(make, 0), torch.random.fork_rng(devices=[]), closing(make()) as env:
        for number in take_within(SECONDS, range(MAX_EPISODES), MIN_EPISODES):
            try:
                returns.append(_play_episode(env, None if number else 0, act, rng, steps))
            except Exception as error:  # the owner's code may raise anything
                why = f"your model fails in its episode {number + 1} in `env`: {type(error).__name__}: {error}"
                raise Invalid(Reason.EVALUATOR_ERROR, why) from error
    return returns


def _play_episode(env: Any, seed: int | None, act: Act, rng: np.random.Generator, steps: int) -> float:
    observation, _ = env.reset(seed=seed)
    total, state = 0.0, None
    for _ in range(steps):
        action, state = act(*split_mask(observation), state, rng)
        observation, reward, terminated, truncated, _ = env.step(action)
        total += float(reward)
        if terminated or truncated:
            break
    return total


def check_same_score(returns: Sequence[float], test: EnvironmentTest) -> Iterator[Finding]:
    """Check that the evaluator's rounds give the model the mean of these sequential returns, up to chance."""
    in_rounds: list[float] = []
    for number in take_within(SECONDS / 4, range(ceil(MAX_EPISODES / test.count)), ceil(MIN_EPISODES / test.count)):
        if len(in_rounds) >= len(returns):  # more would hardly sharpen the comparison
            break
        with test.code.opening("evaluate", number) as evaluate:
            seed_globals(number, 0)
            in_rounds += evaluate(test.agent.model, np.random.default_rng(number)).tolist()
    if have_different_means(returns, in_rounds):
        yield Finding(
            Rule.DEPENDENT_EPISODES,
            f"Your model's mean return is {np.mean(returns):.4g} when one environment plays episode after episode, but "
            f"{np.mean(in_rounds):.4g} for operators, who build a new one for each round. The environment probably "
            "remembers earlier episodes, or treats a seed specially.",
            SEED_EVERYTHING,
        )


def check_recorded_score(
    model: Any, returns: Sequence[float], make: Callable[[], Any], test: EnvironmentTest
) -> Iterator[Finding]:
    """Object to a model that does far worse than its training has recorded, or worse for lack of its statistics.

    A moderate loss alone proves nothing, because the last updates of a DQN often cause one.
    """
    episodes = list(model.ep_info_buffer or ())[-RECENT_EPISODES:]
    if len(episodes) < MIN_EPISODES or any(episode["l"] > test.steps for episode in episodes):
        return
    recorded = [float(episode["r"]) for episode in episodes]
    if not is_below(returns, recorded):
        return

    def play(act: Act) -> list[float]:
        return play_sequentially(make, act, test.steps)

    # The record is of a policy that explores, which may do better than one that always takes its best action.
    if is_far_below(returns, recorded) and is_far_below(play(predict_with(model, test, sample=True)), recorded):
        cause = "It has probably lost its VecNormalize, or `env` lacks a wrapper"
    elif may_lack_statistics(model) and is_recovered(returns, recorded, play(_predict_standardized(model, test))):
        cause = "It recovers on standardized observations, so it has lost its VecNormalize"
    else:
        return
    yield Finding(
        Rule.BELOW_TRAINING_RECORD,
        f"The model's mean return in `env` is {np.mean(returns):.4g}, but it recorded {np.mean(recorded):.4g} at the "
        f"end of its training. {cause}.",
        f"{RESTORE}. {IF_MEANT}",
    )


def _predict_standardized(model: Any, test: EnvironmentTest) -> Act:
    """Return `predict` behind running statistics, which start from nothing, like those of a new VecNormalize."""
    from stable_baselines3.common.running_mean_std import RunningMeanStd

    statistics: dict[str, Any] = {}

    def standardize(batch: Any, key: str = "") -> Any:
        if isinstance(batch, dict):
            return {name: standardize(part, name) for name, part in batch.items()}
        if batch.dtype.kind != "f":
            return batch
        running = statistics.setdefault(key, RunningMeanStd(shape=batch.shape[1:]))
        running.update(batch)
        return ((batch - running.mean) / np.sqrt(running.var + 1e-8)).clip(-10, 10).astype(np.float32)

    def act(observation: Any, mask: Array | None, state: Any, _rng: np.random.Generator) -> tuple[Any, Any]:
        return _predict(model, standardize(test.agent.stack_observations([observation])), mask, state, sample=False)

    return act


def describe_score(returns: Sequence[float], operator_score: float) -> str:
    margin = 2 * np.std(returns) / len(returns) ** 0.5
    own = f"{np.mean(returns):.4g} ± {margin:.2g} in {len(returns):,} own episodes"
    return f"{own}, {operator_score:.4g} for operators"
