"""Invariants of a competition with a guaranteed prize. They hold whatever its owner and the other entrants do.

1. The true best claim is paid, through any outage of under twelve hours.
2. Every false or silent claim loses its bond.
3. An owner who provides no usable test set forfeits the guaranteed prize, and sees no model.
"""

from collections.abc import Iterator, Sequence

from tests.kit.simulator.contest import BOND, GUARANTEED, PRIZE, RATE, Contest, Entry
from tests.kit.simulator.rules import fetch_events
from zarathustra.core.competition import compute_payout
from zarathustra.core.events import (
    ClaimEnded,
    ClaimEntered,
    ClaimMade,
    ClaimRefunded,
    CompetitionEnded,
    Fact,
    RewardPaid,
)


async def find_prize_breaches(contest: Contest) -> list[str]:
    """Check the invariants on the chain's events, and return their violations."""
    facts = [event.fact for event in await fetch_events(contest.net)]
    if not contest.script.owner.delivers:
        return [*check_guarantee_is_forfeited(facts)]
    return [*check_true_claim_is_paid(contest, facts), *check_false_claims_lose(contest, facts)]


def check_true_claim_is_paid(contest: Contest, facts: Sequence[Fact]) -> Iterator[str]:
    """Check that the best model's author alone gets the prize for its gain, and that honest bonds go back."""
    winner, guaranteed = contest.entries[0], GUARANTEED * contest.script.has_check
    due = [(winner.author, compute_payout(winner.gain, prize=PRIZE, rate=RATE, guaranteed=guaranteed))]
    paid = [(fact.contributor, fact.amount) for fact in facts if isinstance(fact, RewardPaid)]
    if paid != due:
        yield f"the true best claim is not paid: {_list_steps(winner, facts)}; paid {paid}, due {due}"
    for entry in contest.entries:
        if entry.cheat is None and _sum_refunds(entry, facts) != BOND:
            yield f"a true claim did not get its bond back: {_list_steps(entry, facts)}"


def check_false_claims_lose(contest: Contest, facts: Sequence[Fact]) -> Iterator[str]:
    """Check that every hostile claim was made, has ended, and has lost its whole bond."""
    for entry in contest.entries:
        steps = _list_steps(entry, facts)
        lost = sum(step.lost for step in steps if isinstance(step, ClaimEnded))
        if entry.cheat is not None and (lost, _sum_refunds(entry, facts)) != (BOND, 0):
            yield f"a claim that {entry.cheat} did not lose its bond: {steps}"


def check_guarantee_is_forfeited(facts: Sequence[Fact]) -> Iterator[str]:
    endings = [fact for fact in facts if isinstance(fact, CompetitionEnded)]
    if [ending.forfeited for ending in endings] != [GUARANTEED]:
        yield f"the owner did not forfeit the guaranteed prize: {endings}"
    if any(isinstance(fact, ClaimEntered) for fact in facts):
        yield "a model was revealed although operators have no test set"


def _list_steps(entry: Entry, facts: Sequence[Fact]) -> list[Fact]:
    """Return the events in which an entry's claim was made, ended or refunded."""
    numbers = {fact.number for fact in facts if isinstance(fact, ClaimMade) and fact.commitment == entry.commitment}
    return [
        fact for fact in facts if isinstance(fact, ClaimMade | ClaimEnded | ClaimRefunded) and fact.number in numbers
    ]


def _sum_refunds(entry: Entry, facts: Sequence[Fact]) -> int:
    return sum(step.amount for step in _list_steps(entry, facts) if isinstance(step, ClaimRefunded))
