"""Writes the evaluator of an environment, which follows the loop of Stable-Baselines3's `evaluate_policy`.

Each copy of the environment plays one episode after the other, and only its first `reset` gets a seed. State that
outlives an episode thus counts as it does for the owner, even if only a challenger is good enough to change it.
"""

import json
import re
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from copy import deepcopy
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any, Final

from torch import nn

from zarathustra.authoring.continuous.own_code import OwnFile
from zarathustra.authoring.environments import actions, rollouts
from zarathustra.authoring.environments.episodes import Episodes
from zarathustra.authoring.environments.factory import Environment, build_environment, write_factory
from zarathustra.authoring.environments.masks import apply_masks
from zarathustra.authoring.environments.playing import Player
from zarathustra.authoring.environments.sources import PublishedCode
from zarathustra.authoring.environments.time_limits import TimeLimit, choose_time_limit
from zarathustra.authoring.environments.wrappers import find_time_limit
from zarathustra.core.findings import Finding
from zarathustra.formats.architecture import Architecture

RANDOM_ACTIONS: Final = 256
PATH: Final = Path("evaluator.py")
EVALUATOR: Final = '''\
"""The mean return of a policy in {name}, over new episodes of up to {steps:,} steps. {manner}"""

{factory}


ENVIRONMENT = {quoted_name}
EPISODES = {count}  # in each round
COPIES = {copies}  # of the environment, each of which plays its episodes in turn
STEPS = {steps}


{functions}


def play_episodes(env, numbers, seed, returns):
    """Play episodes in one environment, and add up their rewards. Yields a policy's inputs, and is sent its outputs."""
    for number in numbers:
        if number < COPIES:
            observation, _ = env.reset(seed=seed + number)
        else:
            env.np_random = np.random.default_rng(seed + number)  # so all models meet the same episodes
            observation, _ = env.reset()
        state = None
        for _ in range(STEPS):
            action, state = yield observation, read_mask(env), state
            observation, reward, terminated, truncated, _ = env.step(action)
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
        actions, states = choose_actions(model, *zip(*running.values()), envs[0].action_space, rng)
        for player, action, state in zip(list(running), actions, states):
            try:
                running[player] = player.send((action, state))
            except StopIteration:
                del running[player]
    return np.array(returns)
'''


@dataclass(frozen=True)
class EnvironmentTest:
    """An environment's evaluator, whose rounds have `count` episodes of up to `steps` steps, and the owner's model."""

    code: PublishedCode
    agent: actions.Agent
    count: int
    steps: int
    notes: Mapping[str, str]
    longest_round_seconds: float
    findings: Sequence[Finding]
    fit_budget: Callable[[Architecture], "EnvironmentTest"]  # sizes the test again, once the model's price is known

    @property
    def file(self) -> OwnFile:
        return self.code.file

    @property
    def player(self) -> Player:
        return _build_player(self.agent, self.steps)

    @contextmanager
    def open_published(self, attempt: int) -> Iterator[Callable[[], Any]]:
        """Yield the evaluator's `make_env`, with the masks that the checks need."""
        with self.code.opening("make_env", attempt) as make:
            yield apply_masks(make, self.agent.masked_space)


def write_test(
    env: Environment, made: Any, episodes: Episodes, module: nn.Module, example: object, packages: Collection[str]
) -> EnvironmentTest:
    """Return the test of a module in `env`, of which `made` is an instance. Raises Invalid if they do not fit."""
    name, own_limit = _name_environment(made), find_time_limit(made)
    actions.validate_spaces(made)
    agent = actions.write_agent(made, module, example, sample=episodes.sample)
    if limits := [int(limit) for limit in (own_limit, episodes.max_steps) if limit]:
        limit = TimeLimit(min(limits))
    else:
        make = apply_masks(partial(build_environment, env), agent.masked_space)
        limit = choose_time_limit(_build_player(agent, steps=0), make, name)
    steps = limit.steps
    factory, registered_id = write_factory(env, made, packages, None if steps == own_limit else steps)
    cost = rollouts.measure_cost(OwnFile(PATH, factory), steps, agent.masked_space)
    write_source = partial(
        EVALUATOR.format,
        name=name,
        quoted_name=json.dumps(name),
        manner=_describe_manner(agent, episodes),
        factory=factory,
        steps=steps,
        functions=agent.source,
    )

    def build(architecture: Architecture | None) -> EnvironmentTest:
        size = cost.choose_round(episodes.count, architecture)
        source = write_source(count=size.episodes, copies=size.copies)
        file = OwnFile(PATH, source, settings={"CALLS": cost.count_calls(size)})
        notes = {"env": f"{name}{' with its action masks' if agent.has_masks else ''}; {_describe_round(size, steps)}"}
        if limit.note:
            notes["max_steps"] = limit.note
        return EnvironmentTest(
            code=PublishedCode(file, packages, registered_id),
            agent=agent,
            count=size.episodes,
            steps=steps,
            notes=notes,
            longest_round_seconds=cost.estimate_round_seconds(size),
            findings=cost.check_margin(size),
            fit_budget=build,
        )

    return build(None)


def _build_player(agent: actions.Agent, steps: int) -> Player:
    space = deepcopy(agent.action_space)  # the environment may draw from the original
    space.seed(0)
    return Player([space.sample() for _ in range(RANDOM_ACTIONS)], agent.act, steps)


def _describe_manner(agent: actions.Agent, episodes: Episodes) -> str:
    action = "legal action" if agent.has_masks else "action"
    manner = f"Its {action}s are sampled." if episodes.sample else f"It always takes its best {action}."
    return f"{manner} Its state is zero at the start of each episode." if agent.is_recurrent else manner


def _describe_round(size: rollouts.Round, steps: int) -> str:
    if size.episodes == 1:
        return f"a round has 1 episode of up to {steps:,} steps"
    return f"a round has {size.episodes:,} episodes of up to {steps:,} steps, {size.turns:,} in a row in each copy"


def _name_environment(made: Any) -> str:
    spec = made.unwrapped.spec
    return re.sub(r"[^\w/.:-]", "_", spec.id if spec else type(made.unwrapped).__name__)
