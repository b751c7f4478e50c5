"""Decides which model gets a bond next, as a pure function.

Other payers' claims play no part. They may be false, or be moved away in the last block, and a true claim behind them
costs only gas.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

from services.relayer.model import Model
from zarathustra.core.competition import Claim

MOVING_BONDS: Final = 2  # the runner-up wins if operators cannot confirm the best, or a reorg undoes the last move
LATE_DIVISOR: Final = 4  # nothing waits beyond the last quarter of the claim period, which is 18 of 72 hours
PROMPT_CLAIMS: Final = 16  # transactions that a competition gets at once, whatever the gas budget says
SPARE_MODELS: Final = 4


@dataclass(frozen=True, kw_only=True)
class Situation:
    """The facts that decide the relayer's next claim in one competition. Times are in seconds.

    Attributes:
        candidates: The scored models that could win, best first, with or without a bond.
        own: The claims that the relayer has paid and has the model for, by their numbers.
        orphans: Its other claims, whose models were lost with its disk.
        spare_bonds: How many more bonds its limits and balance allow.
        can_move: Whether the market lets a payer move a bond, as contracts 0.5.0 do.
        is_scoring: Whether models are waiting for the evaluator.
        is_scoring_early: Whether any of those was left before the release.
        is_short_of_gas: Whether the balance covers only the essential transactions of the running competitions.
        expects_models: Whether entrants have yet to come back with models that it registered.
        claims_sent: Its claims and moves so far, the latest of them `idle_for` ago.
    """

    candidates: Sequence[Model]
    own: Mapping[int, Claim]
    spare_bonds: int
    can_move: bool
    time_left: int
    period: int
    orphans: Mapping[int, Claim] = field(default_factory=dict)
    is_scoring: bool = False
    is_scoring_early: bool = False
    is_short_of_gas: bool = False
    expects_models: bool = False
    is_over_budget: bool = False
    claims_sent: int = 0
    idle_for: int = 0


@dataclass(frozen=True)
class Plan:
    """The next model to claim. `moved` is the claim whose bond it gets, or 0 for a new bond."""

    model: Model
    moved: int = 0
    is_due: bool = True
    lacks_bond: bool = False


def plan_claim(situation: Situation) -> Plan | None:
    """Return the next claim, or None if the best models have their bonds."""
    own, early_models = situation.own, [one for one in situation.candidates if one.is_early]
    has_runner_up = situation.can_move and not situation.is_short_of_gas
    if (model := find_unclaimed(situation.candidates, own, has_runner_up=has_runner_up)) is None:
        return None
    plan = _plan_movable(situation, model) if situation.can_move else _plan_fixed(situation, model)
    if own and situation.is_short_of_gas and not _is_essential(situation, model):
        # A later model that has to wait must not hold up the best early one.
        early = plan_claim(replace(situation, candidates=early_models)) if not model.is_early else None
        return early if early and early.is_due else replace(plan, is_due=False)
    return None if plan.lacks_bond and _count_better(own, model) else plan


def find_unclaimed(candidates: Sequence[Model], own: Mapping[int, Claim], *, has_runner_up: bool) -> Model | None:
    """Return the best model that deserves a bond and has none. `has_runner_up` gives the second best a bond too."""
    for model in candidates:
        better = _count_better(own, model)
        # A claim publishes its score, so a private model gets one only while it leads.
        if not any(map(model.is_entry_of, own.values())) and not (better and model.is_private):
            return model if better < (MOVING_BONDS if has_runner_up else 1) else None
    return None


def _count_better(own: Mapping[int, Claim], model: Model) -> int:
    return sum(rank_claim(claim) >= model.rank for claim in own.values())


def _is_essential(situation: Situation, best: Model) -> bool:
    """Return whether a further claim may use the gas reserve: once the best early model is known, and once late."""
    left, period = situation.time_left, situation.period
    is_first_late = LATE_DIVISOR * left <= period < LATE_DIVISOR * (left + situation.idle_for)
    return is_first_late or (best.is_early and not situation.is_scoring_early)


def _plan_movable(situation: Situation, model: Model) -> Plan:
    own = situation.own
    for number, claim in situation.orphans.items():
        if rank_claim(claim) < model.rank:
            return Plan(model, number)
    if len(own) < (1 if situation.is_short_of_gas else MOVING_BONDS) and situation.spare_bonds:
        return Plan(model)
    lowest = min(own, key=lambda number: rank_claim(own[number]), default=0)
    if not lowest or rank_claim(own[lowest]) >= model.rank:
        return Plan(model, is_due=False, lacks_bond=True)
    # A long series of slightly better models must not drain the gas. The wait shrinks with the time that is left.
    is_throttled = situation.claims_sent >= PROMPT_CLAIMS and (situation.is_scoring or situation.is_over_budget)
    return Plan(model, lowest, is_due=not is_throttled or LATE_DIVISOR * situation.idle_for >= situation.time_left)


def _plan_fixed(situation: Situation, model: Model) -> Plan:
    """Plan a bond that cannot be moved. The last one waits for better models, but leaves time for an outage."""
    if not situation.spare_bonds:
        return Plan(model, is_due=False, lacks_bond=True)
    if situation.spare_bonds == 1:
        should_wait = situation.is_scoring or situation.expects_models
    else:
        should_wait = situation.is_scoring and bool(situation.own)
    return Plan(model, is_due=not should_wait or LATE_DIVISOR * situation.time_left <= situation.period)


def list_beaten(scored: Sequence[Model], own: Sequence[Claim]) -> list[Model]:
    """Return the models whose files can be deleted. `scored` has the best first, and a few stay in case of a reorg."""
    return [
        model
        for model in scored[SPARE_MODELS:]
        if any(rank_claim(claim) >= model.rank for claim in own) and not any(map(model.is_entry_of, own))
    ]


def rank_claim(claim: Claim) -> tuple[int, int]:
    """Return a sort key like `Model.rank`."""
    return claim.gain, -claim.registered_at
