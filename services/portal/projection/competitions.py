"""Pure reducers that build competitions and their claims from the events of the Holdout contract.

Events alone do not determine the phase, because deadlines pass without one. The tables therefore store the phase after
the last event, and `advance_phase` updates it to the newest block on every read.
"""

from collections.abc import Iterable, Mapping
from dataclasses import replace
from datetime import UTC, datetime
from functools import reduce
from typing import Final

from services.portal.schemas import Claim, Competition
from zarathustra.chain.deployments.addresses import format_address
from zarathustra.core import events
from zarathustra.core.competition import ClaimStatus, Phase
from zarathustra.core.formatting.dates import LAST_SECOND
from zarathustra.core.types import ZERO32

# Why a new model cannot win, for every phase but REGISTRATION.
OBSTACLES: Final[Mapping[str, str]] = {
    Phase.NONE.name: "the owner has not opened the competition yet",
    Phase.AWAITING_TEST_SET.name: "registration has closed, and the test set is not released yet",
    Phase.CLAIMS.name: "registration has closed, and entrants are claiming their gains",
    Phase.TURN.name: "registration has closed, and the best claimant has to reveal the model",
    Phase.VERIFICATION.name: "registration has closed, and the best claim is being verified",
    Phase.WON.name: "the competition has been won",
    Phase.NO_WINNER.name: "the competition ended without a winner",
}


def change_competition(old: Competition | None, fact: events.Fact, time_s: int) -> Competition | None:
    """Apply a contract event to a competition's state. Return None if the competition has not been opened yet."""
    if isinstance(fact, events.CompetitionOpened):
        deadline, release_from = to_date(fact.deadline), to_date(fact.release_from)
        return Competition(Phase.REGISTRATION.name, fact.seal != ZERO32, deadline, release_from)
    return None if old is None else _change_competition(old, fact, time_s)


def _change_competition(old: Competition, fact: events.Fact, time_s: int) -> Competition:
    match fact:
        case events.ModelRegistered():
            return replace(old, registered_models=old.registered_models + 1)
        case events.HoldoutReleased():
            return replace(
                old,
                phase=Phase.CLAIMS.name,
                test_set_digest="0x" + fact.data.hex(),
                claims_until=to_date(fact.claims_until),
                turn_until=to_date(fact.claims_until + fact.turn_time),
                turn_seconds=fact.turn_time,
            )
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


def advance_phase(stored: Competition, *, now_s: int, paused_until_s: int, is_open: bool) -> Competition:
    """Return a competition with its phase updated for the deadlines that have passed by `now_s`.

    This mirrors the contract's `competitionOf` function. `is_open` says whether the project still accepts submissions.
    """
    phase = _find_phase(stored, to_date(now_s), is_open=is_open)
    turn_until = None
    if phase is Phase.TURN and stored.turn_until is not None:  # a pause restarts the turn
        turn_until = max(stored.turn_until, to_date(paused_until_s + stored.turn_seconds))
    return replace(stored, phase=phase.name, turn_until=turn_until)


def _find_phase(stored: Competition, now: datetime, *, is_open: bool) -> Phase:
    phase = Phase[stored.phase]
    if stored.deadline is None or phase in (Phase.VERIFICATION, Phase.WON):
        return phase
    if not is_open:
        return Phase.NO_WINNER
    if stored.claims_until is None:
        return Phase.REGISTRATION if now < stored.deadline else Phase.AWAITING_TEST_SET
    if phase is Phase.CLAIMS and now < stored.claims_until:
        return Phase.CLAIMS
    return Phase.NO_WINNER if stored.best_claim is None else Phase.TURN


def fold_claim(made: events.ClaimMade, later: Iterable[events.Fact], *, bond: str, registered_s: int) -> Claim:
    """Rebuild the state of an entrant's claim to have won a competition, from its contract events.

    `made` is the event that created the claim, and `bond` is the deposit that the project requires for it.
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
