"""Chooses the size of a project's test: its rounds, the repetitions within a round, and the budget of calls."""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from math import ceil
from statistics import mean, median
from typing import Final

from zarathustra.authoring.continuous import limits
from zarathustra.authoring.continuous.own_code import Repetition
from zarathustra.authoring.continuous.trial import TorchTrial
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Finding, Rule
from zarathustra.core.promotion import MIN_ROUNDS
from zarathustra.core.reasons import Reason
from zarathustra.formats.architecture import Architecture
from zarathustra.formats.evaluators.evaluator import MAX_SAMPLES
from zarathustra.formats.python_evaluator import MOST_CALLS
from zarathustra.formats.work import MAX_ROUNDS, Effort
from zarathustra.scoring.owner_code.messages import CPU_SECONDS

ROUNDS: Final = 32
SMALL_ROUND: Final = 128  # samples; 32 smaller rounds would miss too many rare failures
EPISODE_CALLS: Final = 10_000  # a baseline that fails at once says little about the length of a good episode
CALL_SECONDS: Final = 2e-4  # for passing a call between the two sandboxes
MAX_CALLING_SECONDS: Final = 600  # operators give a model 900 seconds in all
FULL_ROUND: Final = 1024  # samples; a smaller `evaluate` is repeated, so that a rare failure shows in most batches
REPEATING_SECONDS: Final = 0.5  # of CPU time in a round, on the owner's machine
# Of the owner's code in a run that uses all its calls. Repetitions and slower operators need the rest of a round.
LONGEST_RUN_SECONDS: Final = 0.4 * CPU_SECONDS
FEW_SPARE_CALLS: Final = 10  # times the baseline's calls
LONGER_EPISODES: Final = 2  # a model keeps all repetitions unless it needs this many times the baseline's calls


def choose_size(
    trial: TorchTrial,
    architecture: Architecture,
    declared: Mapping[str, float],
    *,
    has_fixed_calls: bool,
    wanted_samples: int,
    longest_round_seconds: float,
) -> limits.Size:
    """Spend the operators' budget on 32 rounds, then on spare calls, repetitions, and 128 rounds if they are small.

    `evaluate` is repeated until a round has about `wanted_samples`. `longest_round_seconds` is the time of a perfect
    model's round, or 0. Raises Invalid if CALLS is unsuitable.
    """
    samples = limits.count_samples(trial.rounds)
    if "CALLS" in declared:  # the owner has chosen the budget
        samples = min(MAX_SAMPLES, max(samples, int(declared.get("SAMPLES", 0))))
    needed = limits.count_calls(trial.rounds, samples)
    if not needed <= (calls := int(declared.get("CALLS", needed))) <= MOST_CALLS:
        why = f"CALLS is {calls:,}, but must be from {needed:,}, which your module needs, to {MOST_CALLS:,}"
        raise Invalid(Reason.BAD_SETTING, f"{why}: change, remove or rename it")
    effort, findings = Effort(samples, ROUNDS, times=calls), list[Finding]()
    if not limits.fits_budget(architecture, effort):
        effort = replace(effort, rounds=MIN_ROUNDS)
    if "CALLS" not in declared and not has_fixed_calls:
        wanted = _count_wanted_calls(trial, needed)
        effort = replace(effort, times=limits.count_spare_calls(architecture, effort, wanted))
        findings += _check_spare_calls(trial, needed, effort.times)
    size = limits.Size(effort, effort.times - needed, findings)
    size = _add_repetition(size, trial, architecture, wanted_samples)
    return _add_rounds(size, trial, architecture, longest_round_seconds)


def _count_wanted_calls(trial: TorchTrial, needed: int) -> int:
    """Return a generous number of calls, but only as many as the owner's loop can make within a round's time."""
    generous = max(limits.SPARE_CALLS * needed, EPISODE_CALLS if trial.is_stepwise else 0)
    step_seconds = median(trial_round.step_seconds for trial_round in trial.rounds) + CALL_SECONDS / 2
    return min(generous, int(LONGEST_RUN_SECONDS / step_seconds))


def _check_spare_calls(trial: TorchTrial, needed: int, allowed: int) -> Iterator[Finding]:
    """Warn of a tight limit, unless every round has made the same number of calls."""
    has_fixed_length = len({len(trial_round.rows) for trial_round in trial.rounds}) == 1
    if allowed < FEW_SPARE_CALLS * needed and not has_fixed_length:
        yield Finding(
            Rule.FEW_SPARE_CALLS,
            f"The operators' budget limits `evaluate` to {allowed:,} calls, of which your module needs {needed:,}. "
            "A model that needs more is invalid.",
            "Use fewer samples, or set CALLS to the most that a model can need.",
        )


def _add_repetition(size: limits.Size, trial: TorchTrial, architecture: Architecture, samples: int) -> limits.Size:
    """Repeat a small `evaluate`. Its last run can still use all the calls that a single one could."""
    warm_rounds = trial.rounds[1:]
    seconds = mean(trial_round.evaluate_seconds for trial_round in warm_rounds)
    baseline_calls = mean(len(trial_round.rows) for trial_round in warm_rounds)
    count = round(samples / trial.baseline.samples)
    if count * seconds > REPEATING_SECONDS:
        count = int(REPEATING_SECONDS / seconds)
    calls_of_one_run = size.effort.times
    while count > 1:
        used_calls = ceil(count * baseline_calls)
        repetition = Repetition(count, max_calls=LONGER_EPISODES * used_calls)
        calls = min(count * calls_of_one_run, repetition.max_calls + calls_of_one_run)
        effort = replace(size.effort, times=calls)
        if calls <= MOST_CALLS and limits.fits_budget(architecture, effort):
            return replace(size, effort=effort, spare_calls=calls - used_calls, repetition=repetition)
        count //= 2
    return size


def _add_rounds(
    size: limits.Size, trial: TorchTrial, architecture: Architecture, longest_seconds: float
) -> limits.Size:
    longest = replace(size.effort, rounds=MAX_ROUNDS)
    round_seconds = max(longest_seconds, min(trial_round.seconds for trial_round in trial.rounds))
    is_small = trial.baseline.samples * size.repetition.runs < SMALL_ROUND
    is_fast = round_seconds < limits.SLOW_ROUND_SECONDS
    has_time = MAX_ROUNDS * longest.times * CALL_SECONDS <= MAX_CALLING_SECONDS
    is_affordable = is_fast and has_time and limits.fits_budget(architecture, longest)
    return replace(size, effort=longest) if is_small and is_affordable else size
