"""State that outlives an episode is refused though no policy at hand ever changes it. Logs and caches pass."""

from functools import partial

import pytest

from zarathustra import Invalid
from zarathustra.authoring.environments.carry_over import require_no_carry_over
from zarathustra.authoring.environments.playing import Player
from zarathustra.authoring.environments.sources import opening

PLAYER = Player([0, 1, 2], lambda _observation, _rng: 0, 4)  # which never takes the winning action
GAME = """
import numpy as np

STATE, LEVEL = {{"level": 0, "size": 3}}, 0

class Coach:
    def __init__(self):
        self.stage, self.is_active = "easy", False

    def train(self, env):
        if self.is_active:
            env.level += 1

    def promote(self):
        self.stage = "hard"

class Game:
    rank = 0

    def __init__(self):
        self.level = self.wins = self.score = self.last = 0
        self.prize, self.is_claimed, self.has_curriculum = 8.0, False, False
        self.history, self.cache, self.table, self.coach = [], {{}}, None, Coach()
        self.walls, self.known = np.ones(3), np.full(3, np.nan)

    def reset(self, seed=None, options=None):
        if seed is not None:
            self.rng = np.random.default_rng(seed)
        {reset}
        self.score = 0
        return self.rng.random(1), {{}}

    def step(self, action):
        global LEVEL
        won, reward = action == 9, self.rng.random()
        self.score += won
        {step}
        return self.rng.random(1), {reward}, False, False, {{"wins": self.wins}}

    def set_level(self, level):
        self.level = level

    def close(self):
        pass
"""


def check(reset="", step="", reward="reward"):
    source, names = GAME.format(reset=reset, step=step, reward=reward), {"__name__": "game"}
    exec(source, names)  # noqa: S102
    require_no_carry_over(PLAYER, partial(opening, names["Game"]), source)


@pytest.mark.parametrize(
    ("name", "reset", "step", "reward"),
    [
        ("level", "if self.score >= 3: self.level = 1", "", "self.level"),
        ("score", "self.level = int(self.score >= 3)", "", "self.level"),
        ("history", "self.history.append(self.score)", "", "np.mean(self.history[-20:]) > 3"),
        ("stage", "", "if won: self.coach.promote()", "self.coach.stage == 'hard'"),
        ("level", "self.coach.is_active = True", "if won: self.coach.train(self)", "self.level"),
        ("prize", "", "if won: reward = self.prize; self.prize /= 2", "reward"),
        ("is_claimed", "", "if won and not self.is_claimed: reward = 5; self.is_claimed = True", "reward"),
        ("wins", "", "self.wins += won", "self.wins > 50_000"),
        ("wins", "if seed is not None: self.wins = 0", "self.wins += won", "self.wins // 10"),
        ("walls", "", "if won: self.walls[0] = 0", "self.walls[action]"),
        ("unlocked", "", "if won: self.unlocked = True", "getattr(self, 'unlocked', False)"),
        ("rank", "", "Game.rank += won", "Game.rank"),
        ("level", "", "STATE['level'] += won", "STATE['level']"),
        ("LEVEL", "", "LEVEL += won", "LEVEL"),
        ("level", "", "if won: self.set_level(2)", "self.level"),
        ("level", "", "if won: setattr(self, 'level', 2)", "self.level"),
        ("level", "", "if won: self.set_wrapper_attr('level', 2)", "self.level"),
        ("level", "", "if won: [setattr(self, name, value) for name, value in STATE.items()]", "self.level"),
    ],
)
def test_state_behind_a_gate_is_refused(name, reset, step, reward):
    with pytest.raises(Invalid, match=f"keeps `{name}` from one episode to the next"):
        check(reset, step, reward)


@pytest.mark.parametrize(
    ("reset", "step", "reward"),
    [
        pytest.param("self.history.append(self.score)", "self.wins += won", "reward", id="logs"),
        pytest.param("self.level = 0", "self.level += won", "self.level", id="level within an episode"),
        pytest.param("self.coach = Coach()", "if won: self.coach.promote()", "len(self.coach.stage)", id="new part"),
        pytest.param("self.walls[0] = 1", "if won: self.walls[0] = 0", "self.walls[action]", id="restored cell"),
        pytest.param("if self.table is None: self.table = np.arange(3)", "", "self.table[action]", id="lazy table"),
        pytest.param("", "if action not in self.cache: self.cache[action] = action", "self.cache[action]", id="memo"),
        pytest.param("", "if np.isnan(self.known[action]): self.known[action] = 2", "self.known[action]", id="array"),
        pytest.param("if options: self.level = options['level']", "", "self.level", id="options"),
        pytest.param("[setattr(self, k, v) for k, v in (options or {}).items()]", "", "self.level", id="named options"),
        pytest.param("[setattr(self, k, v) for k, v in STATE.items()]", "", "self.level", id="restored by name"),
        pytest.param("", "if self.has_curriculum and won: self.level += 1", "self.level", id="disabled curriculum"),
        pytest.param("", "if won: self.coach.train(self)", "self.level", id="disabled in another object"),
        pytest.param("", "if won: last = 1; self.last = last; reward = self.last", "reward", id="scratch"),
        pytest.param("", "STATE['level'] += 1", "STATE['size'] + self.level", id="settings"),
        pytest.param("", "self.last = self.last if reward < 0.1 else action", "self.last", id="sticky action"),
    ],
)
def test_state_that_reaches_no_later_episode_passes(reset, step, reward):
    check(reset, step, reward)
