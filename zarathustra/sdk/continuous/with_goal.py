"""Derives the settings of an `evaluator/7`. None of them clips a value, or depends on how the source is spelled."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Final

from zarathustra.core.errors import Invalid
from zarathustra.core.promotion import MIN_ROUNDS
from zarathustra.core.reasons import Reason
from zarathustra.core.statistics.worst_half import get_batching
from zarathustra.formats.architecture import Architecture
from zarathustra.formats.evaluators.evaluator import MAX_SAMPLES
from zarathustra.formats.python_evaluator import MOST_CALLS
from zarathustra.formats.work import MAX_ROUNDS, Effort
from zarathustra.sdk.continuous import limits
from zarathustra.sdk.continuous.goals import Objective, choose_scale
from zarathustra.sdk.continuous.trial import TorchTrial

ROUNDS: Final = 32
SMALL_ROUND: Final = 128  # samples; 32 smaller rounds would miss too many rare failures
EPISODE_CALLS: Final = 10_000  # a baseline that fails at once says little about the length of a good episode
CALL_SECONDS: Final = 2e-4  # for passing a call between the two sandboxes
MAX_CALLING_SECONDS: Final = 600  # operators give a model 900 seconds in all


def plan_scoring(
    trial: TorchTrial,
    architecture: Architecture,
    objective: Objective,
    declared: Mapping[str, float],
    longest_round_seconds: float = 0.0,
) -> limits.Plan:
    """Derive the scale, the rounds and the budget of calls. Raises Invalid if the goal or a setting is unsuitable.

    `longest_round_seconds` is the time of a perfect model's round, if that is known.
    """
    if unused := sorted(declared.keys() & {"LEVEL", "DIFFERENCE_RANGE"}):
        why = f"{unused[0]} tunes a significance test, which this project does not use: remove or rename it"
        raise Invalid(Reason.BAD_SETTING, why)
    samples = limits.count_samples(trial.rounds)
    if "CALLS" in declared:  # the owner has chosen the budget
        samples = min(MAX_SAMPLES, max(samples, int(declared.get("SAMPLES", 0))))
    needed = limits.count_calls(trial.rounds, samples)
    if not needed <= (calls := int(declared.get("CALLS", needed))) <= MOST_CALLS:
        why = f"CALLS is {calls:,}, but must be from {needed:,}, which your module needs, to {MOST_CALLS:,}"
        raise Invalid(Reason.BAD_SETTING, f"{why}: change, remove or rename it")
    may_need_more = "CALLS" not in declared and not objective.is_built_in
    round_seconds = max(longest_round_seconds, min(trial_round.seconds for trial_round in trial.rounds))
    effort = _choose_effort(
        architecture, Effort(samples, ROUNDS, times=calls), trial, round_seconds, may_need_more=may_need_more
    )

    scale, warnings = choose_scale(trial.baseline, objective, get_batching(effort.rounds).size)
    if may_need_more and effort.times < limits.SPARE_CALLS * needed:
        warnings.append(
            f"The operators' budget limits the calls in a round to {effort.times:,}, of which your module needs "
            f"{needed:,}. A model that needs more is invalid. If every model needs the same number, "
            f"set CALLS = {needed}. Otherwise use fewer samples."
        )
    elif may_need_more and trial.is_stepwise:
        warnings.append(
            f"A model that needs more than {effort.times:,} calls in a round is invalid. "
            "Set CALLS in your file to the most that a perfect model can need."
        )
    settings: dict[str, float] = {"SAMPLES": samples, "CALLS": effort.times}
    if declared.get("HANDLES_NON_FINITE"):
        settings["HANDLES_NON_FINITE"] = True
    return limits.Plan(scale, settings, effort, warnings, spare_calls=effort.times - needed)


def _choose_effort(
    architecture: Architecture, effort: Effort, trial: TorchTrial, round_seconds: float, *, may_need_more: bool
) -> Effort:
    """Spend the operators' budget first on 32 rounds, then on spare calls, and then on 128 rounds if they are small."""
    if not limits.fits_budget(architecture, effort):
        effort = replace(effort, rounds=MIN_ROUNDS)
    if may_need_more:
        at_least = EPISODE_CALLS if trial.is_stepwise else 0
        effort = replace(effort, times=limits.count_spare_calls(architecture, effort, at_least=at_least))
    longest = replace(effort, rounds=MAX_ROUNDS)
    is_small = trial.baseline.samples < SMALL_ROUND
    is_fast = round_seconds < limits.SLOW_ROUND_SECONDS
    has_time = MAX_ROUNDS * effort.times * CALL_SECONDS <= MAX_CALLING_SECONDS
    return longest if is_small and is_fast and has_time and limits.fits_budget(architecture, longest) else effort
