"""Works out from a competition's events who needs a reminder to act, and during which period."""

from collections.abc import Sequence
from dataclasses import dataclass
from itertools import pairwise
from typing import Final, NamedTuple, TypeAlias, TypeVar

from services.notifier.competitions import ENDINGS, TimedFact
from zarathustra.core import events
from zarathustra.core.types import Address, ProjectId

DAY_S: Final = 86_400
# The owner is reminded on each of these days after the earliest release, except the last, which ends the series.
RELEASE_DAYS: Final = (0, 1, 2, 4, 8, 16, 32)
INDEXING_S: Final = 60  # a better claim from the last block of the claim period needs time to arrive

F = TypeVar("F")


@dataclass(frozen=True)
class ReleaseDue:
    """Reminder for a competition's owner that the hidden test set can now be published."""

    project_id: ProjectId
    release_from: int


@dataclass(frozen=True)
class ClaimDue:
    """Reminder for a competition's entrants to report (claim) their scores before the deadline.

    It goes to entrants who have made no claim when only a third of the claim period is left.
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


Reminder: TypeAlias = ReleaseDue | ClaimDue | TurnStarted


class Planned(NamedTuple):
    """A reminder that applies from `start_s` until `end_s`, and the people that it addresses."""

    reminder: Reminder
    start_s: int
    end_s: int
    people: frozenset[Address]


def plan_reminders(history: Sequence[TimedFact], owner: Address | None) -> list[Planned]:
    """Return a competition's upcoming reminders, assuming that no further event happens.

    `history` holds the competition's events, oldest first.
    """
    opened, released = (
        _filter_events(history, events.CompetitionOpened),
        _filter_events(history, events.HoldoutReleased),
    )
    is_won = any(ended.is_winner for ended, _ in _filter_events(history, events.ClaimEnded))
    if not opened or is_won or any(isinstance(one.fact, ENDINGS) for one in history):
        return []
    if not released:
        return _plan_release_reminder(opened[0][0], owner)
    return [*_plan_claim_reminder(history, *released[0]), *_plan_reveal_reminder(history, released[0][0])]


def _plan_release_reminder(opened: events.CompetitionOpened, owner: Address | None) -> list[Planned]:
    reminder = ReleaseDue(opened.project_id, opened.release_from)
    times = [opened.release_from + day * DAY_S for day in RELEASE_DAYS]
    return [Planned(reminder, start, end, frozenset([owner] if owner else [])) for start, end in pairwise(times)]


def _plan_claim_reminder(
    history: Sequence[TimedFact], released: events.HoldoutReleased, released_at: int
) -> list[Planned]:
    registered = {fact.author for fact, _ in _filter_events(history, events.ModelRegistered)}
    waiting = frozenset(registered - {fact.author for fact, _ in _filter_events(history, events.ClaimMade)})
    end = released.claims_until
    start = end - (end - released_at) // 3
    return [Planned(ClaimDue(released.project_id, end), start, end, waiting)] if waiting else []


def _plan_reveal_reminder(history: Sequence[TimedFact], released: events.HoldoutReleased) -> list[Planned]:
    """Plan the reminder for the entrant with the best claimed score to reveal its model.

    That entrant's time starts when the period for claiming scores ends. It starts again whenever a claim is decided or
    is returned to the queue for verification.
    """
    best = _find_best_claim(history)
    if best is None:
        return []
    requeued = _filter_events(history, events.ClaimRequeued)
    entries = sum(fact.number == best.number for fact, _ in _filter_events(history, events.ClaimEntered))
    if entries > sum(fact.number == best.number for fact, _ in requeued):
        return []  # it is being verified
    start = max(
        [released.claims_until, *(time_s for _, time_s in [*requeued, *_filter_events(history, events.ClaimEnded)])]
    )
    end = start + released.turn_time
    reminder = TurnStarted(best.project_id, best.number, best.author, end)
    ranked_at = released.claims_until + min(INDEXING_S, released.turn_time // 10)
    return [Planned(reminder, max(start, ranked_at), end, frozenset([best.author]))]


def _find_best_claim(history: Sequence[TimedFact]) -> events.ClaimMade | None:
    """Return the undecided competition claim with the highest claimed score gain, or None.

    As in the contract, ties go to the model that was registered first, and then to the earlier claim.
    """
    registered = {
        (fact.author, fact.commitment): time_s for fact, time_s in _filter_events(history, events.ModelRegistered)
    }
    ended = {fact.number for fact, _ in _filter_events(history, events.ClaimEnded)}
    standing = [fact for fact, _ in _filter_events(history, events.ClaimMade) if fact.number not in ended]
    return min(
        standing,
        key=lambda claim: (-claim.gain, registered.get((claim.author, claim.commitment), 0), claim.number),
        default=None,
    )


def _filter_events(history: Sequence[TimedFact], kind: type[F]) -> list[tuple[F, int]]:
    return [(fact, time_s) for fact, time_s in history if isinstance(fact, kind)]
