"""Pure reducers that build competitions and their claims from the events of the Holdout contract.

Events alone do not determine the phase, because deadlines pass without one. The tables therefore store the phase after
the last event, and `advance_phase` updates it to the newest block on every read.
"""

from collections.abc import Iterable, Mapping
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from functools import reduce
from typing import Final

from services.portal.schemas import Claim, Competition, Ending
from zarathustra.chain.deployments.addresses import format_address
from zarathustra.core import events
from zarathustra.core.competition import CHECKED_VERSION, ClaimStatus, Phase
from zarathustra.core.competition.rulesets import get_ruleset
from zarathustra.core.formatting.dates import LAST_SECOND
from zarathustra.core.outcomes import SCORED
from zarathustra.core.types import ZERO32

# Why a new model cannot win, for every phase but REGISTRATION and NO_WINNER.
OBSTACLES: Final[Mapping[str, str]] = {
    Phase.NONE.name: "the host has not opened the competition yet",
    Phase.AWAITING_TEST_SET.name: "registration has closed, and the test set is not released yet",
    Phase.CHECKING.name: "registration has closed, and operators are checking the released test set",
    Phase.CLAIMS.name: "registration has closed, and entrants are claiming their gains",
    Phase.TURN.name: "registration has closed, and the best claimant has to reveal the entry",
    Phase.VERIFICATION.name: "registration has closed, and the best claim is being verified",
    Phase.WON.name: "the competition has been won",
}
# For entrants who only upload a file, and leave claims to relayers.
PLAIN_OBSTACLES: Final[Mapping[str, str]] = {
    Phase.CLAIMS.name: "registration has closed, and entries are being scored",
    Phase.TURN.name: "registration has closed, and the best entry is being verified",
    Phase.VERIFICATION.name: "registration has closed, and the best entry is being verified",
}
ENDINGS: Final[Mapping[Ending, str]] = {
    Ending.NO_ENTRIES: "the competition ended without a winner, because nobody registered an entry",
    Ending.NO_TRUE_CLAIM: "the competition ended without a winner, because no entry was verified to earn the prize",
    Ending.CANCELLED: "the host cancelled the competition",
    Ending.WITHHELD: "the competition ended without a winner, because the host withheld the test set",
    Ending.UNUSABLE: "the competition ended without a winner, because the host's test set could not be scored",
    Ending.UNCHECKED: "the competition ended without a winner, because operators did not check the test set in time",
    Ending.ABANDONED: "the competition ended without a winner, because it could not go on",
    Ending.RANKED: "the competition is over, and its leaderboard has the final ranking",
    Ending.FINISHED: "the competition is over, and the host grades the entries that count",
}
GRADING: Final = "submissions have closed, and the host grades the entries that count"  # no release is awaited
RANKING: Final = "registration has closed, and entries are being ranked"  # in place of a class's claims
# These phases end only with an event.
_LASTING: Final = (Phase.CHECKING, Phase.VERIFICATION, Phase.WON, Phase.NO_WINNER)


def change_competition(old: Competition | None, fact: events.Fact, time_s: int) -> Competition | None:
    """Apply a contract event to a competition's state. Return None if the competition has not been opened yet."""
    if isinstance(fact, events.CompetitionOpened):
        deadline, release_from = to_date(fact.deadline), to_date(fact.release_from)
        return Competition(Phase.REGISTRATION.name, fact.seal != ZERO32, deadline, release_from, version=1)
    if old is None:
        return None
    for change in (_apply_owner_event, _apply_claim_event, _apply_market_event):
        old = change(old, fact, time_s)
    return old


def _apply_owner_event(old: Competition, fact: events.Fact, time_s: int) -> Competition:
    """Apply an event about the guarantee, the release of the test set, or its check."""
    match fact:
        case events.GuaranteeOffered():
            cancel_until, release_until = to_date(fact.cancel_until), to_date(fact.release_until)
            offered = replace(old, version=CHECKED_VERSION, guaranteed=str(fact.guaranteed))
            return replace(offered, cancel_until=cancel_until, release_until=release_until)
        case events.InvitationsRequired():
            return replace(old, slots=fact.slots)
        case events.DeadlineExtended():
            extended = replace(old, deadline=to_date(fact.deadline), release_from=to_date(fact.release_from))
            original = old.original_deadline or old.deadline
            return replace(extended, release_until=to_date(fact.release_until), original_deadline=original)
        case events.CheckStarted():
            released = _release(old, fact.data, time_s)
            return replace(released, phase=Phase.CHECKING.name, checks=fact.index, check_outcome=None)
        case events.CheckEnded():
            retry_until = to_date(fact.release_until) if fact.release_until else old.release_until
            return replace(old, phase=Phase.AWAITING_TEST_SET.name, release_until=retry_until)
        case events.HoldoutReleased():
            opened = replace(_release(old, fact.data, time_s), phase=Phase.CLAIMS.name, turn_seconds=fact.turn_time)
            return _move_period(opened, Phase.CLAIMS, fact.claims_until)
        case events.PeriodProlonged():
            return _move_period(old, fact.phase, fact.until)
        case events.CompetitionEnded():
            ending = Ending[fact.ending.name]
            return replace(old, phase=Phase.NO_WINNER.name, ending=ending, forfeited=str(fact.forfeited))
        case _:
            return old


def _apply_claim_event(old: Competition, fact: events.Fact, time_s: int) -> Competition:
    match fact:
        case events.ModelRegistered():
            return replace(old, registered_models=old.registered_models + 1)
        case events.ClaimMade():
            return replace(old, claim_count=fact.number)
        case events.ClaimEntered():
            return replace(old, phase=Phase.VERIFICATION.name)
        case events.ClaimEnded(is_winner=True):
            return replace(old, phase=Phase.WON.name)
        case events.ClaimEnded() | events.ClaimRequeued():
            return replace(old, phase=Phase.TURN.name, turn_until=to_date(time_s + old.turn_seconds))
        case _:
            return old


def _apply_market_event(old: Competition, fact: events.Fact, time_s: int) -> Competition:
    match fact:
        case events.SubmissionSettled() if fact.index:
            if fact.index == old.checks:
                old = replace(old, check_outcome=fact.outcome.name)
            is_first = old.baseline_test_score is None and fact.outcome in SCORED
            return replace(old, baseline_test_score=fact.champion_score) if is_first else old
        case events.ProjectClosed():
            return replace(old, closed_at=to_date(time_s))
        case events.ProjectSuspended() | events.ProjectCancelled():
            return replace(old, ending=Ending.ABANDONED)
        case _:
            return old


def _release(old: Competition, digest: bytes, time_s: int) -> Competition:
    return replace(old, test_set_digest="0x" + digest.hex(), released_at=old.released_at or to_date(time_s))


def _move_period(old: Competition, phase: Phase, until_s: int) -> Competition:
    """Set the end of the release period, the claim period or the turn. The first turn follows the claim period."""
    if phase is Phase.CLAIMS:
        return replace(old, claims_until=to_date(until_s), turn_until=to_date(until_s + old.turn_seconds))
    if phase is Phase.TURN:
        return replace(old, turn_until=to_date(until_s))
    return replace(old, release_until=to_date(until_s))


def advance_phase(stored: Competition, *, now_s: int, paused_until_s: int, is_open: bool) -> Competition:
    """Return a competition with its phase updated for the deadlines that have passed by `now_s`.

    This mirrors the contract's `competitionOf` function. `is_open` says whether the project still accepts submissions.
    """
    now = to_date(now_s)
    phase = _find_phase(stored, now, is_open=is_open)
    turn_until = None
    if phase is Phase.TURN and stored.turn_until is not None:  # a pause restarts the turn
        turn_until = max(stored.turn_until, to_date(paused_until_s + stored.turn_seconds))
    release_until = stored.release_until
    if release_until is not None and phase is Phase.AWAITING_TEST_SET:
        release_until = max(release_until, to_date(paused_until_s))
    ending = _find_ending(stored, stored.closed_at or now) if phase is Phase.NO_WINNER else None
    return replace(stored, phase=phase.name, turn_until=turn_until, release_until=release_until, ending=ending)


def _find_phase(stored: Competition, now: datetime, *, is_open: bool) -> Phase:
    phase = Phase[stored.phase]
    if stored.deadline is None or phase in _LASTING:
        return phase
    if not is_open:
        return Phase.NO_WINNER
    if now < stored.deadline and stored.test_set_digest is None:
        return Phase.REGISTRATION
    if stored.claims_until is None:
        is_empty = get_ruleset(stored).ends_if_empty and not stored.registered_models
        return Phase.NO_WINNER if is_empty else Phase.AWAITING_TEST_SET
    if phase is Phase.CLAIMS and now < stored.claims_until:
        return Phase.CLAIMS
    return Phase.NO_WINNER if stored.best_claim is None else Phase.TURN


def _find_ending(stored: Competition, ended_at: datetime) -> Ending:
    """Return why a competition has no winner. The contract names only some of the reasons."""
    if stored.ending is not None:
        return stored.ending
    if stored.claims_until is not None:
        if stored.best_claim is None and ended_at >= stored.claims_until:
            return Ending.NO_TRUE_CLAIM
        return Ending.CANCELLED if stored.closed_at else Ending.ABANDONED
    if stored.deadline is None or ended_at < stored.deadline:
        return Ending.CANCELLED
    if not stored.registered_models:
        return Ending.NO_ENTRIES
    return Ending.CANCELLED if stored.release_from and ended_at < stored.release_from else Ending.WITHHELD


def find_class_ending(competition: Competition, *, host_grades: bool, now_s: int) -> Ending | None:
    """Return how a class has ended, if it has. The contract's reasons assume a prize, and blame somebody."""
    if competition.ending is None or competition.deadline is None:
        return competition.ending
    if competition.claims_until:
        return Ending.RANKED
    has_reached_deadline = (competition.closed_at or to_date(now_s)) >= competition.deadline
    return Ending.FINISHED if host_grades and has_reached_deadline else competition.ending


def is_release_late(competition: Competition, now: datetime) -> bool:
    """Return whether entrants have waited, or still wait, for the test set for more than a day after it was due."""
    is_awaited = competition.phase == Phase.AWAITING_TEST_SET.name and competition.registered_models > 0
    until = competition.released_at or (now if is_awaited else None)
    return bool(until and competition.release_from and until - competition.release_from > timedelta(days=1))


def fold_claim(made: events.ClaimMade, later: Iterable[events.Fact], *, bond: str, registered_s: int) -> Claim:
    """Rebuild the state of an entrant's claim to have won a competition, from its contract events.

    `made` is the event that created the claim, and `bond` is the deposit that the project requires for it.
    `registered_s` is the registration time of the entry that it backs now.
    """
    claim = Claim(
        project_id=made.project_id,
        number=made.number,
        author=format_address(made.author),
        gain=made.gain,
        registered_at=to_date(registered_s),
        status=ClaimStatus.STANDING.name,
        locked=bond,
    )
    return reduce(_change_claim, later, claim)


def _change_claim(old: Claim, fact: events.Fact) -> Claim:
    match fact:
        case events.ClaimPaidFor():
            return replace(old, payer=format_address(fact.payer))
        case events.ClaimMoved():
            payer = None if fact.payer == fact.author else format_address(fact.payer)
            return replace(old, author=format_address(fact.author), gain=fact.gain, payer=payer)
        case events.BondAdded():
            return replace(old, locked=str(int(old.locked) + fact.amount))
        case events.ClaimEntered():
            return replace(old, submission_index=fact.index)
        case events.ClaimRequeued():
            return replace(old, submission_index=None)
        case events.ClaimEnded():
            status = ClaimStatus.WON if fact.is_winner else ClaimStatus.FAILED
            locked = str(int(old.locked) - fact.lost)
            return replace(old, status=status.name, outcome=fact.outcome.name, locked=locked, lost=str(fact.lost))
        case events.ClaimRefunded():
            return replace(old, locked="0", refunded=str(fact.amount))
        case _:
            return old


def to_date(seconds: int) -> datetime:
    """Convert Unix seconds to a date, capped at the maximum of `datetime`, which an owner's deadline can exceed."""
    return datetime.fromtimestamp(min(seconds, LAST_SECOND), UTC)
