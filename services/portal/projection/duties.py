"""Converts the portal's view of a competition to the state from which `list_duties` works out what is due."""

from collections.abc import Iterable
from dataclasses import replace
from datetime import datetime

from services.portal import schemas
from zarathustra.chain.deployments.addresses import parse_address
from zarathustra.core.competition import NO_COMPETITION, Claim, ClaimStatus, Details, Phase
from zarathustra.core.competition.duties import CompetitionState
from zarathustra.core.types import ZERO32, Micro, Wei


def build_state(
    project: schemas.Project, claims: Iterable[schemas.Claim] = (), now: datetime | None = None
) -> CompetitionState:
    """Return a competition's state with these claims. In any other project, nothing is due."""
    shown = project.competition
    if shown is None:
        return CompetitionState(NO_COMPETITION)
    competition = replace(
        NO_COMPETITION,
        phase=Phase[shown.phase],
        release_from=_to_seconds(shown.release_from),
        claims_until=_to_seconds(shown.claims_until),
        turn_until=_to_seconds(shown.turn_until),
        best=shown.best_claim.number if shown.best_claim else 0,
        details=Details(shown.version, release_until=_to_seconds(shown.release_until)),
    )
    return CompetitionState(
        competition,
        {claim.number: _convert_claim(claim) for claim in claims},
        now=_to_seconds(now),
        has_verdict=competition.phase is Phase.CHECKING and shown.check_outcome is not None,
        has_prize=not project.is_class,
    )


def _convert_claim(claim: schemas.Claim) -> Claim:
    return Claim(
        author=parse_address(claim.author),
        bond=Wei(int(claim.locked)),
        commitment=ZERO32,
        gain=Micro(claim.gain),
        registered_at=_to_seconds(claim.registered_at),
        status=ClaimStatus[claim.status],
        payer=parse_address(claim.payer or claim.author),
    )


def _to_seconds(date: datetime | None) -> int:
    return int(date.timestamp()) if date else 0
