"""An environment is refused if its episodes depend on each other, however it draws its random numbers."""

import random
from contextlib import contextmanager
from types import SimpleNamespace

import numpy as np
import pytest

from zarathustra import Invalid
from zarathustra.authoring.environments import independence
from zarathustra.authoring.environments.differences import have_different_means, is_far_below, is_recovered
from zarathustra.authoring.environments.playing import POLICY_EPISODES, Player, summarize_observation
from zarathustra.authoring.environments.sources import opening
from zarathustra.authoring.environments.unseeded import check_unseeded_resets
from zarathustra.core.findings import decide

STEPS = 4
EXPERT_ACTION = 9  # which no random action equals
PLAYER = Player([0, 1, 2], lambda *_: (EXPERT_ACTION, None), STEPS)
NOISE = {
    "np_random": lambda env: env.np_random.normal(),
    "numpy": lambda _env: np.random.normal(),
    "random": lambda _env: random.random(),
    "unseeded": lambda env: env.unseeded.normal(),
    "unseeded global": lambda env: env.module.unseeded.normal(),
    "fixed": lambda env: env.fixed.random(),
    "fixed global": lambda env: env.module.fixed.random(),
    "reseeded": lambda env: np.random.seed(env.steps) or np.random.normal(),
    "private": lambda env: env.private.normal(),
    "seeded global": lambda _env: np.random.normal(),
    "shifted seed": lambda env: env.np_random.normal(),
    "none": lambda _env: 0.0,
}


class Lab:
    """Keeps every kind of state, of which `bonus` chooses what reaches the rewards."""

    def __init__(self, module, noise, bonus):
        self.module, self.kind, self.noise, self.bonus = module, noise, NOISE[noise], bonus
        self.unseeded, self.fixed = np.random.default_rng(), random.Random(1)
        self.episodes = self.expert_steps = self.last_action = 0

    def reset(self, seed=None):
        if seed is not None:
            self.np_random = np.random.default_rng(seed + 1 if self.kind == "shifted seed" else seed)
            self.private, self.first_seed = np.random.RandomState(seed), seed
            self.day, self.hour = -1, 0
            if self.kind == "seeded global":
                np.random.seed(seed)
        self.seed, self.steps = seed, 0
        self.day += 1
        self.episodes += 1
        self.module.episodes += 1
        self.module.stock = 10
        return np.array([self.noise(self)]), {}

    def step(self, action):
        self.steps += 1
        self.hour += 1
        self.action = action
        self.module.stock -= 1
        reward = action + self.bonus(self)
        self.expert_steps += action == EXPERT_ACTION
        self.last_action = action
        return np.array([self.noise(self)]), reward, self.steps == STEPS, False, {}

    def close(self):
        self.module = None


def source(noise="np_random", bonus=lambda _env: 0):
    @contextmanager
    def open_module(attempt):
        with opening(lambda: Lab(module, noise, bonus), attempt) as make:
            module = SimpleNamespace(episodes=0, unseeded=np.random.default_rng(), fixed=random.Random(2))
            yield make

    return open_module


@pytest.fixture(autouse=True)
def fixed_effort(monkeypatch):
    """Limit the episodes by their number, and not by the clock."""
    monkeypatch.setattr(independence, "SECONDS", np.inf)
    monkeypatch.setattr(independence, "MAX_EPISODES", 32)


@pytest.mark.parametrize(
    "noise", ["np_random", "numpy", "random", "unseeded", "unseeded global", "private", "seeded global", "shifted seed"]
)
def test_any_generator_and_a_harmless_counter_pass(noise):
    decide(independence.check_independence(PLAYER, source(noise), 16))
    decide(check_unseeded_resets(PLAYER, source(noise)))
    decide(independence.check_variety(PLAYER, source(noise)))
    decide(independence.check_published_source(PLAYER, source(noise), source(noise)))


def test_sticky_action_that_survives_a_reset_passes():
    sticky = source(bonus=lambda env: env.last_action * (env.np_random.random() < 0.2))
    assert independence._compare_reused_with_new(PLAYER, sticky, 16)
    decide(independence.check_independence(PLAYER, sticky, 16))
    decide(check_unseeded_resets(PLAYER, sticky))


@pytest.mark.parametrize(
    ("noise", "bonus"),
    [
        pytest.param("np_random", lambda env: env.episodes % 7, id="weekday"),
        pytest.param("numpy", lambda env: env.episodes % 7, id="weekday with global noise"),
        pytest.param("unseeded", lambda env: env.episodes % 7, id="weekday with noise that cannot be repeated"),
        pytest.param("np_random", lambda env: env.module.episodes % 7, id="global counter"),
        pytest.param("np_random", lambda env: env.episodes > 30, id="late curriculum"),
        pytest.param("np_random", lambda env: env.episodes % 4 == 3, id="holiday"),
        pytest.param("np_random", lambda env: env.steps == STEPS and env.episodes > 1, id="last step"),
        pytest.param("np_random", lambda env: env.expert_steps > 2 * STEPS, id="curriculum for a good policy"),
        pytest.param("np_random", lambda env: range(3)[env.episodes], id="data that run out"),
        pytest.param("fixed", lambda _env: 0, id="generator that the constructor seeds"),
        pytest.param("fixed global", lambda _env: 0, id="generator that the module seeds"),
    ],
)
def test_state_between_episodes_is_refused(noise, bonus):
    with pytest.raises(Invalid, match=r"when it is new than when it is reused.*np_random"):
        decide(independence.check_independence(PLAYER, source(noise, bonus), 16))


@pytest.mark.parametrize("noise", ["np_random", "numpy", "seeded global", "shifted seed"])
@pytest.mark.parametrize(
    "bonus",
    [
        pytest.param(lambda env: env.day % 7 / 1000, id="weekday with a tiny effect"),
        pytest.param(lambda env: env.day == 20, id="one holiday"),
        pytest.param(lambda env: env.hour > 50, id="clock that counts steps"),
        pytest.param(lambda env: env.action == EXPERT_ACTION and env.day % 7, id="weekday for a good policy"),
    ],
)
def test_counter_that_a_seed_restarts_is_refused_though_only_rewards_show_it(noise, bonus):
    with pytest.raises(Invalid, match="other rewards when `reset` gets a seed"):
        decide(check_unseeded_resets(PLAYER, source(noise, bonus)))


@pytest.mark.parametrize(
    ("noise", "bonus"),
    [
        pytest.param("private", lambda env: env.action == env.day % 3, id="same mean for random actions"),
        pytest.param("unseeded", lambda env: env.action == env.day % 3, id="noise that cannot be repeated"),
        pytest.param("private", lambda env: 9 * (0, 1, -1)[env.day % 3], id="same mean for all actions"),
        pytest.param("np_random", lambda env: env.seed is None and env.np_random.integers(7), id="no counter"),
    ],
)
def test_seed_that_changes_the_distribution_of_rewards_is_refused(noise, bonus):
    with pytest.raises(Invalid, match="other average observations or rewards when `reset` gets a seed"):
        decide(check_unseeded_resets(PLAYER, source(noise, bonus)))


def test_week_that_starts_on_a_random_day_passes():
    week = source("none", lambda env: (env.day + np.random.default_rng(env.first_seed).integers(7)) % 7)
    decide(check_unseeded_resets(PLAYER, week))


@pytest.mark.parametrize("noise", ["np_random", "unseeded"])
def test_shared_state_is_refused_unless_a_round_has_one_episode(noise):
    shelf = source(noise, lambda env: env.module.stock)
    with pytest.raises(Invalid, match="Copies of the environment share state"):
        decide(independence.check_independence(PLAYER, shelf, 2))
    decide(independence.check_independence(PLAYER, shelf, 1))


@pytest.mark.parametrize("noise", ["none", "fixed", "reseeded"])
def test_environment_that_ignores_its_seed_is_refused(noise):
    with pytest.raises(Invalid, match="same episode for every seed"):
        decide(independence.check_variety(PLAYER, source(noise)))


def test_randomness_that_only_a_good_policy_reaches_counts():
    late = source("none", lambda env: env.expert_steps and env.np_random.random())
    decide(independence.check_variety(PLAYER, late))


def test_rounding_is_no_difference_but_a_small_bonus_is():
    numbers = [0, 1, POLICY_EPISODES]
    assert not independence.compare_sources(
        PLAYER, source(bonus=lambda _: 1), source(bonus=lambda _: 1 + 1e-7), numbers
    )
    assert independence.compare_sources(PLAYER, source(), source(bonus=lambda _: 0.01), numbers).subject == "rewards"


def test_summary_changes_with_the_place_of_one_pixel():
    first, second = (summarize_observation({"image": np.eye(1, 256, place), "step": 3}) for place in (0, 16))
    assert not np.allclose(first, second)


@pytest.mark.parametrize(
    ("first", "second", "is_different"),
    [
        ([500] * 5, [500] * 100 + [20] * 28, False),  # five episodes can miss every crash
        ([0, 0, 0, 1, 1], [0] * 128, False),
        ([0.1] * 5, [np.float32(0.1)] * 5, False),
        ([14, 15, 16] * 10, [0, 1] * 64, True),
        ([100] * 5, [101] * 5, True),
    ],
)
def test_only_a_clear_difference_of_returns_counts(first, second, is_different):
    assert have_different_means(first, second) is is_different


@pytest.mark.parametrize(
    ("returns", "recorded", "is_far"),
    [
        ([12, 13, 14] * 3, [60, 100, 140] * 5, True),
        ([-200] * 5, [-110, -120, -130] * 5, True),
        ([450] * 5, [500] * 15, False),
        ([30] * 5, [20, 100, 200] * 5, False),  # training had such episodes too
        ([0, 0, 0, 100, 100], [80] * 15, False),
    ],
)
def test_return_is_far_below_the_record_only_beyond_doubt(returns, recorded, is_far):
    assert is_far_below(returns, recorded) is is_far


@pytest.mark.parametrize(("repaired", "expected"), [([-100, -160] * 5, True), ([-195] * 9, False), ([-200] * 9, False)])
def test_repair_must_win_back_half_of_the_loss(repaired, expected):
    assert is_recovered([-200] * 9, [-120, -190] * 10, repaired) is expected
