"""Works out an entrant's stage in a competition, which determines what its client does next."""

from collections.abc import Sequence
from typing import Final

from zarathustra.core.competition.duties import CompetitionState, Duty, Role, Step, list_duties
from zarathustra.core.competition.phases import Phase, Stage
from zarathustra.core.competition.state import Claim, ClaimStatus, Competition
from zarathustra.core.types import Micro, Wei

# An account can have several claims, and its client attends to the one whose stage comes first here.
_BY_URGENCY: Final = (Stage.YOUR_TURN, Stage.REVEALING, Stage.VERIFYING, Stage.REFUNDABLE, Stage.CLAIMED, Stage.WON)


def rank_stage(stage: Stage) -> int:
    """Return a sort key that puts the most urgent stage of an account's claims first, and a win before a loss."""
    return _BY_URGENCY.index(stage) if stage in _BY_URGENCY else len(_BY_URGENCY)


def find_stage_without_claim(
    competition: Competition, *, has_registered: bool, has_unregistered: bool, has_prize: bool = True
) -> Stage:
    """Return the competition stage of an entrant that has not claimed the prize, from its registered models."""
    if competition.phase is Phase.REGISTRATION:
        return Stage.UNREGISTERED if has_unregistered else Stage.REGISTERED
    if not has_registered:
        return Stage.MISSED
    if competition.is_released and not has_prize:
        return Stage.RANKED
    if duties := list_duties(CompetitionState(competition), Role.ENTRANT):
        return Stage.CLAIMABLE if duties[0].is_due else Stage.REGISTERED
    return Stage.MISSED if competition.is_released else Stage.CALLED_OFF


def find_stage_of_claim(competition: Competition, number: int, claim: Claim, *, is_unrevealed: bool) -> Stage:
    """Return the competition stage of an entrant that has claimed the prize.

    `is_unrevealed` means that the entrant has not revealed its model yet.
    """
    duties = list_duties(CompetitionState(competition, {number: claim}), Role.ENTRANT, claim.author)
    match next((duty for duty in duties if duty.number == number), None):
        case Duty(Step.REVEAL, is_due=is_due):
            return Stage.YOUR_TURN if is_due else Stage.CLAIMED
        case Duty(Step.SUPPORT):
            return Stage.REVEALING if is_unrevealed else Stage.VERIFYING
        case Duty(Step.REFUND):
            return Stage.REFUNDABLE
    if claim.status is not ClaimStatus.STANDING:
        return Stage.WON if claim.status is ClaimStatus.WON else Stage.FAILED
    return Stage.OUTRANKED if competition.phase is Phase.WON else Stage.CALLED_OFF


def count_better_claims(claims: Sequence[Claim], gain: Micro, registered_at: int) -> int:
    """Return how many pending prize claims would be verified before a new claim of this gain over the baseline."""
    standing = (claim for claim in claims if claim.status is ClaimStatus.STANDING)
    return sum((claim.gain, -claim.registered_at) > (gain, -registered_at) for claim in standing)


def is_worth_claiming(better_claims: int, *, prize: Wei, bond: Wei, are_false_claims_free: bool) -> bool:
    """Return whether to stake a bond on a claim that ranks behind `better_claims` others.

    They may all be false, and made to scare off honest entrants. That stops paying once their bonds are worth the whole
    prize, and never stops if a false claim can get its bond back.
    """
    return are_false_claims_free or better_claims == 0 or better_claims * bond < prize


def is_relayer_late(now: int, *, until: int, period: int) -> bool:
    """Return whether an entrant should stop counting on a relayer's claim or reveal, which is due by `until`.

    The relayer gets a little over half of the `period`, and the entrant keeps the rest to act on its own.
    """
    return 16 * (until - now) < 7 * period
