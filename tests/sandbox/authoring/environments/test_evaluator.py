"""The evaluator that `env=` writes computes what Stable-Baselines3 does, and names what it cannot run."""

import subprocess
import sys

import numpy as np
import pytest
import torch
from torch import nn

from zarathustra import Invalid, from_module
from zarathustra.authoring.environments import time_limits
from zarathustra.authoring.environments.algorithms import validate_model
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
        ("MaskablePPO", "box", "discrete", {"normalize": {}}),
        ("MaskablePPO", "dict", "multi-discrete", {}),
        ("MaskablePPO", "box", "multi-binary", {}),
        ("RecurrentPPO", "box", "box", {"normalize": {}, "policy_kwargs": {"n_lstm_layers": 2}}),
        ("RecurrentPPO", "dict", "multi-discrete", {}),
    ],
)
def test_mean_return_equals_evaluate_policy(kit, algorithm, observations, actions, options):
    make = (kit.restricted if algorithm == "MaskablePPO" else kit.matching)(observations, actions)
    model = kit.build_model(algorithm, make, **options).learn(32)
    test, module = kit.write(model, make)
    for seed in range(4):
        expected = kit.evaluate_with_library(model, make, np.random.default_rng(seed))
        assert kit.play(test, module, seed).mean() == pytest.approx(expected, abs=1e-4)
    kit.convert(test, module)


@pytest.mark.parametrize(
    ("algorithm", "actions"),
    [
        ("PPO", "discrete"),
        ("PPO", "multi-discrete"),
        ("A2C", "multi-binary"),
        ("PPO", "box"),
        ("SAC", "box"),
        ("MaskablePPO", "discrete"),
        ("MaskablePPO", "multi-binary"),
        ("RecurrentPPO", "box"),
    ],
)
def test_sampled_actions_have_the_library_distribution(kit, algorithm, actions):
    make = (kit.restricted if algorithm == "MaskablePPO" else kit.matching)("box", actions)
    model = kit.build_model(algorithm, make)
    for weight in model.policy.parameters():
        nn.init.normal_(weight, std=0.4)
    test, module = kit.write(model, make, sample=True)
    observations = np.ones((20_000, 3), np.float32)
    choose, rng = test.file.execute()["choose_actions"], np.random.default_rng(0)
    masks = np.tile([1, 0, 1, 1, 0, 1][: 5 if actions == "discrete" else 6], (len(observations), 1)).astype(bool)
    found, _ = choose(kit.TorchModel(module), observations, masks, [None] * len(masks), model.action_space, rng)
    expected = model.predict(observations, **{"action_masks": masks} if test.agent.has_masks else {})[0].astype(float)
    assert found.mean(0) == pytest.approx(expected.mean(0), abs=0.06 * expected.std())
    assert found.std(0) == pytest.approx(expected.std(0), abs=0.06 * expected.std())
    assert kit.play(test, module).tolist() == kit.play(test, module).tolist()
    kit.convert(test, module)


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
    kit.convert(test, module)


class Remembering(nn.Module):
    """Has a state on the first axis, and one of two tensors on the second."""

    def __init__(self):
        super().__init__()
        self.cell, self.lstm = nn.GRUCell(3, 4), nn.LSTM(4, 5, num_layers=2)

    def forward(self, observations, gain=9, memory=None, action_mask=None):
        first, second = memory or (None, None)
        first = self.cell(observations, first)
        logits, second = self.lstm(gain * first[None], second)
        return logits[0].masked_fill(~action_mask, -torch.inf), (first, second)


class Greedy(nn.Linear):
    def forward(self, observations, mask):
        return super().forward(observations).masked_fill(~mask, -1e9).argmax(1)


def act_with_memory(module, observation, mask, state):
    logits, state = module(observation, memory=state, action_mask=mask)
    return logits.argmax(), state


@pytest.mark.parametrize(
    ("build", "act"),
    [
        (Remembering, act_with_memory),
        (lambda: Greedy(3, 5), lambda module, x, mask, _: (module(x, mask)[0], None)),
        (lambda: nn.Linear(3, 5), lambda module, x, mask, _: (module(x).masked_fill(~mask, -1e9).argmax(), None)),
    ],
)
@pytest.mark.parametrize("copies", [1, 3])
def test_own_module_with_a_mask_or_a_state_plays_as_in_a_plain_loop(kit, monkeypatch, build, act, copies):
    monkeypatch.setattr(Cost, "choose_round", lambda *_, **__: Round(9, copies))
    torch.manual_seed(0)
    module, make, expected = build(), kit.restricted(), []
    seed, env = int(np.random.default_rng(0).integers(2**31)), make()
    for number in range(9):
        observation, state, total, endings = env.reset(seed=seed + number)[0], None, 0, [False]
        while not any(endings):
            inputs = (torch.tensor(array)[None] for array in (observation, env.unwrapped.action_masks()))
            action, state = act(module, *inputs, state)
            observation, reward, *endings, _ = env.step(int(action))
            total += reward
        expected.append(total)

    test, _ = kit.write(module, make)
    assert kit.play(test, module) == pytest.approx(expected)
    kit.convert(test, module)


def test_masks_apply_only_where_the_library_applies_them(kit):
    assert not kit.write(kit.build_model("PPO", kit.Picks), kit.Picks, max_steps=3)[0].agent.has_masks
    model = kit.build_model("MaskablePPO", kit.with_action_masker)
    test, module = kit.write(model, kit.with_action_masker)
    assert "sb3_contrib" not in test.file.source
    expected = kit.evaluate_with_library(model, kit.with_action_masker, np.random.default_rng(0))
    assert kit.play(test, module).mean() == expected
    with pytest.raises(Invalid, match="no method `action_masks"):
        validate_model(model, kit.pole(), sample=False)


class Hoarding(nn.Module):
    def __init__(self):
        super().__init__()
        self.cell, self.state = nn.GRUCell(3, 5), None

    def forward(self, observations):
        self.state = self.cell(observations, self.state)
        return self.state


class LearnedStart(nn.Linear):
    def __init__(self):
        super().__init__(3, 5)
        self.start = nn.Parameter(torch.zeros(5))

    def forward(self, observations, state=None):
        state = super().forward(observations) + (self.start if state is None else state)
        return state, state


@pytest.mark.parametrize(
    ("module", "message"),
    [
        (Hoarding(), "keeps state between calls.*as an argument"),
        (LearnedStart(), "does not start from a state of zeros"),
        (nn.GRUCell(3, 5), "takes `hx`, but returns no state"),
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


def test_limit_that_creation_chooses_cuts_no_episode_short(kit, monkeypatch):
    monkeypatch.setattr(time_limits, "LONGEST_EPISODE", 300)
    truncating, _ = kit.write(nn.Linear(2, 3), kit.Cart)
    assert (truncating.steps, truncating.notes["max_steps"][:9]) == (12, "set to 12")
    assert kit.write(nn.Linear(6, 6), kit.Picks)[0].steps == 6
    falling = nn.Linear(4, 2)
    falling.bias.data[0] = 100
    assert kit.write(falling, kit.unlimited)[0].steps >= 200  # although it falls after 10 steps
    with pytest.raises(Invalid, match=r"lasts beyond 300 steps.*max_steps"):
        kit.write(nn.Linear(3, 1), kit.endless)


@pytest.mark.parametrize(("env", "max_steps", "steps"), [("unlimited", 5, 5), ("pole", 5, 5), ("pole", 99, 30)])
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
    assert "slower operator" in Cost(steps=500, seconds=3, bytes=0).check_margin(Round(1, 1))[0].message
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
