"""Environments and helpers for the tests of `env=`. Import this only through the fixture `kit`."""

from contextlib import closing
from functools import partial

import gymnasium as gym
import numpy as np
import sb3_contrib
import stable_baselines3 as sb3
import torch
from gymnasium import spaces
from sb3_contrib.common.maskable.evaluation import evaluate_policy as evaluate_with_masks
from sb3_contrib.common.wrappers import ActionMasker
from stable_baselines3.common.evaluation import evaluate_policy
from stable_baselines3.common.monitor import Monitor
from stable_baselines3.common.torch_layers import BaseFeaturesExtractor
from stable_baselines3.common.vec_env import DummyVecEnv, VecEnvWrapper, VecNormalize

from zarathustra import Episodes
from zarathustra.authoring.continuous.conversion import convert_as_called
from zarathustra.authoring.continuous.drafts import ContinuousOptions
from zarathustra.authoring.continuous.torch_model import TorchModel, apply_call
from zarathustra.authoring.environments.checks import check_environment, score_original
from zarathustra.authoring.environments.evaluator import write_test
from zarathustra.authoring.environments.factory import build_environment
from zarathustra.converters.modules.policies import Policy
from zarathustra.core.findings import decide
from zarathustra.files.sb3 import is_sb3_model

SMALL = {
    **{name: {"n_steps": 32, "batch_size": 32, "n_epochs": 1} for name in ("PPO", "MaskablePPO", "RecurrentPPO")},
    "A2C": {},
    **{name: {"buffer_size": 100, "learning_starts": 24, "batch_size": 8} for name in ("DQN", "SAC", "TD3")},
}


def build_space(name):
    return {
        "box": lambda: spaces.Box(-2, 6, (3,)),
        "matrix": lambda: spaces.Box(-1, 3, (2, 2)),
        "image": lambda: spaces.Box(0, 255, (5, 4, 3), np.uint8),
        "discrete": lambda: spaces.Discrete(5),
        "shifted": lambda: spaces.Discrete(5, start=-2),
        "multi-discrete": lambda: spaces.MultiDiscrete([3, 4]),
        "multi-binary": lambda: spaces.MultiBinary(3),
        "dict": lambda: spaces.Dict({"position": build_space("box"), "cell": build_space("discrete")}),
        "tuple": lambda: spaces.Tuple([build_space("box"), build_space("discrete")]),
        "text": lambda: spaces.Dict({"mission": spaces.Text(8)}),
    }[name]()


class Matching(gym.Env):
    """Shows random observations, and pays for a product of observation and action. Episodes differ in length."""

    def __init__(self, observations, actions):
        self.observation_space, self.action_space = build_space(observations), build_space(actions)

    def reset(self, *, seed=None, options=None):
        super().reset(seed=seed)
        self.observation_space.seed(int(self.np_random.integers(2**31)))
        self.shown = self.observation_space.sample()
        return self.shown, {}

    def step(self, action):
        seen = spaces.flatten(self.observation_space, self.shown).astype(float)
        weights = 1 + np.arange(np.size(action))
        reward = np.cos(seen @ np.arange(seen.size)) * (1 + np.ravel(action) @ weights)
        self.shown = self.observation_space.sample()
        return self.shown, reward, self.np_random.random() < 0.2, False, {}


def matching(observations="box", actions="discrete"):
    def make_env():
        return gym.wrappers.TimeLimit(Matching(observations, actions), 6)

    return make_env


class Restricted(Matching):
    """Forbids some choices in each step, and fails on one of them, or if it is asked after an episode's end."""

    def reset(self, *, seed=None, options=None):
        result = super().reset(seed=seed)
        self.draw_masks()
        return result

    def draw_masks(self):
        space = self.action_space
        sizes = space.nvec if hasattr(space, "nvec") else [2] * space.n if space.shape else [space.n]
        self.masks = [self.np_random.permutation(size) <= self.np_random.integers(size) for size in sizes]

    def action_masks(self):
        return np.concatenate(self.masks)

    def step(self, action):
        choices = np.ravel(action - getattr(self.action_space, "start", 0))
        assert all(mask[choice] for mask, choice in zip(self.masks, choices, strict=True)), "the action is illegal"
        result = super().step(action)
        self.draw_masks()
        if result[2]:
            del self.masks
        return result


def restricted(observations="box", actions="discrete"):
    def make_env():
        return gym.wrappers.TimeLimit(Restricted(observations, actions), 6)

    return make_env


def with_action_masker():
    return ActionMasker(Monitor(pole()), lambda env: [env.unwrapped.state[0] < 0.02, env.unwrapped.state[0] > -0.02])


class Picks(gym.Env):
    """Pays for three of six prizes, each of which can be taken once. It declares no time limit."""

    observation_space, action_space = spaces.Box(0, 1, (6,)), spaces.Discrete(6)

    def reset(self, *, seed=None, options=None):
        super().reset(seed=seed)
        self.prizes, self.free = self.np_random.random(6, np.float32), np.ones(6, bool)
        return self.prizes.copy(), {}

    def action_masks(self):
        return self.free

    def step(self, action):
        assert self.free[action], "the action is illegal"
        self.free[action] = False
        return self.prizes.copy(), float(self.prizes[action]), self.free.sum() == 3, False, {}


class Cart(gym.Env):
    """Has state of the kinds that a correct simulator has, and that no episode leaves changed."""

    observation_space, action_space = spaces.Box(-9, 9, (2,)), spaces.Discrete(3)

    def __init__(self):
        self.force, self.impulses, self.gain, self.power = 0.0, [], None, 1.0

    def reset(self, *, seed=None, options=None):
        super().reset(seed=seed)
        self.x, self.v, self.t = self.np_random.uniform(-1, 1), 0.0, 0
        return np.float32([self.x, self.v]), {}

    def step(self, action):
        if self.gain is None:
            self.gain = 0.05
        self.power *= 2 if action == 2 else 1
        self.impulses.append(self.gain * self.power * (action - 1))
        self.power /= 2 if action == 2 else 1
        while self.impulses:
            self.force += self.impulses.pop()
        self.v, self.force = self.v + self.force, 0.0
        self.x, self.t = self.x + self.v, self.t + 1
        return np.float32([self.x, self.v]), -abs(self.x), False, self.t == 12, {}


class SameSeed(gym.Wrapper):
    def reset(self, **_options):
        return self.env.reset(seed=0)


class Centering(gym.ObservationWrapper):
    mean = 0.0

    def observation(self, observation):
        self.mean += 0.01 * (observation - self.mean)
        return observation - self.mean


class Weekdays(gym.RewardWrapper):
    days = 0

    def reset(self, **options):
        type(self).days += 1
        return self.env.reset(**options)

    def reward(self, reward):
        return reward + self.days % 7


class RestartedWeek(gym.ObservationWrapper):
    """Shows the weekday, which a seed restarts, too faintly to change a policy's return."""

    def reset(self, *, seed=None, options=None):
        self.day = (self.day + 1) % 7 if seed is None else 0
        return super().reset(seed=seed, options=options)

    def observation(self, observation):
        return observation + self.day / 10_000


class Unseeded(gym.RewardWrapper):
    """Pays more after a reset without a seed."""

    def reset(self, *, seed=None, options=None):
        self.factor = 9 if seed is None else 1
        return self.env.reset(seed=seed)

    def reward(self, reward):
        return self.factor * reward


class Goals(Matching):
    """Has the observations that HER needs."""

    def __init__(self):
        super().__init__("box", "box")
        names = ("observation", "achieved_goal", "desired_goal")
        self.observation_space = spaces.Dict({name: build_space("box") for name in names})


class Thermostat(gym.Env):
    """Pays for telling whether a temperature is above its mean of 20."""

    observation_space, action_space = spaces.Box(0, 40, (1,)), spaces.Discrete(2)

    def reset(self, *, seed=None, options=None):
        super().reset(seed=seed)
        self.shown = self.np_random.uniform(15, 25, 1).astype(np.float32)
        return self.shown, {}

    def step(self, action):
        reward = float(action == (self.shown[0] > 20))
        return self.reset()[0], reward, False, False, {}


class VecScaling(VecEnvWrapper):
    def __init__(self, venv, observations=1, actions=1, rewards=1):
        super().__init__(venv)
        self.factors = observations, actions, rewards

    def reset(self):
        return self.factors[0] * self.venv.reset()

    def step_async(self, actions):
        self.venv.step_async(self.factors[1] * actions)

    def step_wait(self):
        observations, rewards, *rest = self.venv.step_wait()
        return self.factors[0] * observations, self.factors[2] * rewards, *rest


class PixelFeatures(BaseFeaturesExtractor):
    def __init__(self, space):
        super().__init__(space, 24)
        self.layer = torch.nn.Conv2d(3, 2, 2)

    def forward(self, pixels):
        return self.layer(pixels).flatten(1)


def pole():
    return gym.make("CartPole-v1", max_episode_steps=30)


def unlimited():
    return gym.make("CartPole-v1").unwrapped


def endless():
    return gym.make("Pendulum-v1").unwrapped


def monitored():
    return Monitor(pole())


def doubling_monitored():
    return gym.wrappers.TransformReward(Monitor(pole()), lambda reward: 2 * reward)


def normalizing():
    return gym.wrappers.NormalizeObservation(pole())


def frozen_statistics():
    env = normalizing()
    env.update_running_mean = False
    return env


def scaling_rewards():
    return gym.wrappers.NormalizeReward(pole())


def centering():
    return Centering(pole())


def weekdays():
    return Weekdays(pole())


def restarted_week():
    return RestartedWeek(pole())


def unseeded():
    return Unseeded(gym.make("CartPole-v0", max_episode_steps=5))  # Gymnasium warns of the old version


def same_seed():
    return SameSeed(pole())


def vectorized():
    return DummyVecEnv([pole])


def build_model(algorithm, make, *, normalize=None, wrap=lambda venv: venv, seed=0, **options):
    """Return a small untrained model. `normalize` has the options of a VecNormalize."""
    venv = wrap(DummyVecEnv([make]))
    layers = {"net_arch": [8]} | options.pop("policy_kwargs", {})
    if venv.observation_space.dtype == np.uint8:
        layers["features_extractor_class"] = PixelFeatures
    policy = "MultiInputPolicy" if isinstance(venv.observation_space, spaces.Dict) else "MlpPolicy"
    venv = venv if normalize is None else VecNormalize(venv, **normalize)
    if algorithm == "RecurrentPPO":
        policy, layers = policy.replace("Policy", "LstmPolicy"), {"lstm_hidden_size": 4} | layers
    kind = getattr(sb3, algorithm, None) or getattr(sb3_contrib, algorithm)
    return kind(policy, venv, seed=seed, policy_kwargs=layers, **SMALL[algorithm], **options)


def write(model, env, **settings):
    """Return the test of a model in an environment, and the model as a module."""
    module = Policy(model) if is_sb3_model(model) else model
    with closing(build_environment(env)) as made:
        return write_test(env, made, Episodes(**{"count": 4} | settings), module, None, ()), module


def check(model, env, accepted=(), **settings):
    """Run creation's checks of an environment and a model, and return the model's sequential returns."""
    test, make = write(model, env, **settings)[0], partial(build_environment, env)
    decide(check_environment(test, make), accepted)
    returns, findings = score_original(model, test, make, Episodes(**settings))
    decide(findings, accepted)
    return returns


def play(test, module, seed=0):
    """Return the evaluator's returns for a module in torch."""
    model = TorchModel(apply_call(module, None, test.agent.adapter))
    return test.file.execute()["evaluate"](model, np.random.default_rng(seed))


def convert(test, module):
    """Convert a module as the test calls it, which compares the engine with the module."""
    convert_as_called(module, None, test.file, ContinuousOptions(adapter=test.agent.adapter), findings := [])
    assert not findings


def evaluate_with_library(model, make, rng, count=4):
    """Return the mean return of `evaluate_policy`, on the seeds that the evaluator takes from this generator."""
    venv = DummyVecEnv([make] * count)
    venv.seed(int(rng.integers(2**31)))
    if (trained := model.get_vec_normalize_env()) and trained.norm_obs:
        settings = {name: getattr(trained, name) for name in ("clip_obs", "epsilon", "norm_obs_keys")}
        venv = VecNormalize(venv, training=False, norm_reward=False, **settings)
        venv.obs_rms = trained.obs_rms
    evaluate = evaluate_with_masks if isinstance(model, sb3_contrib.MaskablePPO) else evaluate_policy
    return evaluate(model, venv, count, warn=False)[0]


class Levels(gym.Env):
    """A curriculum whose second level opens after more right answers than a short episode has steps."""

    observation_space, action_space = gym.spaces.Box(0, 2, (1,)), gym.spaces.Discrete(2)
    level = right = 0

    def reset(self, *, seed=None, options=None):
        super().reset(seed=seed)
        if self.right >= 11:
            self.level = 1
        self.right = 0
        return self.np_random.random(1, "float32"), {}

    def step(self, action):
        self.right += action == self.level
        return self.np_random.random(1, "float32"), float(action == self.level), False, False, {}


def hidden_curriculum():
    """Build an environment whose right action changes after two perfect episodes, which a closure counts."""
    wins = []

    class Hidden(Levels):
        def reset(self, *, seed=None, options=None):
            if self.right == 12:
                wins.append(True)
            self.right = 0
            return super().reset(seed=seed)

        def step(self, action):
            return super().step(action if len(wins) < 2 else 1 - action)

    return gym.wrappers.TimeLimit(Hidden(), 12)


def late_curriculum():
    """Build an environment that pays nothing after a million steps, which a closure counts."""
    steps = 0

    def pay(reward):
        nonlocal steps
        steps += 1
        return reward if steps < 1_000_000 else 0.0

    return gym.wrappers.TransformReward(pole(), pay)
