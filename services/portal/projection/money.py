"""Pure functions that compute a project's reward pool, evaluation budget and lost bonds from its events."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

from services.portal.schemas import Claim, Submission, Terms
from zarathustra.core import events
from zarathustra.core.outcomes import Outcome
from zarathustra.core.types import SubmissionIndex

BASELINE: Final = 0
# Rows of the outcome table in docs/spec/protocol.md.
OWNER_PAYS: Final = frozenset({Outcome.IMPROVED, Outcome.EVALUATOR_FAILED})
OWNER_PAYS_AFTER_CHECK: Final = frozenset({Outcome.IMPROVED})  # the check has shown that the evaluator works
WITHOUT_VERDICT: Final = frozenset({Outcome.EXPIRED, Outcome.CANCELLED})
LOSSES: Final = frozenset({Outcome.NOT_IMPROVED, Outcome.WORSE})
LOSES_BOND: Final = frozenset({Outcome.WORSE, Outcome.INVALID, Outcome.UNREVEALED})


@dataclass(frozen=True)
class Money:
    """A project's remaining reward pool and evaluation budget, and the total of the rewards that it has paid.

    The remaining funds include amounts that are reserved for running evaluations. Amounts are decimal strings, because
    they exceed JSON's integers. On contracts older than 0.3.0, the real budget is slightly larger: unearned fees return
    to it without an event.
    """

    pool: str = "0"
    budget: str = "0"
    paid: str = "0"
    withheld: dict[int, str] = field(default_factory=dict)  # rewards that may still return to the pool
    check: int = BASELINE  # the submission that last checked a competition's test set


def fold_money(before: Money, terms: Terms, seen: Sequence[events.Fact]) -> Money:
    """Apply a project's next events to its funds. The events of one transaction must be passed together."""
    return _fold_budget(_fold_pool(before, seen), terms, seen)


def _fold_pool(before: Money, seen: Iterable[events.Fact]) -> Money:
    pool, paid = int(before.pool), int(before.paid)
    withheld = {index: int(amount) for index, amount in before.withheld.items()}
    for fact in seen:
        match fact:
            case events.ProjectCreated():
                pool = fact.params.pool
            case events.ToppedUp():
                pool += fact.pool
            case events.KeyAwaited() | events.RewardWithheld():
                pool -= fact.amount - withheld.get(fact.index, 0)
                withheld[fact.index] = fact.amount
            case events.RewardPaid():
                pool -= fact.amount - withheld.pop(fact.index, 0)
                paid += fact.amount
            case events.RewardReturned():
                pool += withheld.pop(fact.index, 0)
            case events.CompetitionEnded():
                pool -= fact.forfeited
    held = {index: str(amount) for index, amount in withheld.items()}
    return replace(before, pool=str(pool), paid=str(paid), withheld=held)


def _fold_budget(before: Money, terms: Terms, seen: Iterable[events.Fact]) -> Money:
    budget, check = int(before.budget), before.check
    missed: SubmissionIndex | None = None  # a near miss; the owner pays its fee, unless `BondReturned` says otherwise
    lost: SubmissionIndex | None = None  # any other loss; the owner pays its fee if the whole bond comes back
    for fact in seen:
        match fact:
            case events.ProjectCreated():
                budget = fact.params.budget
            case events.ToppedUp():
                budget += fact.budget
            case events.CheckStarted():
                check = fact.index
            case events.SubmissionSettled() if fact.index == check != BASELINE:
                budget -= 0 if fact.outcome in WITHOUT_VERDICT else int(terms.fee)
            case events.SubmissionSettled():
                is_miss = fact.outcome is Outcome.NOT_IMPROVED and fact.index != BASELINE
                missed = fact.index if is_miss and terms.owner_pays_misses else None
                lost = fact.index if fact.outcome in LOSSES and check == BASELINE else None
                owner_pays = OWNER_PAYS if check == BASELINE else OWNER_PAYS_AFTER_CHECK
                budget -= int(terms.fee) if fact.outcome in owner_pays or fact.index in {BASELINE, missed} else 0
            case events.BondReturned() if fact.index == missed:
                budget += int(terms.bond) - fact.amount  # its contributor paid the fee after all
            case events.BondReturned() if fact.index == lost and fact.amount == int(terms.bond):
                budget -= int(terms.fee)  # its champion was undone during the task
    return replace(before, budget=str(budget), check=check)


def find_lost_bond(submission: Submission, terms: Terms, claim: Claim | None = None) -> int:
    """Return how much of a submission's bond its contributor has lost.

    The result is 0 before the verdict, and for the baseline and its checks, which have no bond. In a competition, the
    Holdout contract holds the bond, so the loss is taken from the entrant's `claim` instead.
    """
    if claim is not None:
        return int(claim.lost) if claim.submission_index == submission.index else 0
    if submission.outcome is None or submission.index == BASELINE or submission.is_check:
        return 0
    if submission.bond_returned is not None:
        return int(terms.bond) - int(submission.bond_returned)
    outcome = Outcome[submission.outcome]
    if outcome in LOSES_BOND:
        return int(terms.bond)
    is_charged = outcome is Outcome.UNAVAILABLE or (outcome is Outcome.NOT_IMPROVED and not terms.owner_pays_misses)
    return int(terms.fee) if is_charged else 0
