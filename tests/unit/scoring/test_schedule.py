"""Tests for the policy that schedules evaluations on workers, in a discrete-event simulation."""

import heapq
import random
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field

import pytest

from zarathustra.scoring.schedule import SLICE_SECONDS, Evaluation, Model, choose

ROUNDS = 32


@dataclass
class Task:
    """A simulated evaluation of two models, with the statistics that the simulation collects."""

    arrives: float
    round_seconds: float
    priority: int = 1
    load_seconds: float = 0.0
    finished: float = 0.0
    loads: int = 0
    scored: Counter[tuple[Model, int]] = field(default_factory=Counter)

    @property
    def work(self) -> float:
        return 2 * ROUNDS * self.round_seconds


def simulate(tasks: Sequence[Task], *, workers: int, loss_rate: float = 0.0, seed: int = 0) -> None:
    """Schedule the tasks as the pool does. Each slice is lost with probability `loss_rate`, as on a failed replica."""
    by_evaluation = {Evaluation([Model(ROUNDS), Model(ROUNDS)], one.arrives, one.priority): one for one in tasks}
    events: list[tuple[float, int, tuple[Evaluation, Model, range] | None]]
    events = [(task.arrives, -1 - number, None) for number, task in enumerate(tasks)]
    heapq.heapify(events)
    idle, loaded, draw = list(range(workers)), dict[int, Model](), random.Random(seed).random
    while events:
        now, worker, done = heapq.heappop(events)
        if done is not None:
            evaluation, model, rounds = done
            task = by_evaluation[evaluation]
            model.running -= 1
            idle.append(worker)
            if draw() < loss_rate:
                model.requeue(rounds)
            else:
                evaluation.round_seconds, evaluation.load_seconds = task.round_seconds, task.load_seconds
                task.scored.update((model, number) for number in rounds)
                task.finished = now
        arrived = [one for one in by_evaluation if one.arrived <= now]
        while idle and (chosen := choose(arrived, [loaded.get(one) for one in idle], now)):
            evaluation, model = chosen
            task, rounds = by_evaluation[evaluation], model.take_slice(evaluation.round_seconds)
            idle.remove(worker := min(idle, key=lambda one: loaded.get(one) is not model))
            is_new, loaded[worker] = loaded.get(worker) is not model, model
            task.loads += is_new
            model.running += 1
            end = now + is_new * task.load_seconds + len(rounds) * task.round_seconds
            heapq.heappush(events, (end, worker, (evaluation, model, rounds)))


@pytest.mark.parametrize("seed", range(20))
def test_every_round_is_scored_once_despite_lost_slices(seed: int) -> None:
    draw = random.Random(seed)
    tasks = [Task(draw.uniform(0, 99), 10 ** draw.uniform(-4, 1), draw.randrange(4), draw.random()) for _ in range(6)]
    simulate(tasks, workers=draw.randint(1, 8), loss_rate=0.2, seed=seed)
    assert all(list(task.scored.values()) == [1] * 2 * ROUNDS for task in tasks)


@pytest.mark.parametrize("workers", [1, 2, 3, 8])
def test_single_long_evaluation_uses_all_workers_and_rarely_reloads(workers: int) -> None:
    task = Task(0, 5.0, load_seconds=2.0)
    simulate([task], workers=workers)
    assert task.finished <= task.work / workers + task.round_seconds + 2 * task.load_seconds
    assert task.loads <= 2 * workers  # each worker loads each model at most once


@pytest.mark.parametrize("workers", [1, 4])
@pytest.mark.parametrize("priority", [0, 1, 3])
def test_short_evaluation_behind_long_ones_waits_only_one_slice(workers: int, priority: int) -> None:
    short = Task(10, 0.001, priority)
    simulate([Task(0, 1.0 * workers), Task(1, 1.0 * workers), short], workers=workers)
    assert short.finished <= short.arrives + 1.0 * workers + short.work


def test_equal_evaluations_finish_by_priority_then_arrival_without_model_swaps() -> None:
    first, second, low, urgent = tasks = [Task(0, 5.0), Task(1, 5.0), Task(2, 5.0, 3), Task(100, 5.0, 0)]
    simulate(tasks, workers=1)
    assert sorted(tasks, key=lambda task: task.finished) == [urgent, first, second, low]
    assert urgent.finished <= urgent.arrives + urgent.work + 5.0
    assert max(task.loads for task in tasks) <= 4


def test_short_evaluations_do_not_starve_a_long_one() -> None:
    long, shorts = Task(0, 1.0), [Task(16.0 * number, SLICE_SECONDS) for number in range(40)]
    simulate([long, *shorts], workers=1)
    assert long.finished < shorts[-1].finished / 2
