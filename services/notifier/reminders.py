"""Turns the steps that are due in a competition into reminders, each with its recipients and its period."""

from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Final, NamedTuple, TypeAlias

from services.notifier.states import History, filter_events, find_turn_start, list_states
from zarathustra.core import events
from zarathustra.core.competition import Claim, Competition, is_claim_running_out
from zarathustra.core.competition.duties import CompetitionState, Duty, Role, Step, list_duties
from zarathustra.core.types import Address, ProjectId, SubmissionIndex, Wei

DAY_S: Final = 86_400
RELEASE_DAYS: Final = 32  # daily reminders at most; a competition of release 0.3.0 has no deadline for its test set
INDEXING_S: Final = 60  # a better claim from the last block of the claim period needs time to arrive


@dataclass(frozen=True)
class ReleaseDue:
    """Reminder for a competition's owner that the hidden test set can now be published.

    If it is not by `release_until`, the owner forfeits `guaranteed`. Both are 0 under the rules of release 0.3.0.
    """

    project_id: ProjectId
    release_from: int
    release_until: int = 0
    guaranteed: Wei = Wei(0)


@dataclass(frozen=True)
class ClaimDue:
    """Reminder for a competition's entrants to report (claim) their scores before the deadline.

    It goes to entrants who have paid for no claim of their own, when only a third of the claim period is left.
    """

    project_id: ProjectId
    claims_until: int


@dataclass(frozen=True)
class TurnStarted:
    """Reminder for the entrant with the best claimed score to reveal its model, so that operators can verify it.

    `turn_until` is the deadline. An emergency pause of the contracts extends it.
    """

    project_id: ProjectId
    number: int
    author: Address
    turn_until: int


@dataclass(frozen=True)
class ExtensionDue:
    """Reminder for an entrant to prepay another evaluation task, because its claim is running out of them."""

    project_id: ProjectId
    number: int
    index: SubmissionIndex


Reminder: TypeAlias = ReleaseDue | ClaimDue | TurnStarted | ExtensionDue
_Timed: TypeAlias = tuple[Reminder, int, int]  # with its start and its end


class Planned(NamedTuple):
    """A reminder that applies from `start_s` until `end_s`, and the people that it addresses."""

    reminder: Reminder
    start_s: int
    end_s: int
    people: frozenset[Address]


def plan_reminders(project_id: ProjectId, history: History, owner: Address | None) -> list[Planned]:
    """Return a competition's upcoming reminders, assuming that no further event happens."""
    return [
        Planned(*timed, frozenset(people))
        for state in list_states(history)
        for duty, people in _group_due(history, state, owner).items()
        for timed in _schedule(project_id, history, state, duty)
    ]


def _group_due(history: History, state: CompetitionState, owner: Address | None) -> dict[Duty, set[Address]]:
    """Return the due steps, each with all accounts that can take it."""
    entrants = {fact.author for fact, _ in filter_events(history, events.ModelRegistered)}
    own = defaultdict[Address, dict[int, Claim]](dict)  # passing all claims for each entrant would be quadratic
    for number, claim in state.claims.items():
        own[claim.author][number] = own[claim.payer][number] = claim
    people = {duty: {owner} if owner else set() for duty in list_duties(state, Role.OWNER)}
    for account in entrants | own.keys():
        for duty in list_duties(replace(state, claims=own[account]), Role.ENTRANT, account):
            if duty.is_due and (duty.number or account in entrants):
                people.setdefault(replace(duty, is_sponsored=False), set()).add(account)
    return people


def _schedule(project_id: ProjectId, history: History, state: CompetitionState, duty: Duty) -> Iterator[_Timed]:
    competition = state.competition
    if duty.step is Step.RELEASE:
        yield from _repeat_daily(
            history, ReleaseDue(project_id, duty.start, duty.until, competition.details.guaranteed)
        )
        return
    released, released_at = filter_events(history, events.HoldoutReleased)[0]
    if duty.step is Step.CLAIM:
        yield ClaimDue(project_id, duty.until), duty.until - (released.claims_until - released_at) // 3, duty.until
    elif duty.step is Step.REVEAL:
        ranked_at = competition.claims_until + min(INDEXING_S, released.turn_time // 10)
        start = max(find_turn_start(history, competition.claims_until), ranked_at)
        yield TurnStarted(project_id, duty.number, state.claims[duty.number].author, duty.until), start, duty.until
    elif duty.step is Step.SUPPORT and (start := _find_extension_time(history, competition)):
        yield ExtensionDue(project_id, duty.number, competition.index), start, start + released.turn_time


def _repeat_daily(history: History, reminder: ReleaseDue) -> list[_Timed]:
    """Repeat a reminder on each day of the release period. A failed check has a message of its own on the first day."""
    first = max([reminder.release_from, *(at + DAY_S for _, at in filter_events(history, events.CheckEnded))])
    last = min(reminder.release_until or first + RELEASE_DAYS * DAY_S, first + RELEASE_DAYS * DAY_S)
    return [(reminder, start, min(start + DAY_S, last)) for start in range(first, last, DAY_S)]


def _find_extension_time(history: History, competition: Competition) -> int:
    """Return when the current task of the claim under verification opened if it should be extended, or else 0."""
    index = competition.index
    missed = [at for fact, at in filter_events(history, events.SubmissionReopened) if fact.index == index]
    prepaid = sum(fact.tasks for fact, _ in filter_events(history, events.SubmissionExtended) if fact.index == index)
    return missed[-1] if competition.has_check and is_claim_running_out(missed=len(missed), prepaid=prepaid) else 0
