"""The evaluator that `env=` writes computes what Stable-Baselines3 does, and names what it cannot run."""

import subprocess
import sys

import numpy as np
import pytest
import torch
from torch import nn

from zarathustra import Invalid, from_module
from zarathustra.authoring.continuous.conversion import convert_as_called
from zarathustra.authoring.continuous.drafts import ContinuousOptions
from zarathustra.authoring.environments.rollouts import Cost, Round
from zarathustra.formats.architecture import parse_architecture
from zarathustra.formats.work import Effort, validate_budget

SDE = {"use_sde": True, "policy_kwargs": {"squash_output": True}}


@pytest.mark.parametrize(
    ("algorithm", "observations", "actions", "options"),
    [
        ("PPO", "box", "discrete", {}),
        ("PPO", "image", "multi-discrete", {}),
        ("PPO", "dict", "matrix", {"normalize": {"norm_obs_keys": ["position"], "clip_obs": 1}}),
        ("PPO", "matrix", "box", SDE),
        ("A2C", "discrete", "multi-binary", {}),
        ("A2C", "multi-discrete", "box", {}),
        ("DQN", "multi-binary", "discrete", {}),
        ("DQN", "dict", "discrete", {}),
        ("SAC", "box", "box", {"normalize": {"epsilon": 2}}),
        ("TD3", "image", "box", {}),
    ],
)
def test_mean_return_equals_evaluate_policy(kit, algorithm, observations, actions, options):
    make = kit.matching(observations, actions)
    model = kit.build_model(algorithm, make, **options).learn(32)
    test, module = kit.write(model, make)
    for seed in range(4):
        expected = kit.evaluate_with_library(model, make, np.random.default_rng(seed))
        assert kit.play(test, module, seed).mean() == pytest.approx(expected, abs=1e-4)
    convert_as_called(
        module, None, test.file, ContinuousOptions(), pytest.fail
    )  # which compares the engine with the module


@pytest.mark.parametrize(
    ("algorithm", "actions"),
    [("PPO", "discrete"), ("PPO", "multi-discrete"), ("A2C", "multi-binary"), ("PPO", "box"), ("SAC", "box")],
)
def test_sampled_actions_have_the_library_distribution(kit, algorithm, actions):
    make = kit.matching("box", actions)
    model = kit.build_model(algorithm, make)
    for weight in model.policy.parameters():
        nn.init.normal_(weight, std=0.4)
    test, module = kit.write(model, make, sample=True)
    observations = np.ones((20_000, 3), np.float32)
    choose, rng = test.file.execute()["choose_actions"], np.random.default_rng(0)
    found = choose(kit.TorchModel(module), list(observations), model.action_space, rng)
    expected = model.predict(observations)[0].astype(float)
    assert found.mean(0) == pytest.approx(expected.mean(0), abs=0.06 * expected.std())
    assert found.std(0) == pytest.approx(expected.std(0), abs=0.06 * expected.std())
    assert kit.play(test, module).tolist() == kit.play(test, module).tolist()
    convert_as_called(module, None, test.file, ContinuousOptions(), pytest.fail)


class Agent(nn.Module):
    def __init__(self, compute):
        super().__init__()
        self.layer, self.compute = nn.Linear(3, 5), compute

    def forward(self, observations):
        return self.compute(self.layer, observations)


@pytest.mark.parametrize(
    ("observations", "compute"),
    [
        ("box", lambda layer, x: layer(x)),
        ("box", lambda layer, x: layer(x).argmax(1) - 2),
        ("box", lambda layer, x: (layer(x), x.sum(1))),
        ("dict", lambda layer, x: {"logits": layer(x["position"])}),
        ("tuple", lambda layer, x: layer(x[0])),
    ],
)
def test_any_module_chooses_actions_by_logits_or_itself(kit, observations, compute):
    make, module = kit.matching(observations, "shifted"), Agent(compute)
    module.layer.bias.data[3] = 100  # the fourth action, which is 1
    test, _ = kit.write(module, make, count=1)
    env, total, is_over = make(), 0, False
    env.reset(seed=int(np.random.default_rng(0).integers(2**31)))
    while not is_over:
        _, reward, terminated, truncated, _ = env.step(1)
        total, is_over = total + reward, terminated or truncated
    assert kit.play(test, module) == pytest.approx([total])
    convert_as_called(module, None, test.file, ContinuousOptions(), pytest.fail)


class Remembering(nn.Module):
    def __init__(self):
        super().__init__()
        self.cell = nn.GRUCell(3, 5)

    def forward(self, observations, state=None):
        state = self.cell(observations, state)
        return state, state


@pytest.mark.parametrize(
    ("module", "message"),
    [
        (Remembering(), "recurrent.*your own evaluate"),
        (Agent(lambda layer, x: torch.multinomial(layer(x).softmax(1) + 9, 1)), "sample=True"),
        (Agent(lambda layer, x: torch.distributions.Categorical(logits=layer(x))), "returns a Categorical"),
        (Agent(lambda layer, x: (layer(x), layer(-x))), "several outputs.*call"),
        (nn.Linear(3, 4), "need 5 logits"),
        (nn.Linear(4, 5), "fails on a batch of the observations"),
    ],
)
def test_unsuitable_module_is_refused(kit, module, message):
    with pytest.raises(Invalid, match=message):
        kit.write(module, kit.matching())


@pytest.mark.parametrize(
    ("name", "message"),
    [
        ("endless", "no time limit.*max_steps"),
        ("normalizing", "NormalizeObservation learns statistics.*VecNormalize"),
        ("scaling_rewards", "NormalizeReward learns statistics.*only for training"),
        ("doubling_monitored", "wrapper Monitor"),
        ("vectorized", "one gymnasium.Env, not a DummyVecEnv"),
    ],
)
def test_unsuitable_environment_is_refused(kit, name, message):
    with pytest.raises(Invalid, match=message):
        kit.write(nn.Linear(4, 2), getattr(kit, name))


def test_instance_unknown_id_and_text_observations_are_refused(kit):
    for env, message in (
        (kit.pole(), "id, or a function"),
        ("CartPol-v1", "NameNotFound"),
        (kit.matching("text"), "include a Text"),
    ):
        with pytest.raises(Invalid, match=message):
            kit.write(nn.Linear(4, 2), env)


def test_outer_monitor_is_left_out(kit):
    assert "stable_baselines3" not in kit.write(nn.Linear(4, 2), kit.monitored)[0].file.source


@pytest.mark.parametrize(("env", "max_steps", "steps"), [("endless", 5, 5), ("pole", 5, 5), ("pole", 99, 30)])
def test_lower_time_limit_ends_a_perfect_episode(kit, env, max_steps, steps):
    balancing = nn.Linear(4, 2, bias=False)
    balancing.weight.data = torch.tensor([[0.0, 0, 0, 0], [0, 0, 1, 1]])
    test, _ = kit.write(balancing, getattr(kit, env), max_steps=max_steps)
    assert kit.play(test, balancing).tolist() == [steps] * 4
    assert test.file.settings == {"CALLS": 4 * steps}


@pytest.mark.parametrize(
    ("cost", "expected"),
    [
        (Cost(steps=24, seconds=0.001, bytes=10**4), Round(128, copies=1)),
        (Cost(steps=500, seconds=0.003, bytes=10**4), Round(128, copies=8)),
        (Cost(steps=500, seconds=0.01, bytes=10**4), Round(32, copies=2)),
        (Cost(steps=500, seconds=0.1, bytes=10**4), Round(4, copies=1)),
        (Cost(steps=10_000, seconds=0.005, bytes=50 * 2**20), Round(2, copies=2)),
    ],
)
def test_round_fits_even_if_every_episode_lasts_to_its_limit(cost, expected):
    assert cost.choose_round(None) == expected


def test_expensive_model_gets_more_copies_instead_of_fewer_rounds():
    layers = [layer for _ in range(30) for layer in (nn.Linear(64, 64), nn.Tanh())]
    architecture = parse_architecture(from_module(nn.Sequential(*layers), torch.zeros(1, 64))[0])
    cost = Cost(steps=500, seconds=0.003, bytes=10**4)
    size = cost.choose_round(None, architecture)

    assert size.episodes == 128
    assert 1 < size.turns < cost.choose_round(None).turns
    validate_budget(architecture, Effort(size.copies, rounds=32, times=cost.count_calls(size)))


def test_slow_round_gets_a_warning_or_is_refused():
    assert "slower operator" in Cost(steps=500, seconds=3, bytes=0).check_margin(Round(1, 1))[0]
    for seconds, count in ((0.2, 32), (6, None)):
        with pytest.raises(Invalid, match="max_steps"):
            Cost(steps=500, seconds=seconds, bytes=0).choose_round(count)


@pytest.mark.parametrize(("count", "copies"), [(12, 1), (12, 3), (7, 3)])
@pytest.mark.parametrize("first_action", [0, 1])
def test_state_that_only_a_winner_changes_counts_as_in_evaluate_policy(kit, monkeypatch, count, copies, first_action):
    monkeypatch.setattr(Cost, "choose_round", lambda *_, **__: Round(count, copies))
    make = kit.hidden_curriculum
    model = kit.build_model("PPO", make)
    nn.init.zeros_(model.policy.action_net.weight)
    model.policy.action_net.bias.data[first_action] = 1
    test, module = kit.write(model, make)

    returns = kit.play(test, module).tolist()
    envs = kit.DummyVecEnv([make] * copies)
    expected, _ = kit.evaluate_policy(model, envs, count, return_episode_rewards=True, warn=False)
    assert sorted(returns) == sorted(expected)
    assert sum(returns) == (12 * 2 * copies if first_action == 0 else 0)


def test_registered_id_is_known_to_another_process(kit, monkeypatch):
    monkeypatch.setitem(kit.gym.registry, "Short-v0", kit.gym.spec("CartPole-v1"))
    del kit.gym.registry["Short-v0"]
    entry_point = "gymnasium.envs.classic_control:CartPoleEnv"
    kit.gym.register("Short-v0", entry_point, max_episode_steps=7, kwargs={"sutton_barto_reward": True})
    source = kit.write(nn.Linear(4, 2), "Short-v0")[0].file.source
    program = (
        f"import sys; sys.path = {sys.path}\n{source}\nprint(make_env().spec.max_episode_steps, make_env().spec.kwargs)"
    )
    printed = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True).stdout  # noqa: S603
    assert printed == "7 {'sutton_barto_reward': True}\n"
