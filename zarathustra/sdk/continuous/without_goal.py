"""The rule of release 0.7.0, which a project without a goal keeps: linear pay, and limits guessed from the baseline.

Released programs rely on these results, so do not improve them. New work belongs in `with_goal`.
"""

import ast
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from math import ceil, inf
from typing import Final

import numpy as np

from zarathustra.core.errors import Invalid
from zarathustra.core.promotion import MIN_ROUNDS
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Micro, Wei
from zarathustra.formats.architecture import Architecture
from zarathustra.formats.evaluators.evaluator import MAX_SAMPLES, MIN_DEALT_SAMPLES, MIN_SAMPLES
from zarathustra.formats.evaluators.goals import MAX_LOSS
from zarathustra.formats.measures import format_number
from zarathustra.formats.score_scale import ScoreScale
from zarathustra.formats.work import Effort
from zarathustra.scoring.owner_code.arrays import Array
from zarathustra.sdk.continuous.goals import CHOOSE_DIRECTION, SCORE_NAMES, Objective, suggest_goal
from zarathustra.sdk.continuous.limits import (
    LARGE_ROUND,
    SLOW_ROUND_SECONDS,
    Plan,
    count_calls,
    count_samples,
    count_spare_calls,
    fits_budget,
)
from zarathustra.sdk.continuous.own_code import OwnFile, TrialRound
from zarathustra.sdk.continuous.prices import BUDGET_FEES, Prices, compute_rate
from zarathustra.sdk.continuous.trial import TorchTrial
from zarathustra.sdk.projects.prize_and_bond import compute_min_bond

# The baseline's distance from a perfect score on chain. It leaves seven digits for improvements, and room for models
# that are a hundred times worse.
BASELINE_LOSS: Final = 10.0
NEAR_ZERO: Final = 1e-4  # as a share of the mean loss
HIGHER_IS_BETTER: Final = re.compile(f"{SCORE_NAMES.pattern}|==")
# Shares of the baseline's distance from a perfect score.
MIN_GAIN: Final = 1e-4
WORSE_TOLERANCE: Final = 1e-2
TOLERANCE: Final = 2e-6  # NumPy's float32 functions differ between CPUs in the seventh digit


@dataclass(frozen=True)
class Scaling:
    """A project's `ScoreScale`, and what is known about its best value.

    `has_floor` means that no sample can be better than `best`, so clipping there changes nothing.
    """

    scale: ScoreScale
    has_floor: bool


def plan_scoring(
    file: OwnFile, trial: TorchTrial, architecture: Architecture, objective: Objective, declared: Mapping[str, float]
) -> Plan:
    """Derive the scale, the clip and the limit on calls. Raises Invalid if the evaluator cannot be published."""
    if objective.is_higher_better is None and (function := file.find_function("evaluate")):
        require_losses(function, trial.rounds[0].values, objective.name)
    scaling = choose_scaling(
        trial.values,
        objective.name,
        is_higher_better=bool(objective.is_higher_better),
        best=objective.best,
        floor=objective.limit or 0.0,
    )
    settings, warnings = derive_settings(trial.rounds, scaling, declared), []
    samples, calls = int(settings["SAMPLES"]), int(settings["CALLS"])
    if declared.get("CALLS", 0) < calls and has_variable_calls(file, trial.rounds):
        settings["CALLS"] = count_spare_calls(architecture, Effort(samples, MIN_ROUNDS, times=calls))
        warnings.append(
            f"Your module needed up to {calls:,} calls per round, but a better one may need more, so the limit is "
            f"{settings['CALLS']:,}. A model that exceeds it is invalid: set CALLS in your file to the real maximum."
        )
    if objective.stated_best is None and not scaling.has_floor:
        warnings.append(
            f"The whole reward is paid at {objective.name} {format_number(scaling.scale.best)}, which is a guess. Set "
            "`best` (--best) to the value of a perfect model."
        )
    effort = _choose_effort(architecture, samples, int(settings["CALLS"]), trial.rounds)
    return Plan(scaling.scale, settings, effort, warnings + _recommend_goal(trial, objective, scaling))


def derive_prices(reward: Wei, fee: Wei, full_gain: int) -> Prices:
    """Return prices that pay the whole reward for `full_gain`, the baseline's distance from a perfect score."""
    return Prices(
        rate=compute_rate(reward, full_gain),
        fee=fee,
        bond=compute_min_bond(reward, fee),
        budget=Wei(BUDGET_FEES * fee),
        min_gain=Micro(ceil(MIN_GAIN * full_gain)),
        worse_tolerance=Micro(round(WORSE_TOLERANCE * full_gain)),
        tolerance=Micro(int(TOLERANCE * full_gain)),
    )


def _recommend_goal(trial: TorchTrial, objective: Objective, scaling: Scaling) -> list[str]:
    goal = suggest_goal(trial.baseline, scaling.scale.best)
    old_rule = (
        "Without a goal, the project gets the old rule: late progress earns almost nothing, and limits that are "
        f"guessed from your module can overrule your test. Pass the {objective.name} that should earn the whole "
        f"reward, such as goal={goal!r} (--goal {goal!r})."
    )
    no_direction = (
        f"You stated no direction, so lower values win, although higher ones might be better: {CHOOSE_DIRECTION}."
    )
    return [old_rule, no_direction] if objective.is_higher_better is None else [old_rule]


def require_losses(function: ast.FunctionDef, result: Array, name: str) -> None:
    """Raise Invalid if it is unclear whether `evaluate` returns losses. A wrong guess would pay for worse models."""
    if not result.ndim:
        why = "evaluate returns one number, which could be a loss or a score"
        raise Invalid(Reason.BAD_SETTING, f"{why}: {CHOOSE_DIRECTION}")
    if HIGHER_IS_BETTER.search(name.lower()):
        raise Invalid(Reason.BAD_SETTING, f"{name} does not sound like a loss: {CHOOSE_DIRECTION}")
    last = function.body[-1]
    returned = ast.unparse(last.value) if isinstance(last, ast.Return) and last.value else ""
    if HIGHER_IS_BETTER.search(returned.lower()) and not re.search("[-~]", returned.replace("=-1", "")):
        why = f"evaluate returns `{returned[:60]}`, which does not look like a loss"
        raise Invalid(Reason.BAD_SETTING, f"{why}: {CHOOSE_DIRECTION}")


def choose_scaling(
    values: Array, name: str, *, is_higher_better: bool, best: float | None, floor: float = 0.0
) -> Scaling:
    """Choose the scale from the baseline's `values`. Raises Invalid(BAD_TERMS) if it leaves nothing to improve.

    A `best` that equals `floor` is a limit for every sample. Any other is a goal for their mean.
    """
    sign = -1 if is_higher_better else 1
    losses = sign * values
    lowest = _find_natural_limit(losses) if best is None else sign * best
    is_guess = lowest is None
    if lowest is None:
        lowest = float(f"{losses.mean() - max(abs(losses.mean()), losses.std()):.2g}")
    excess = losses - lowest
    if not 0 < excess.mean() < np.inf:
        raise Invalid(
            Reason.BAD_TERMS,
            f"your module's {name} is {values.mean():g} and the best possible is {sign * lowest:g}, so nothing is left "
            "to win. Check `best`, and whether higher or lower is better",
        )
    # Positive losses alone prove no floor: a log-likelihood becomes negative only once the model is good.
    reaches_zero = lowest == 0 and excess.min() <= NEAR_ZERO * excess.mean()
    has_floor = bool(excess.min() >= 0 and (best == floor or reaches_zero))
    factor = (1 if is_guess else BASELINE_LOSS) / excess.mean()  # models may beat a guess many times over
    if has_floor:
        factor = min(factor, MAX_LOSS / 10 / excess.max())  # rare errors must not be clipped
    return Scaling(ScoreScale(name, sign * lowest + 0.0, sign * float(f"{factor:.2g}")), has_floor)


def _find_natural_limit(losses: Array) -> float | None:
    """Return 0 for errors and costs, and -1 for a negated fraction such as an accuracy."""
    if losses.min() >= 0:
        return 0.0
    is_fraction = losses.min() >= -1 and losses.max() <= 0 and losses.mean() < -0.01
    return -1.0 if is_fraction else None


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
        samples = count_samples(rounds)
    calls = count_calls(rounds, samples)
    return {"SAMPLES": samples, "CALLS": max(calls, int(declared.get("CALLS", 0))), **settings}


def has_variable_calls(evaluator: OwnFile, rounds: Sequence[TrialRound]) -> bool:
    """Return whether another model or seed may need more calls, as when an episode ends once the policy fails."""
    can_stop_early = any(isinstance(node, ast.Break | ast.While) for node in ast.walk(evaluator.tree))
    return any(one.rows != rounds[0].rows for one in rounds) or (can_stop_early and len(rounds[0].rows) > 1)


def _choose_effort(architecture: Architecture, samples: int, calls: int, trial: Sequence[TrialRound]) -> Effort:
    """Return the size of an evaluation. Small and fast rounds are repeated more often, to detect smaller gains."""
    is_small = trial[0].values.size < LARGE_ROUND and min(one.seconds for one in trial) < SLOW_ROUND_SECONDS
    fewest, more = (Effort(samples, rounds, times=calls) for rounds in (MIN_ROUNDS, 2 * MIN_ROUNDS))
    return more if is_small and fits_budget(architecture, more) else fewest
