"""Tests of the sharing of the evaluator."""

from random import Random

import pytest

from services.relayer.fair_queue import FairQueue


@pytest.mark.parametrize("seed", range(3))
def test_key_gets_its_share_of_time_however_slow_the_others_are_and_whenever_they_come(seed):
    random, queue = Random(seed), FairQueue[str]()
    weights, used = {"fast": 2, "slow": 1, "sporadic": 1}, {"fast": 0, "slow": 0, "sporadic": 0}
    for _ in range(1_000):  # time in which nobody else waits is not held against it
        queue.charge(queue.pick(["fast"]), 10)
    for _ in range(2_000):
        key = queue.pick(["sporadic"] * random.randrange(2) + ["slow", "fast"])
        seconds = 2 if key == "fast" else random.randint(100, 300)
        queue.charge(key, seconds / weights[key])
        used[key] += seconds
        assert used["fast"] >= used["slow"] + used["sporadic"] - 620
    assert used["slow"] >= used["fast"] / 2 - 10
