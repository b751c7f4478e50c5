"""Writes the evaluator of an environment, which follows the loop of Stable-Baselines3's `evaluate_policy`.

Each copy of the environment plays one episode after the other, and only its first `reset` gets a seed. State that
outlives an episode thus counts as it does for the owner, even if only a challenger is good enough to change it.
"""

import json
import re
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any, Final

import numpy as np
from torch import nn

from zarathustra.authoring.continuous.own_code import OwnFile
from zarathustra.authoring.continuous.torch_model import TorchModel
from zarathustra.authoring.environments import actions, rollouts
from zarathustra.authoring.environments.episodes import Episodes
from zarathustra.authoring.environments.factory import Environment, write_factory
from zarathustra.authoring.environments.sources import PublishedCode
from zarathustra.authoring.environments.wrappers import find_time_limit, require_no_statistics
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.architecture import Architecture

PATH: Final = Path("evaluator.py")
EVALUATOR: Final = '''\
"""The mean return of a policy in {name}, over new episodes of up to {steps:,} steps. {manner}"""

{factory}


ENVIRONMENT = {quoted_name}
EPISODES = {count}  # in each round
COPIES = {copies}  # of the environment, each of which plays its episodes in turn
STEPS = {steps}


def stack_observations(observations):
    return {batch}


def choose_actions(model, observations, space, rng):
    batch, count = stack_observations(observations), len(observations)
    {choice}


def play_episodes(env, numbers, seed, returns):
    """Play episodes in one environment, and add up their rewards. Yields each observation, and is sent its action."""
    for number in numbers:
        if number < COPIES:
            observation, _ = env.reset(seed=seed + number)
        else:
            env.np_random = np.random.default_rng(seed + number)  # so all models meet the same episodes
            observation, _ = env.reset()
        for _ in range(STEPS):
            observation, reward, terminated, truncated, _ = env.step((yield observation))
            returns[number] += float(reward)
            if terminated or truncated:
                break


def evaluate(model, rng):
    """Return each episode's sum of rewards. The seeds are consecutive, as in a vectorized environment."""
    seed, returns = int(rng.integers(2**31)), [0.0] * EPISODES
    envs = [make_env() for _ in range(COPIES)]
    players = [play_episodes(env, range(first, EPISODES, COPIES), seed, returns) for first, env in enumerate(envs)]
    running = {{player: next(player) for player in players}}
    while running:
        actions = choose_actions(model, list(running.values()), envs[0].action_space, rng)
        for player, action in zip(list(running), actions):
            try:
                running[player] = player.send(action)
            except StopIteration:
                del running[player]
    return np.array(returns)
'''


@dataclass(frozen=True)
class EnvironmentTest:
    """An environment's evaluator, whose rounds have `count` episodes of up to `steps` steps, and the owner's model."""

    code: PublishedCode
    functions: Mapping[str, Callable[..., Any]]  # the evaluator's own
    model: TorchModel
    action_space: Any
    count: int
    steps: int
    summary: str
    longest_round_seconds: float
    warnings: Sequence[str]
    fit_budget: Callable[[Architecture], "EnvironmentTest"]  # sizes the test again, once the model's price is known

    @property
    def file(self) -> OwnFile:
        return self.code.file

    def stack_observations(self, observations: Sequence[Any]) -> Any:
        return self.functions["stack_observations"](observations)

    def act(self, observation: Any, rng: np.random.Generator) -> Any:
        """Return the action that the evaluator takes for the model."""
        return self.functions["choose_actions"](self.model, [observation], self.action_space, rng)[0]


def write_test(
    env: Environment, made: Any, episodes: Episodes, module: nn.Module, example: object, packages: Collection[str]
) -> EnvironmentTest:
    """Return the test of a module in `env`, of which `made` is an instance. Raises Invalid if they do not fit."""
    name, own_limit = _name_environment(made), find_time_limit(made)
    require_no_statistics(made)
    actions.validate_spaces(made)
    if not (limits := [int(limit) for limit in (own_limit, episodes.max_steps) if limit]):
        why = f"{name} has no time limit, so a good policy's episode may never end"
        remedy = "Pass `episodes=zarathustra.Episodes(max_steps=…)`, or give `project init` the option --max-steps"
        raise Invalid(Reason.BAD_ARGUMENT, f"{why}. {remedy}")
    steps = min(limits)
    factory, registered_id = write_factory(env, made, packages, None if steps == own_limit else steps)
    cost = rollouts.measure_cost(OwnFile(PATH, factory), steps)
    choice, model = actions.write_choice(made, module, example, sample=episodes.sample)
    write_source = partial(
        EVALUATOR.format,
        name=name,
        quoted_name=json.dumps(name),
        manner="Its actions are sampled." if episodes.sample else "It always takes its best action.",
        factory=factory,
        steps=steps,
        batch=actions.write_batch(made.observation_space),
        choice="\n    ".join(choice),
    )
    action_space = made.action_space

    def build(architecture: Architecture | None) -> EnvironmentTest:
        size = cost.choose_round(episodes.count, architecture)
        source = write_source(count=size.episodes, copies=size.copies)
        file = OwnFile(PATH, source, settings={"CALLS": cost.count_calls(size)})
        return EnvironmentTest(
            code=PublishedCode(file, packages, registered_id),
            functions=file.run_seeded(bytes(16), lambda names, _rng: names),
            model=model,
            action_space=action_space,
            count=size.episodes,
            steps=steps,
            summary=f"{name}; {_describe_round(size, steps)}",
            longest_round_seconds=cost.estimate_round_seconds(size),
            warnings=cost.check_margin(size),
            fit_budget=build,
        )

    return build(None)


def _describe_round(size: rollouts.Round, steps: int) -> str:
    if size.episodes == 1:
        return f"a round has 1 episode of up to {steps:,} steps"
    return f"a round has {size.episodes:,} episodes of up to {steps:,} steps, {size.turns:,} in a row in each copy"


def _name_environment(made: Any) -> str:
    spec = made.unwrapped.spec
    return re.sub(r"[^\w/.:-]", "_", spec.id if spec else type(made.unwrapped).__name__)
