"""Rebuilds a competition's state from its stored events, as far as reminders depend on it."""

from collections.abc import Sequence
from dataclasses import replace

from services.notifier.competitions import ENDINGS, TimedFact
from zarathustra.core import events
from zarathustra.core.competition import (
    CHECKED_VERSION,
    NO_COMPETITION,
    Claim,
    ClaimStatus,
    Competition,
    Details,
    Phase,
)
from zarathustra.core.competition.duties import CompetitionState
from zarathustra.core.competition.rulesets import get_ruleset
from zarathustra.core.types import Wei

History = Sequence[TimedFact]
"""A competition's events, oldest first. Those of one block are in no particular order."""


def list_states(history: History) -> list[CompetitionState]:
    """Return the states in which somebody has to act if no further event happens. Claims close without one."""
    opened, released = filter_events(history, events.CompetitionOpened), filter_events(history, events.HoldoutReleased)
    is_won = any(ended.is_winner for ended, _ in filter_events(history, events.ClaimEnded))
    if not opened or is_won or any(isinstance(one.fact, (*ENDINGS, events.CompetitionEnded)) for one in history):
        return []
    extended = (fact.release_from for fact, _ in filter_events(history, events.DeadlineExtended))
    release_from = max([opened[0][0].release_from, *extended])
    competition = replace(NO_COMPETITION, release_from=release_from, details=_build_details(history))
    if not released:
        waiting = replace(competition, phase=_find_phase_before_claims(history, competition))
        return [CompetitionState(waiting, now=competition.release_from)]
    claims, claims_until = build_claims(history), _find_end(history, Phase.CLAIMS, released[0][0].claims_until)
    has_prize = all(fact.params.max_reward for fact, _ in filter_events(history, events.ProjectCreated))
    competition = replace(competition, phase=Phase.CLAIMS, claims_until=claims_until)
    claiming = CompetitionState(competition, claims, has_prize=has_prize)
    standing = [number for number, claim in claims.items() if claim.status is ClaimStatus.STANDING]
    best = max(standing, key=lambda number: (*_rank(claims[number]), -number), default=0)
    return [claiming, _start_turn(history, claiming, best, released[0][0].turn_time)] if best else [claiming]


def build_claims(history: History) -> dict[int, Claim]:
    """Return the claims by number, each with the entry that its bond was last moved to. Bonds are not tracked."""
    registered = {(fact.author, fact.commitment): at for fact, at in filter_events(history, events.ModelRegistered)}
    ended = {
        fact.number: ClaimStatus.WON if fact.is_winner else ClaimStatus.FAILED
        for fact, _ in filter_events(history, events.ClaimEnded)
    }
    payers = {
        fact.number: fact.payer for fact, _ in history if isinstance(fact, events.ClaimPaidFor | events.ClaimMoved)
    }
    claims: dict[int, Claim] = {}
    for fact, _ in history:
        if isinstance(fact, events.ClaimMade | events.ClaimMoved):
            claim = Claim(
                author=fact.author,
                bond=Wei(0),
                commitment=fact.commitment,
                gain=fact.gain,
                registered_at=registered.get((fact.author, fact.commitment), 0),
                status=ended.get(fact.number, ClaimStatus.STANDING),
                payer=payers.get(fact.number, fact.author),
            )
            # A bond only moves up, so the highest rank is the latest, even within one block.
            claims[fact.number] = max(claim, claims.get(fact.number, claim), key=_rank)
    return claims


def find_turn_start(history: History, claims_until: int) -> int:
    """Return when the best claim's turn starts: when claims close, or the last claim was decided or requeued."""
    return max(
        [claims_until, *(at for fact, at in history if isinstance(fact, events.ClaimEnded | events.ClaimRequeued))]
    )


def filter_events[F](history: History, kind: type[F]) -> list[tuple[F, int]]:
    return [(fact, time_s) for fact, time_s in history if isinstance(fact, kind)]


def _build_details(history: History) -> Details:
    if not (offered := filter_events(history, events.GuaranteeOffered)):
        return Details(version=1)
    later = (fact.release_until for fact, _ in history if isinstance(fact, events.CheckEnded | events.DeadlineExtended))
    until = _find_end(history, Phase.AWAITING_TEST_SET, max([offered[0][0].release_until, *later]))
    return Details(CHECKED_VERSION, offered[0][0].guaranteed, release_until=until)


def _find_phase_before_claims(history: History, competition: Competition) -> Phase:
    if len(filter_events(history, events.CheckStarted)) > len(filter_events(history, events.CheckEnded)):
        return Phase.CHECKING
    is_empty = get_ruleset(competition).ends_if_empty and not filter_events(history, events.ModelRegistered)
    return Phase.NO_WINNER if is_empty else Phase.AWAITING_TEST_SET


def _start_turn(history: History, state: CompetitionState, best: int, turn_time: int) -> CompetitionState:
    """Return the state after the claim period: the best claim's turn, or its verification if it has been entered."""
    competition = replace(state.competition, best=best)
    entries = [fact.index for fact, _ in filter_events(history, events.ClaimEntered) if fact.number == best]
    if len(entries) > sum(fact.number == best for fact, _ in filter_events(history, events.ClaimRequeued)):
        competition = replace(competition, phase=Phase.VERIFICATION, index=max(entries))
        settled = {fact.index for fact, _ in filter_events(history, events.SubmissionSettled)}
        return replace(state, competition=competition, has_verdict=competition.index in settled)
    start = find_turn_start(history, competition.claims_until)
    prolonged = (fact.until for fact, at in filter_events(history, events.PeriodProlonged) if at >= start)
    return replace(
        state, competition=replace(competition, phase=Phase.TURN, turn_until=max([start + turn_time, *prolonged]))
    )


def _find_end(history: History, phase: Phase, planned: int) -> int:
    """Return the end of the release period or the claim period, which an outage may have prolonged."""
    prolonged = (fact.until for fact, _ in filter_events(history, events.PeriodProlonged) if fact.phase is phase)
    return max([planned, *prolonged])


def _rank(claim: Claim) -> tuple[int, int]:
    return claim.gain, -claim.registered_at
