"""Writes the evaluator of an environment: it plays episodes side by side, and returns the return of each."""

import json
import re
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

import numpy as np
from torch import nn

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.sdk.continuous.own_code import OwnFile
from zarathustra.sdk.continuous.torch_model import TorchModel
from zarathustra.sdk.environments import actions, rollouts
from zarathustra.sdk.environments.episodes import Episodes
from zarathustra.sdk.environments.factory import Environment, write_factory
from zarathustra.sdk.environments.sources import PublishedCode
from zarathustra.sdk.environments.wrappers import find_time_limit, require_no_statistics

PATH: Final = Path("evaluator.py")
EVALUATOR: Final = '''\
"""The mean return of a policy in {name}, over new episodes of up to {steps:,} steps. {manner}"""

{factory}


ENVIRONMENT = {quoted_name}
EPISODES = {count}  # in each round
CALLS = {steps}  # one for each step


def stack_observations(observations):
    return {batch}


def choose_actions(model, observations, space, rng):
    batch, count = stack_observations(observations), len(observations)
    {choice}


def evaluate(model, rng):
    """Return each episode's sum of rewards. The seeds are consecutive, as in a vectorized environment."""
    seed = int(rng.integers(2**31))
    envs = [make_env() for _ in range(EPISODES)]
    space, returns = envs[0].action_space, [0.0] * EPISODES
    running = {{number: env.reset(seed=seed + number)[0] for number, env in enumerate(envs)}}
    for _ in range(CALLS):
        actions = choose_actions(model, list(running.values()), space, rng)
        for number, action in zip(list(running), actions):
            running[number], reward, terminated, truncated, _ = envs[number].step(action)
            returns[number] += float(reward)
            if terminated or truncated:
                del running[number]
        if not running:
            break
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
    count = cost.choose_count(episodes.count)
    choice, model = actions.write_choice(made, module, example, sample=episodes.sample)
    source = EVALUATOR.format(
        name=name,
        quoted_name=json.dumps(name),
        manner="Its actions are sampled." if episodes.sample else "It always takes its best action.",
        factory=factory,
        count=count,
        steps=steps,
        batch=actions.write_batch(made.observation_space),
        choice="\n    ".join(choice),
    )
    summary = f"{name}; a round has {count:,} {'episode' if count == 1 else 'episodes'} of up to {steps:,} steps"
    file = OwnFile(PATH, source, settings={"CALLS": steps})
    return EnvironmentTest(
        code=PublishedCode(file, packages, registered_id),
        functions=file.run_seeded(bytes(16), lambda names, _rng: names),
        model=model,
        action_space=made.action_space,
        count=count,
        steps=steps,
        summary=summary,
        longest_round_seconds=cost.estimate_round_seconds(count),
        warnings=cost.check_margin(count),
    )


def _name_environment(made: Any) -> str:
    spec = made.unwrapped.spec
    return re.sub(r"[^\w/.:-]", "_", spec.id if spec else type(made.unwrapped).__name__)
