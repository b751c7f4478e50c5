"""Measures the cost of an environment with a few random steps, and sizes its rounds."""

import time
import tracemalloc
from collections.abc import Callable, Mapping
from contextlib import closing, suppress
from dataclasses import dataclass
from math import ceil
from typing import Any, Final

import numpy as np

from zarathustra.authoring.continuous.limits import fits_budget
from zarathustra.authoring.continuous.own_code import OwnFile
from zarathustra.authoring.continuous.sizing import ROUNDS, SMALL_ROUND
from zarathustra.authoring.environments.masks import apply_masks
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Finding, Rule
from zarathustra.core.reasons import Reason
from zarathustra.formats.architecture import Architecture
from zarathustra.formats.evaluators.evaluator import MIN_DEALT_SAMPLES
from zarathustra.formats.work import Effort
from zarathustra.scoring.owner_code.messages import CPU_SECONDS

STEPS: Final = 64
MAX_COUNT: Final = SMALL_ROUND  # with fewer, a fast test gets four times the rounds, each of which imports again
# These hold for a round in which every episode lasts to its limit. An operator's CPU may be slower than this one.
USUAL_SECONDS: Final = 0.5
SAFE_SECONDS: Final = CPU_SECONDS / 2
MAX_BYTES: Final = 128 * 2**20  # half of a round's memory
CALL_SECONDS: Final = 1e-4  # the evaluator's own share of a call to the model
USUAL_CALLS: Final = 8_192  # in a round; each episode in a row needs calls of its own, while copies share theirs


@dataclass(frozen=True)
class Round:
    """A round's episodes, and the copies of the environment that play them side by side."""

    episodes: int
    copies: int

    @property
    def turns(self) -> int:
        """The most episodes that one copy plays in a row."""
        return ceil(self.episodes / self.copies)


@dataclass(frozen=True)
class Cost:
    """The CPU time and the memory of one episode that lasts for all its `steps`."""

    steps: int
    seconds: float
    bytes: int

    def count_calls(self, size: Round) -> int:
        return size.turns * self.steps

    def estimate_round_seconds(self, size: Round) -> float:
        return size.episodes * self.seconds + self.count_calls(size) * CALL_SECONDS

    def choose_round(self, wanted: int | None, architecture: Architecture | None = None) -> Round:
        """Return a round with as few copies as its calls allow. Raises Invalid if long episodes would not fit."""
        episodes = wanted or MAX_COUNT
        while True:
            size = self._choose_copies(episodes, architecture)
            fits_memory = size.copies * self.bytes <= MAX_BYTES
            if wanted or episodes == 1 or (fits_memory and episodes * self.seconds <= USUAL_SECONDS):
                break
            episodes //= 2
        if self.estimate_round_seconds(size) > CPU_SECONDS or not fits_memory:
            raise Invalid(Reason.TOO_EXPENSIVE, f"a {self._describe(size)}")
        return size

    def _choose_copies(self, episodes: int, architecture: Architecture | None) -> Round:
        for copies in range(1, episodes):
            calls = self.count_calls(size := Round(episodes, copies))
            effort = Effort(max(copies, MIN_DEALT_SAMPLES), ROUNDS, times=calls)
            if calls <= USUAL_CALLS and (architecture is None or fits_budget(architecture, effort)):
                return size
        return Round(episodes, copies=episodes)

    def check_margin(self, size: Round) -> list[Finding]:
        """Warn of a round that fits on this machine, but perhaps not on an operator's."""
        if self.estimate_round_seconds(size) <= SAFE_SECONDS:
            return []
        return [Finding(Rule.SLOW_ROUNDS, f"A slower operator may give no verdict, because a {self._describe(size)}.")]

    def _describe(self, size: Round) -> str:
        settings = "`count` or the `max_steps`" if size.episodes > 1 else "`max_steps`"
        seconds, mebibytes = self.estimate_round_seconds(size), size.copies * self.bytes / 2**20
        return (
            f"round of {size.episodes:,} × {self.steps:,} steps needs about {seconds:.1f} of its {CPU_SECONDS} CPU "
            f"seconds, and {mebibytes:.0f} of the {MAX_BYTES // 2**20} MiB for its environments. Lower the {settings} "
            "of `episodes`"
        )


def measure_cost(file: OwnFile, steps: int, masked_space: Any) -> Cost:
    """Measure the file's environment with random actions. They are legal ones if the space has masks."""

    def measure(names: Mapping[str, Any], _rng: np.random.Generator) -> Cost:
        names["make_env"]().close()  # the first one may import modules
        started = time.thread_time()
        with closing(apply_masks(names["make_env"], masked_space)()) as env:
            env.reset(seed=0)
            start_seconds = time.thread_time() - started
            step_seconds = np.mean([_time_step(env) for _ in range(STEPS)])
        return Cost(steps, float(start_seconds + steps * step_seconds), _measure_bytes(names["make_env"]))

    cost: Cost = file.run_seeded(bytes(16), measure)
    return cost


def _time_step(env: Any) -> float:
    action, started = env.action_space.sample(), time.thread_time()
    is_over = True
    with suppress(Exception):  # an environment may reject a random action in any way
        is_over = any(env.step(action)[2:4])
    seconds = time.thread_time() - started
    if is_over:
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
