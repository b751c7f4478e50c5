"""A curriculum is refused wherever it keeps its state and however late it advances. Logs and caches pass."""

import logging
from contextlib import contextmanager

import pytest

from zarathustra import Invalid
from zarathustra.authoring.environments import aging, counters, replay
from zarathustra.authoring.environments.playing import Player
from zarathustra.authoring.environments.sources import opening
from zarathustra.core.findings import Rule, decide

# An episode is won by the right action in each of its 8 steps, which random actions do once in 6,561 episodes.
PLAYER = Player([0, 1, 2], lambda *_: (0, None), 8)
GAME = """
import collections, dataclasses, logging, time, types
import numpy as np

TOTAL = 0

@dataclasses.dataclass(frozen=True, slots=True)
class Progress:
    wins: int = 0

def make():
    wins, left, rate, level, last = 0, 100_000, 0.0, 0, 0
    box, history, window = [0], [], collections.deque(maxlen=2_000)
    stages, per_level = [types.SimpleNamespace(wins=0) for _ in range(2)], np.zeros(3, int)
    progress, tickets, cache, unseeded = Progress(), iter(range(400_000)), {{}}, np.random.default_rng()
    schedule, draws = (number // 2_000 for number in range(9_000)), (unseeded.normal() for _ in range(9_000))

    class Game:
        def reset(self, seed=None):
            nonlocal wins
            if seed is not None:
                self.np_random, self.private = np.random.default_rng(seed), np.random.default_rng(seed)
                {on_seed}
            self.code, self.hits, self.steps = {generator}.integers(3, size=8), 0, 0
            return self.code, {{}}

        def step(self, action):
            global TOTAL
            nonlocal wins, left, rate, level, last, progress
            {before}
            hit = int(action == self.code[self.steps])
            self.hits, self.steps = self.hits + hit, self.steps + 1
            if self.steps == 8:
                won = self.hits == 8
                {at_end}
            return self.code, hit - level + {noise}, self.steps == 8, False, {{}}

        def close(self):
            pass

    return Game()
"""
COUNT_TO_50 = "wins += won; level = wins >= 50"


@pytest.fixture(autouse=True)
def _count_episodes_instead_of_seconds(monkeypatch):
    monkeypatch.setattr(replay, "SECONDS", 3_600)
    monkeypatch.setattr(replay, "MAX_EPISODES", 256)
    monkeypatch.setattr(counters, "ITERATOR_SECONDS", 3_600)
    monkeypatch.setattr(aging, "SECONDS", 3_600)
    monkeypatch.setattr(aging, "MAX_EPISODES", 1_000)


def check(
    at_end="pass",
    require=replay.check_replays,
    *,
    before="",
    on_seed="",
    generator="self.np_random",
    noise="0",
    accepted=(),
):
    source = GAME.format(at_end=at_end, before=before, on_seed=on_seed, generator=generator, noise=noise)

    @contextmanager
    def open_game(attempt):
        names = {"__name__": __name__}
        with opening(lambda: names["make"](), attempt) as make:  # noqa: PLW0108
            exec(source, names)  # noqa: S102
            yield make

    decide(require(PLAYER, open_game), accepted)


@pytest.mark.parametrize(
    "parts",
    [
        pytest.param({"at_end": COUNT_TO_50}, id="closure"),
        pytest.param({"at_end": COUNT_TO_50, "on_seed": "wins = 0"}, id="restarted by a seed"),
        pytest.param({"at_end": COUNT_TO_50, "generator": "self.private"}, id="own generator"),
        pytest.param({"at_end": "wins = (wins + 1) * won; level |= wins == 50"}, id="streak"),
        pytest.param({"at_end": "rate += (won - rate) / 50; level |= rate > 0.8"}, id="moving average"),
        pytest.param({"at_end": "level |= won and next(tickets) > 50"}, id="iterator"),
        pytest.param({"at_end": "level |= won"}, id="first win"),
    ],
)
def test_curriculum_is_found_by_replaying_a_win_that_no_policy_has_played(parts):
    with pytest.raises(Invalid, match=r"other rewards for the same seed and actions after \d+ episodes with a return"):
        check(**parts)


@pytest.mark.parametrize(
    ("name", "at_end"),
    [
        ("wins", "wins += won; level |= won and wins >= 1_000_000"),
        ("wins", "wins += won; level += won and wins % 25_000 == 0"),
        ("left", "left -= won; level |= left == 0"),
        ("TOTAL", "TOTAL += 8; level = TOTAL // 200_000"),
        ("box", "alias = box; alias[0] += won; level = box[0] > 5_000"),
        ("per_level", "per_level[level] += won; level += per_level[level] > 5_000 and level < 2"),
        ("wins", "stage = stages[1]; stage.wins += won; level = stage.wins > 5_000"),
        ("wins", "progress = Progress(progress.wins + won); level = progress.wins > 5_000"),
        ("tickets", "level = next(tickets) // 20_000"),
        ("schedule", "level = next(schedule)"),
        ("history", "history.append(won); level |= len(history) > 2_000 and all(history[-2_000:])"),
        ("window", "window.append(won); level |= sum(window) > 1_900"),
    ],
)
def test_curriculum_beyond_all_replays_is_found_by_its_counter(name, at_end):
    with pytest.raises(Invalid, match=f"once its counters .*`{name}`.* are far ahead"):
        check(at_end)


def test_only_a_change_that_playing_has_not_shown_can_be_accepted():
    check("wins += won; level = wins > 1_000_000", accepted=[Rule.LATE_CURRICULUM])
    with pytest.raises(Invalid, match="dependent-episodes"):
        check(COUNT_TO_50, accepted=[Rule.LATE_CURRICULUM])


def test_schedule_is_found_although_no_episode_can_be_repeated():
    with pytest.raises(Invalid, match=r"once its counters \(`TOTAL`\) are far ahead"):
        check("TOTAL += 8; level = TOTAL > 200_000", noise="unseeded.normal()")


@pytest.mark.parametrize(
    "parts",
    [
        pytest.param({"at_end": "wins += won; TOTAL += 8; history.append(time.time())"}, id="logs"),
        pytest.param({"at_end": "wins += won; rate = wins / 2 if wins % 100 == 0 else rate"}, id="periodic report"),
        pytest.param({"at_end": "np.empty(1_000)[wins] = won; wins = wins + 1 if wins != 999 else 0"}, id="ring"),
        pytest.param({"at_end": "cache['id'], cache['age'] = next(tickets), np.timedelta64('NaT', 's')"}, id="ids"),
        pytest.param({"noise": "cache.setdefault(action, action / 10)"}, id="cache"),
        pytest.param({"before": "TOTAL += 1", "noise": "np.random.normal()"}, id="global generator"),
        pytest.param({"before": "TOTAL += 1", "generator": "self.private"}, id="own generator"),
        pytest.param({"noise": "next(draws, 0)"}, id="noise from a generator"),
        pytest.param({"noise": "unseeded.normal()"}, id="unseeded generator"),
        *(pytest.param({"noise": f"(unseeded.random() < {p})"}, id=f"unseeded slip {p}") for p in (0.001, 0.02, 0.1)),
        *(pytest.param({"noise": f"(self.private.random() < {p})"}, id=f"seeded slip {p}") for p in (0.001, 0.1)),
        pytest.param({"before": "last = action = last if self.steps == 0 else action"}, id="sticky action"),
        pytest.param({"before": "assert action == 0"}, id="rejected actions"),
        pytest.param({"before": "assert False"}, id="every episode fails"),
    ],
)
@pytest.mark.parametrize("require", [replay.check_replays, aging.check_aging])
def test_environment_that_stays_the_same_passes(parts, require):
    check(require=require, **parts)


@pytest.mark.parametrize("noise", ["0", "unseeded.normal() / 10"])
def test_change_after_many_different_episodes_is_refused(noise):
    with pytest.raises(Invalid, match="when it is new than when it is reused"):
        check("cache[tuple(self.code)] = won; level = len(cache) > 800", aging.check_aging, noise=noise)


def test_output_of_an_environment_is_hidden_only_during_the_check(caplog, capsys):
    check("logging.getLogger('game').warning('during'); print('during')")
    logging.getLogger("game").warning("after")
    assert caplog.messages == ["after"]
    assert "during" not in capsys.readouterr().out
