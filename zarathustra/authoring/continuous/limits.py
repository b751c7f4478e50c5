"""The size of an evaluation: its samples, calls and rounds, within the operators' budget."""

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from math import ceil
from numbers import Real
from typing import Final

from zarathustra.authoring.continuous.own_code import OwnFile, Repetition, TrialRound
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Finding
from zarathustra.core.reasons import Reason
from zarathustra.formats.architecture import Architecture
from zarathustra.formats.evaluators.evaluator import MAX_SAMPLES, MIN_DEALT_SAMPLES
from zarathustra.formats.python_evaluator import MOST_CALLS
from zarathustra.formats.work import Effort, validate_budget

LARGE_ROUND: Final = 2048  # samples; each round starts a process, so a few large ones are cheapest
SLOW_ROUND_SECONDS: Final = 0.25
SPARE_CALLS: Final = 100  # a good policy can keep an episode going this many times longer than the baseline


@dataclass(frozen=True)
class Size:
    """How operators will run an evaluator. `effort` is the most that a model may use, including the `spare_calls`."""

    effort: Effort
    spare_calls: int  # in each round, beyond the baseline's
    findings: Sequence[Finding]
    repetition: Repetition = field(default_factory=Repetition)
    token_work: int = 0  # the price of a test that calls a decoder, which does not follow from `effort`

    def without_spare_calls(self) -> "Size":
        return replace(self, effort=replace(self.effort, times=self.effort.times - self.spare_calls), spare_calls=0)


def read_declared_settings(evaluator: OwnFile) -> dict[str, float]:
    """Return the settings that the owner's file declares, with expressions such as `2**12` evaluated."""
    if evaluator.settings is not None:
        return dict(evaluator.settings)
    names = evaluator.run_seeded(bytes(16), lambda names, _rng: names)
    settings = ("SAMPLES", "CALLS", "LOSS_RANGE", "HANDLES_NON_FINITE")
    return {name: float(names[name]) for name in settings if isinstance(names.get(name), Real)}


def count_samples(rounds: Sequence[TrialRound]) -> int:
    """Return the size of the trial's largest call, within the range of SAMPLES."""
    largest_call = max(max(trial_round.rows) for trial_round in rounds)
    return min(MAX_SAMPLES, max(MIN_DEALT_SAMPLES, largest_call))


def count_calls(rounds: Sequence[TrialRound], samples: int) -> int:
    """Return how many calls of `samples` samples cover each of the trial's rounds. Raises Invalid(TOO_EXPENSIVE)."""
    most_calls = max(len(trial_round.rows) for trial_round in rounds)
    most_rows = max(sum(trial_round.rows) for trial_round in rounds)
    calls = max(most_calls, ceil(most_rows / samples))
    if calls > MOST_CALLS:
        why = f"evaluate calls the model {calls:,} times, and the limit is {MOST_CALLS:,}: pass many samples at once"
        raise Invalid(Reason.TOO_EXPENSIVE, why)
    return calls


def count_spare_calls(architecture: Architecture, baseline: Effort, wanted: int) -> int:
    """Return a limit on the calls near `wanted`, within the operators' budget. A model beyond it loses its bond."""
    spare = min(MOST_CALLS, wanted)
    while spare > baseline.times and not fits_budget(architecture, replace(baseline, times=spare)):
        spare //= 2
    return max(baseline.times, spare)


def fits_budget(architecture: Architecture, effort: Effort) -> bool:
    try:
        validate_budget(architecture, effort)
    except Invalid:
        return False
    return True
