"""Derives an evaluator's settings, such as SAMPLES, CALLS and LOSS_RANGE, from its trial runs in torch."""

import ast
from collections.abc import Mapping, Sequence
from math import ceil, inf
from numbers import Real
from typing import Final

from zarathustra.core.errors import Invalid
from zarathustra.core.promotion import MIN_ROUNDS
from zarathustra.core.reasons import Reason
from zarathustra.formats.architecture import Architecture
from zarathustra.formats.evaluators.evaluator import MAX_SAMPLES, MIN_DEALT_SAMPLES, MIN_SAMPLES
from zarathustra.formats.evaluators.goals import MAX_LOSS
from zarathustra.formats.python_evaluator import MOST_CALLS, PythonEvaluator
from zarathustra.formats.versions import DECLARATION
from zarathustra.formats.work import Effort, validate_budget
from zarathustra.sdk.continuous.own_code import OwnFile, TrialRound
from zarathustra.sdk.continuous.scaling import Scaling

LARGE_ROUND: Final = 2048  # samples; each round starts a process, so a few large ones are cheapest
SLOW_ROUND_SECONDS: Final = 0.25
SPARE_CALLS: Final = 100  # a good policy can keep an episode going this many times longer than the baseline


def read_declared_settings(evaluator: OwnFile) -> dict[str, float]:
    """Return the settings that the owner's file declares, with expressions such as `2**12` evaluated."""
    names = evaluator.run_seeded(bytes(16), lambda names, _rng: names)
    settings = ["SAMPLES", "CALLS", "LOSS_RANGE", "DIFFERENCE_RANGE"]
    if DECLARATION in evaluator.source:  # otherwise LEVEL is an ordinary name
        settings.append("LEVEL")
    return {name: float(names[name]) for name in settings if isinstance(names.get(name), Real)}


def derive_settings(rounds: Sequence[TrialRound], scaling: Scaling, declared: Mapping[str, float]) -> dict[str, float]:
    """Return the settings under which operators can run the evaluator as it ran in the trial.

    With LOSS_RANGE, operators also test the gain sample by sample. That test clips losses at 0, and with few samples it
    misses even large gains. In those cases, they get only each round's mean.
    """
    settings = {"LEVEL": declared["LEVEL"]} if "LEVEL" in declared else {}
    count, factor = rounds[0].values.size, abs(scaling.scale.scale)
    fewest = MIN_DEALT_SAMPLES if "DIFFERENCE_RANGE" in declared else MIN_SAMPLES
    has_sample_losses = all(one.values.size == count <= sum(one.rows) for one in rounds)
    if scaling.has_floor and has_sample_losses and fewest <= count <= MAX_SAMPLES:
        samples = count
        settings["LOSS_RANGE"] = highest = min(MAX_LOSS, declared.get("LOSS_RANGE", inf) * factor)
        if "DIFFERENCE_RANGE" in declared:
            settings["DIFFERENCE_RANGE"] = min(highest, declared["DIFFERENCE_RANGE"] * factor)
    else:
        samples = min(MAX_SAMPLES, max(MIN_DEALT_SAMPLES, *(max(one.rows) for one in rounds)))
    calls = max(max(len(one.rows), ceil(sum(one.rows) / samples)) for one in rounds)
    if calls > MOST_CALLS:
        why = f"evaluate calls the model {calls:,} times, and the limit is {MOST_CALLS:,}: pass many samples at once"
        raise Invalid(Reason.TOO_EXPENSIVE, why)
    return {"SAMPLES": samples, "CALLS": max(calls, int(declared.get("CALLS", 0))), **settings}


def has_variable_calls(evaluator: OwnFile, rounds: Sequence[TrialRound]) -> bool:
    """Return whether another model or seed may need more calls, as when an episode ends once the policy fails."""
    can_stop_early = any(isinstance(node, ast.Break | ast.While) for node in ast.walk(evaluator.tree))
    return any(one.rows != rounds[0].rows for one in rounds) or (can_stop_early and len(rounds[0].rows) > 1)


def count_spare_calls(architecture: Architecture, samples: int, calls: int) -> int:
    """Return a generous limit on the calls within the operators' budget. A model that exceeds it loses its bond."""
    spare = min(MOST_CALLS, SPARE_CALLS * calls)
    while spare > calls and not fits_budget(architecture, Effort(samples, MIN_ROUNDS, times=spare)):
        spare //= 2
    return max(calls, spare)


def choose_effort(architecture: Architecture, declared: PythonEvaluator, trial: Sequence[TrialRound]) -> Effort:
    """Return the size of an evaluation. Small and fast rounds are repeated more often, to detect smaller gains."""
    is_small = trial[0].values.size < LARGE_ROUND and min(one.seconds for one in trial) < SLOW_ROUND_SECONDS
    fewest, more = (Effort(declared.samples, rounds, times=declared.calls) for rounds in (MIN_ROUNDS, 2 * MIN_ROUNDS))
    return more if is_small and fits_budget(architecture, more) else fewest


def fits_budget(architecture: Architecture, effort: Effort) -> bool:
    try:
        validate_budget(architecture, effort)
    except Invalid:
        return False
    return True
