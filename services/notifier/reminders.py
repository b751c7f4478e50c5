"""Works out from a competition's events who needs a reminder to act, and during which period."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple, TypeAlias, TypeVar

from services.notifier.competitions import ENDINGS, TimedFact
from zarathustra.core import events
from zarathustra.core.competition import Phase, is_claim_running_out
from zarathustra.core.types import Address, ProjectId, SubmissionIndex, Wei

DAY_S: Final = 86_400
RELEASE_DAYS: Final = 32  # daily reminders at most; a competition of release 0.3.0 has no deadline for its test set
INDEXING_S: Final = 60  # a better claim from the last block of the claim period needs time to arrive

F = TypeVar("F")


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


@dataclass(frozen=True)
class ExtensionDue:
    """Reminder for an entrant to prepay another evaluation task, because its claim is running out of them."""

    project_id: ProjectId
    number: int
    index: SubmissionIndex


Reminder: TypeAlias = ReleaseDue | ClaimDue | TurnStarted | ExtensionDue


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
    if not opened or is_won or any(isinstance(one.fact, (*ENDINGS, events.CompetitionEnded)) for one in history):
        return []
    if not released:
        return _plan_release_reminders(history, opened[0][0], owner)
    return [
        *_plan_claim_reminder(history, *released[0]),
        *_plan_reveal_reminder(history, released[0][0]),
        *_plan_extension_reminder(history, released[0][0]),
    ]


def _plan_release_reminders(
    history: Sequence[TimedFact], opened: events.CompetitionOpened, owner: Address | None
) -> list[Planned]:
    """Plan a reminder for each day of the release period. None is due during a check, or if nobody has registered."""
    reminder, first = ReleaseDue(opened.project_id, opened.release_from), opened.release_from
    if offered := _filter_events(history, events.GuaranteeOffered):
        failed = _filter_events(history, events.CheckEnded)
        is_checking = len(_filter_events(history, events.CheckStarted)) > len(failed)
        if is_checking or not _filter_events(history, events.ModelRegistered):
            return []
        planned = max([offered[0][0].release_until, *(fact.release_until for fact, _ in failed)])
        until = _find_end(history, Phase.AWAITING_TEST_SET, planned)
        reminder = ReleaseDue(opened.project_id, opened.release_from, until, offered[0][0].guaranteed)
        first = max([first, *(time_s + DAY_S for _, time_s in failed)])  # the failure has a message of its own
    last = min(reminder.release_until or first + RELEASE_DAYS * DAY_S, first + RELEASE_DAYS * DAY_S)
    people = frozenset([owner] if owner else [])
    return [Planned(reminder, start, min(start + DAY_S, last), people) for start in range(first, last, DAY_S)]


def _plan_claim_reminder(
    history: Sequence[TimedFact], released: events.HoldoutReleased, released_at: int
) -> list[Planned]:
    registered = {fact.author for fact, _ in _filter_events(history, events.ModelRegistered)}
    waiting = frozenset(registered - {fact.author for fact, _ in _filter_events(history, events.ClaimMade)})
    end = _find_end(history, Phase.CLAIMS, released.claims_until)
    start = end - (released.claims_until - released_at) // 3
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
    claims_until = _find_end(history, Phase.CLAIMS, released.claims_until)
    start = max([claims_until, *(time_s for _, time_s in [*requeued, *_filter_events(history, events.ClaimEnded)])])
    prolonged = _filter_events(history, events.PeriodProlonged)
    end = max([start + released.turn_time, *(fact.until for fact, at in prolonged if at >= start)])
    reminder = TurnStarted(best.project_id, best.number, best.author, end)
    ranked_at = claims_until + min(INDEXING_S, released.turn_time // 10)
    return [Planned(reminder, max(start, ranked_at), end, frozenset([best.author]))]


def _plan_extension_reminder(history: Sequence[TimedFact], released: events.HoldoutReleased) -> list[Planned]:
    """Plan a reminder for each task in which the claim under verification should be extended, from day five on."""
    best = _find_best_claim(history)
    if best is None or not _filter_events(history, events.GuaranteeOffered):
        return []
    entries = [fact.index for fact, _ in _filter_events(history, events.ClaimEntered) if fact.number == best.number]
    if not entries or any(fact.index in entries for fact, _ in _filter_events(history, events.SubmissionSettled)):
        return []
    missed = [time_s for fact, time_s in _filter_events(history, events.SubmissionReopened) if fact.index in entries]
    prepaid = sum(fact.tasks for fact, _ in _filter_events(history, events.SubmissionExtended) if fact.index in entries)
    if not is_claim_running_out(missed=len(missed), prepaid=prepaid):
        return []
    reminder = ExtensionDue(best.project_id, best.number, entries[0])
    return [Planned(reminder, missed[-1], missed[-1] + released.turn_time, frozenset([best.author]))]


def _find_end(history: Sequence[TimedFact], phase: Phase, planned: int) -> int:
    """Return the end of the release period or the claim period, which an outage may have prolonged."""
    return max(
        [planned, *(fact.until for fact, _ in _filter_events(history, events.PeriodProlonged) if fact.phase is phase)]
    )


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
