"""Plays a few random steps in an environment, to measure its cost."""

import time
import tracemalloc
from collections.abc import Callable, Mapping
from contextlib import closing
from dataclasses import dataclass
from typing import Any, Final

import numpy as np

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.scoring.owner_code.messages import CPU_SECONDS
from zarathustra.sdk.continuous.own_code import OwnFile
from zarathustra.sdk.continuous.sizing import SMALL_ROUND

STEPS: Final = 64
MAX_COUNT: Final = SMALL_ROUND  # with fewer, a fast test gets four times the rounds, each of which imports again
# These hold for a round in which every episode lasts to its limit. An operator's CPU may be slower than this one.
USUAL_SECONDS: Final = 0.5
SAFE_SECONDS: Final = CPU_SECONDS / 2
MAX_BYTES: Final = 128 * 2**20  # half of a round's memory
CALL_SECONDS: Final = 1e-4  # the evaluator's own share of a call to the model


@dataclass(frozen=True)
class Cost:
    """The CPU time and the memory of one episode that lasts for all its `steps`."""

    steps: int
    seconds: float
    bytes: int

    def estimate_round_seconds(self, count: int) -> float:
        return count * self.seconds + self.steps * CALL_SECONDS

    def choose_count(self, wanted: int | None) -> int:
        """Return the episodes of a round. Raises Invalid if a policy that prolongs them all would not fit."""
        count = wanted or MAX_COUNT
        while not wanted and count > 1 and (count * self.seconds > USUAL_SECONDS or count * self.bytes > MAX_BYTES):
            count //= 2
        if self.estimate_round_seconds(count) > CPU_SECONDS or count * self.bytes > MAX_BYTES:
            raise Invalid(Reason.TOO_EXPENSIVE, f"a {self._describe(count)}")
        return count

    def check_margin(self, count: int) -> list[str]:
        """Warn of a round that fits on this machine, but perhaps not on an operator's."""
        is_safe = self.estimate_round_seconds(count) <= SAFE_SECONDS
        return [] if is_safe else [f"A slower operator may give no verdict, because a {self._describe(count)}."]

    def _describe(self, count: int) -> str:
        settings = "`count` or the `max_steps`" if count > 1 else "`max_steps`"
        return (
            f"round of {count:,} × {self.steps:,} steps needs about {self.estimate_round_seconds(count):.1f} of its "
            f"{CPU_SECONDS} CPU seconds, and {count * self.bytes / 2**20:.0f} of the {MAX_BYTES // 2**20} MiB for its "
            f"environments. Lower the {settings} of `episodes`"
        )


def measure_cost(file: OwnFile, steps: int) -> Cost:
    """Measure the file's environment with random actions."""

    def measure(names: Mapping[str, Any], _rng: np.random.Generator) -> Cost:
        names["make_env"]().close()  # the first one may import modules
        started = time.thread_time()
        with closing(names["make_env"]()) as env:
            env.reset(seed=0)
            start_seconds = time.thread_time() - started
            step_seconds = np.mean([_time_step(env) for _ in range(STEPS)])
        return Cost(steps, float(start_seconds + steps * step_seconds), _measure_bytes(names["make_env"]))

    cost: Cost = file.run_seeded(bytes(16), measure)
    return cost


def _time_step(env: Any) -> float:
    action, started = env.action_space.sample(), time.thread_time()
    _, _, terminated, truncated, _ = env.step(action)
    seconds = time.thread_time() - started
    if terminated or truncated:
        env.reset()
    return seconds


def _measure_bytes(make: Callable[[], Any]) -> int:
    was_tracing = tracemalloc.is_tracing()
    tracemalloc.start()
    try:
        before, _ = tracemalloc.get_traced_memory()
        with closing(make()) as env:
            observation, _ = env.reset(seed=0)
            held = tracemalloc.get_traced_memory()[0] - before
    finally:
        if not was_tracing:
            tracemalloc.stop()
    parts = observation.values() if isinstance(observation, dict) else [observation]
    # A call has 64-bit numbers, in the batch, in its message and in a copy between them.
    return held + 3 * 8 * sum(np.size(part) for part in parts if not isinstance(part, tuple | dict))
