"""Creation refuses a test that measures something else than the owner's own environment and model do."""

import sys
from copy import deepcopy
from functools import partial
from importlib import import_module

import numpy as np
import pytest
import torch
from torch import nn

from zarathustra import Episodes, Invalid
from zarathustra.authoring.environments.checks import check_environment, score_original
from zarathustra.authoring.environments.evaluator import write_test
from zarathustra.authoring.environments.factory import build_environment
from zarathustra.core.findings import Rule, decide


@pytest.mark.parametrize(
    ("name", "message"),
    [("centering", "when it is reused"), ("weekdays", "when it is reused"), ("same_seed", "same episode")],
)
def test_dependent_or_fixed_episodes_are_refused_even_with_sampled_actions(kit, name, message):
    with pytest.raises(Invalid, match=message):
        kit.check(nn.Linear(4, 2), getattr(kit, name), sample=True)


@pytest.mark.parametrize(
    ("name", "message"),
    [
        ("normalizing", "NormalizeObservation learns statistics.*VecNormalize"),
        ("scaling_rewards", "NormalizeReward learns statistics.*only for training"),
    ],
)
def test_wrapper_that_learns_statistics_is_named(kit, name, message):
    with pytest.raises(Invalid, match=message):
        kit.check(nn.Linear(4, 2), getattr(kit, name))


def test_state_that_no_episode_leaves_changed_passes(kit):
    assert kit.check(nn.Linear(2, 3), kit.Cart)
    assert kit.check(nn.Linear(4, 2), kit.frozen_statistics)


def test_curriculum_beyond_all_replays_is_an_objection(kit):
    with pytest.raises(Invalid, match=r"once its counters \(`steps`\).*late-curriculum"):
        kit.check(nn.Linear(4, 2), kit.late_curriculum)
    assert kit.check(nn.Linear(4, 2), kit.late_curriculum, accepted=[Rule.LATE_CURRICULUM])


@pytest.mark.parametrize("actions", ["discrete", "multi-discrete", "multi-binary"])
def test_checks_take_only_legal_actions(kit, actions):
    test, _ = kit.write(model := kit.build_model("MaskablePPO", make := kit.restricted("box", actions)), make)
    with test.open_published(0) as published:
        assert all(record.ending for record in test.player.play_in_turn(published(), range(16)).values())
    assert kit.check(model, make)


def test_other_masks_than_in_training_are_refused(kit):
    model = kit.build_model("MaskablePPO", lambda: kit.ActionMasker(kit.pole(), lambda _env: [True, True]))
    with pytest.raises(Invalid, match=r"own environment gives other .*observations"):
        kit.check(model, kit.with_action_masker)


def test_recurrent_model_has_the_return_of_its_library(kit):
    model = kit.build_model("RecurrentPPO", make := kit.matching("box", "box"))
    returns, venv = kit.check(model, make), kit.DummyVecEnv([make])
    venv.seed(0)
    expected, _ = kit.evaluate_policy(model, venv, len(returns), return_episode_rewards=True, warn=False)
    assert returns == pytest.approx(expected, rel=1e-5)


def test_class_that_was_changed_after_its_definition_is_refused(kit, monkeypatch):
    monkeypatch.setattr(kit.Matching, "step", lambda env, _action: (env.shown, 1.0, False, False, {}))
    monkeypatch.setattr(kit.Matching.step, "__module__", "elsewhere")
    with pytest.raises(Invalid, match="behaves differently"):
        kit.check(nn.Linear(3, 5), kit.matching())


CALENDAR = """
import gymnasium

class Calendar(gymnasium.Env):
    observation_space, action_space, days = gymnasium.spaces.Box(0, 1, (1,)), gymnasium.spaces.Discrete(2), 0

    def reset(self, *, seed=None, options=None):
        super().reset(seed=seed)
        Calendar.days += 1
        return self.np_random.random(1, "float32"), {}

    def step(self, action):
        return self.np_random.random(1, "float32"), float(Calendar.days == 9), True, False, {}

gymnasium.register("Calendar-v0", Calendar, max_episode_steps=1)
"""


def test_state_in_a_package_is_found_and_the_package_is_left_alone(kit, tmp_path, monkeypatch, request):
    (tmp_path / "calendar_lab.py").write_text(CALENDAR)
    monkeypatch.syspath_prepend(tmp_path)
    lab, make = import_module("calendar_lab"), partial(build_environment, "Calendar-v0")
    request.addfinalizer(lambda: (sys.modules.pop("calendar_lab"), kit.gym.registry.pop("Calendar-v0")))
    test = write_test("Calendar-v0", make(), Episodes(count=4), nn.Linear(1, 2), None, ["calendar_lab"])
    days = lab.Calendar.days
    with pytest.raises(Invalid, match="when it is reused"):
        decide(check_environment(test, make))
    assert sys.modules["calendar_lab"] is lab
    assert type(make().unwrapped).days == days


def test_weekday_that_a_seed_restarts_is_refused_though_the_return_is_the_same(kit):
    with pytest.raises(Invalid, match="other first observations when `reset` gets a seed"):
        kit.check(nn.Linear(4, 2), kit.restarted_week)


@pytest.mark.filterwarnings("ignore:.*out of date")
def test_return_that_differs_from_the_operators_is_refused(kit):
    model, episodes = nn.Linear(4, 2), Episodes(count=1)  # so operators play only seeded episodes
    test = write_test(kit.unseeded, kit.unseeded(), episodes, model, None, [])
    with pytest.raises(Invalid, match="when one environment plays episode after episode"):
        decide(score_original(model, test, kit.unseeded, episodes)[1])


def pendulum(kit, **options):
    return partial(kit.gym.make, "Pendulum-v1", **{"max_episode_steps": 4} | options)


@pytest.mark.parametrize(
    ("options", "wrap", "subject"),
    [
        ({"g": 9.0}, lambda _, env: env, "observations"),
        ({"max_episode_steps": 9}, lambda _, env: env, "episode lengths"),
        ({}, lambda wrappers, env: wrappers.TransformObservation(env, lambda x: x / 2, None), "first observations"),
        ({}, lambda wrappers, env: wrappers.TransformAction(env, lambda action: -action, None), "observations"),
        ({}, lambda wrappers, env: wrappers.ClipReward(env, -1, 0), "rewards"),
    ],
)
def test_other_training_environment_is_refused_unless_it_is_meant(kit, options, wrap, subject):
    model = kit.build_model("PPO", lambda: wrap(kit.gym.wrappers, pendulum(kit, **options)()))
    with pytest.raises(Invalid, match=f"own environment gives other {subject} .*differs_from_training"):
        kit.check(model, pendulum(kit))
    assert kit.check(model, pendulum(kit), differs_from_training=True)


def test_harmless_wrappers_and_arguments_pass_and_training_is_undisturbed(kit, tmp_path):
    def make():
        logged = kit.Monitor(pendulum(kit, g=10.0)(), str(tmp_path / "log"))
        return kit.gym.wrappers.NormalizeReward(logged)

    model = kit.build_model("PPO", make, wrap=kit.VecScaling, normalize={}).learn(32)

    def read_state():
        env = model.env.unwrapped.envs[0].unwrapped
        return deepcopy(
            [model._last_obs, model.env.obs_rms.mean, env.state, (tmp_path / "log.monitor.csv").read_text()]
        )

    before = read_state()
    returns = kit.check(model, pendulum(kit))
    np.testing.assert_equal(read_state(), before)

    venv = kit.DummyVecEnv([pendulum(kit)])
    venv.seed(0)
    venv = kit.VecNormalize(venv, training=False, norm_reward=False)
    venv.obs_rms = model.env.obs_rms
    expected, _ = kit.evaluate_policy(model, venv, len(returns), return_episode_rewards=True, warn=False)
    assert returns == pytest.approx(expected, rel=1e-5)
    model.env.close()


def test_training_environment_without_a_copy_is_played_itself(kit):
    model = kit.build_model("PPO", pendulum(kit, g=9.0)).learn(32)
    model.env.envs[0].unwrapped.stream = (number for number in ())  # a generator cannot be copied
    with pytest.raises(Invalid, match="own environment gives other observations"):
        kit.check(model, pendulum(kit))
    assert model._last_obs is None


@pytest.mark.parametrize("subject", ["observations", "actions", "rewards"])
def test_vectorized_wrapper_that_changes_something_is_refused(kit, subject):
    model = kit.build_model("PPO", pendulum(kit), wrap=partial(kit.VecScaling, **{subject: 2}))
    with pytest.raises(Invalid, match=f"VecScaling changes its {subject}"):
        kit.check(model, pendulum(kit))


def test_reloaded_model_far_below_its_record_is_refused(kit, tmp_path):
    model = kit.build_model("DQN", lambda: kit.Monitor(kit.pole()), policy_kwargs={"net_arch": []}).learn(1)
    model.exploration_rate = 0.0
    model.ep_info_buffer.extend([{"r": 30.0, "l": 30}] * 10)
    balancing = torch.tensor([[0.0, 0, 0, 0], [0, 0, 1, 1]])

    def reload(weights):
        model.q_net.q_net[0].load_state_dict({"weight": weights, "bias": torch.zeros(2)})
        model.save(tmp_path / "dqn.zip")
        return type(model).load(tmp_path / "dqn.zip")

    assert set(kit.check(reload(balancing), kit.pole)) == {30}
    with pytest.raises(Invalid, match=r"recorded 30 .*VecNormalize"):
        kit.check(reload(-balancing), kit.pole)
    assert set(kit.check(reload(balancing), kit.pole, max_steps=5)) == {5}


def test_reloaded_model_that_recovers_on_standardized_observations_is_refused(kit, tmp_path):
    model = kit.build_model("DQN", kit.Thermostat, policy_kwargs={"net_arch": []}).learn(1)
    model.q_net.q_net[0].load_state_dict({"weight": torch.tensor([[-1.0], [1.0]]), "bias": torch.zeros(2)})
    model.ep_info_buffer.extend([{"r": recorded, "l": 20} for recorded in (8, 20, 20, 20) * 5])  # 10 is not far below
    model.save(tmp_path / "dqn.zip")
    with pytest.raises(Invalid, match="recovers on standardized observations"):
        kit.check(type(model).load(tmp_path / "dqn.zip"), kit.Thermostat, max_steps=20)
