"""Measures an operator's CPU time to score one policy in an environment: `python -m benchmarks.environments [NAME…]`.

The comparison is Stable-Baselines3's `evaluate_policy` on one thread. It plays the same episodes, in as many
copies of the environment, and the benchmark fails if more than one round has another mean return. Each project has the
default settings, and is scored with an untrained and with a trained policy, whose episodes differ in length.

The operator's time covers the parent, the model's worker, the fork server and its children, which import the packages
and build the environments in every round. The library's time covers neither its imports nor building its environments.
The two take turns every few rounds, so a change in the machine's load affects both. One round is played beforehand and
timed apart. It starts the operator's processes and compiles the packages, which a project's next model does not repeat.

It needs `pip install stable-baselines3 minigrid`.
"""

import asyncio
import sys
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final

import gymnasium
import numpy as np
import torch
from minigrid.wrappers import ImgObsWrapper
from stable_baselines3 import PPO
from stable_baselines3.common.evaluation import evaluate_policy
from stable_baselines3.common.torch_layers import BaseFeaturesExtractor
from stable_baselines3.common.vec_env import DummyVecEnv
from torch import nn

import zarathustra
from benchmarks.python_evaluators import read_cpu_seconds
from zarathustra.authoring.continuous.trial import get_round_key
from zarathustra.converters.modules.policies import Policy
from zarathustra.core.types import Seed
from zarathustra.files.weights import encode_weights
from zarathustra.formats.architecture import parse_architecture
from zarathustra.scoring.jobs import ScoringJob, parse_slices
from zarathustra.scoring.owner_code.randomness import build_philox
from zarathustra.scoring.scorer import Scorer
from zarathustra.sdk.publishing.folders import load_project

SEED: Final = Seed(bytes(32))
TRAINING_ENVIRONMENTS: Final = 8
ROUNDS_IN_A_TURN: Final = 4
ROUNDING: Final = 2e-6  # of a score, relative to the best return


def make_cartpole() -> Any:
    return gymnasium.make("CartPole-v1")


def make_minigrid() -> Any:
    return ImgObsWrapper(gymnasium.make("MiniGrid-Empty-Random-5x5-v0"))


class GridFeatures(BaseFeaturesExtractor):  # type: ignore[misc, unused-ignore]
    """Three small convolutions. The library's default CNN needs larger images than MiniGrid's 7 × 7 cells."""

    def __init__(self, space: Any) -> None:
        super().__init__(space, features_dim=128)
        convolutions = [
            nn.Conv2d(3, 16, 2),
            nn.ReLU(),
            nn.Conv2d(16, 32, 2),
            nn.ReLU(),
            nn.Conv2d(32, 64, 2),
            nn.ReLU(),
        ]
        self.layers = nn.Sequential(*convolutions, nn.Flatten(), nn.Linear(64 * 4 * 4, 128), nn.ReLU())

    def forward(self, images: torch.Tensor) -> Any:
        return self.layers(images)


class NextSeed(gymnasium.Wrapper):  # type: ignore[misc, type-arg, unused-ignore]
    """Gives a copy's episodes the seeds that they have in the project's evaluator.

    The library gives any extra episodes to its last copies, and the evaluator to its first, so the order is reversed.
    """

    def __init__(self, make_env: Callable[[], Any], index: int, copies: int) -> None:
        super().__init__(make_env())
        self._index, self._copies, self._seed = index, copies, 0

    def reset(self, *, seed: int | None = None, options: Any = None) -> Any:
        if seed is None:
            self._seed += self._copies
        else:
            first_seed, reversed_index = seed - self._index, self._copies - 1 - self._index
            self._seed = first_seed + reversed_index
        return self.env.reset(seed=self._seed, options=options)


@dataclass(frozen=True)
class Task:
    """An environment, the settings of its project, and how to train a good policy for it."""

    make_env: Callable[[], Any]
    goal: float
    best: float
    training_steps: int
    policy: str = "MlpPolicy"
    policy_settings: dict[str, Any] = field(default_factory=dict)
    episodes: zarathustra.Episodes = field(default_factory=zarathustra.Episodes)


TASKS: Final = {
    "CartPole": Task(make_cartpole, goal=490, best=500, training_steps=25_000),
    "MiniGrid": Task(
        make_minigrid,
        goal=0.95,
        best=1,
        training_steps=15_000,
        policy="CnnPolicy",
        policy_settings={"features_extractor_class": GridFeatures},
        episodes=zarathustra.Episodes(max_steps=100),
    ),
}


async def compare(task: Task, model: PPO, folder: Path) -> str:
    """Return the figures of a model in the project in `folder`, as cells of the table."""
    project = load_project(folder)
    files, rounds = project.artefacts, project.terms.rounds
    weights = encode_weights(Policy(model), parse_architecture(files.architecture), files.base)
    job = ScoringJob(files.architecture, files.evaluator, weights, rounds, SEED, data=files.data, base=files.base)
    episodes, copies = (read_constant(files.evaluator, name) for name in ("EPISODES", "COPIES"))
    envs = DummyVecEnv([partial(NextSeed, task.make_env, index, copies) for index in range(copies)])
    ours = theirs = 0.0
    slices, played = [], []
    async with Scorer() as scorer:
        started = read_cpu_seconds()
        await scorer.score_slice(job, range(1))
        first_round = read_cpu_seconds() - started
        for start in range(0, rounds, ROUNDS_IN_A_TURN):
            turn = range(start, start + ROUNDS_IN_A_TURN)
            started = time.process_time()
            played += [play_round(model, envs, episodes, number) for number in turn]
            theirs += time.process_time() - started
            started = read_cpu_seconds()
            slices.append((await scorer.score_slice(job, turn)).body)
            ours += read_cpu_seconds() - started

    returns, lengths = np.swapaxes(played, 0, 1)
    scored = [files.spec.measure.to_value(score) for score in parse_slices(slices, rounds).scores]
    differing = np.count_nonzero(abs(scored - returns.mean(axis=1)) > ROUNDING * task.best)
    if differing > 1:  # in a million steps, rounding can decide a near tie between two actions
        raise SystemExit(f"{differing} of {rounds} rounds have another mean return than in the library")
    size = f"{rounds} × {episodes} × {lengths.mean():.0f}"
    return f"{returns.mean():.3g} | {size} | {theirs:.1f} s | {ours:.1f} s | {ours / theirs:.2f} | {first_round:.1f} s"


def read_constant(evaluator: bytes, name: str) -> int:
    return int(evaluator.partition(f"\n{name} = ".encode())[2].split()[0])


def play_round(model: PPO, envs: DummyVecEnv, episodes: int, number: int) -> Any:
    """Return the returns and the lengths of a round's episodes, with the seeds that the project's evaluator draws."""
    envs.seed(int(np.random.Generator(build_philox(get_round_key(SEED, number))).integers(2**31)))
    return evaluate_policy(model, envs, episodes, return_episode_rewards=True, warn=False)


def measure_task(name: str, task: Task, folder: Path) -> None:
    envs = DummyVecEnv([task.make_env] * TRAINING_ENVIRONMENTS)
    model = PPO(task.policy, envs, n_steps=128, batch_size=128, policy_kwargs=task.policy_settings, seed=1)
    zarathustra.create_continuous(
        folder, model, env=task.make_env, episodes=task.episodes, goal=task.goal, best=task.best
    )
    print(f"| {name} | untrained | {asyncio.run(compare(task, model, folder))} |", flush=True)
    model.learn(task.training_steps)
    print(f"| {name} | trained | {asyncio.run(compare(task, model, folder))} |", flush=True)


def main() -> None:
    torch.set_num_threads(1)
    if unknown := set(sys.argv[1:]) - TASKS.keys():
        raise SystemExit(f"there is no task {min(unknown)}: choose from {', '.join(TASKS)}")
    sizes = "environment | policy | mean return | rounds × episodes × mean steps"
    print(f"| {sizes} | `evaluate_policy` | operator | ratio | operator's start |\n|{' --- |' * 8}")
    with TemporaryDirectory() as scratch:
        for name in sys.argv[1:] or TASKS:
            measure_task(name, TASKS[name], Path(scratch, name))


if __name__ == "__main__":
    main()
