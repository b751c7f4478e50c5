"""Works out an entrant's stage in a competition, which determines what its client does next."""

from collections.abc import Sequence
from enum import StrEnum
from typing import Final

from zarathustra.core.competition import Claim, ClaimStatus, Competition, Phase
from zarathustra.core.types import Micro

# With the default terms, 21 bonds are worth more than the prize. So nobody profits from scaring others off with false
# claims, and a claim that is this far down would almost never get its turn.
MAX_BETTER_CLAIMS: Final = 20


class Stage(StrEnum):
    """The stage of one account in one competition. The values appear in `--json` output."""

    UNREGISTERED = "unregistered"  # a ticket exists, but its registration is not on chain yet
    REGISTERED = "registered"  # waiting for the test set
    CLAIMABLE = "claimable"  # the test set is released: score the models, and claim if one wins
    CLAIMED = "claimed"  # the bond is staked; waiting for the turn
    YOUR_TURN = "your_turn"
    REVEALING = "revealing"  # the claim is in the market, and the model is still private
    VERIFYING = "verifying"  # operators and keepers do the rest
    REFUNDABLE = "refundable"

    WON = "won"
    OUTRANKED = "outranked"  # a better claim won, or there are too many better claims
    NO_GAIN = "no_gain"  # no model provably beats the baseline
    FAILED = "failed"  # the claim was false, or its author missed the turn
    MISSED = "missed"  # the deadline or the claim period passed
    CALLED_OFF = "called_off"  # the competition ended without a winner

    @property
    def is_final(self) -> bool:
        return self in (Stage.WON, Stage.OUTRANKED, Stage.NO_GAIN, Stage.FAILED, Stage.MISSED, Stage.CALLED_OFF)

    @property
    def is_bond_at_risk(self) -> bool:
        """Whether the entrant loses its deposit (bond) unless its client acts in time."""
        return self in (Stage.CLAIMED, Stage.YOUR_TURN, Stage.REVEALING)


def find_stage_without_claim(competition: Competition, *, has_registered: bool, has_unregistered: bool) -> Stage:
    """Return the competition stage of an entrant that has not claimed the prize, from its registered models."""
    if competition.phase is Phase.REGISTRATION:
        return Stage.UNREGISTERED if has_unregistered else Stage.REGISTERED
    if not has_registered:
        return Stage.MISSED
    if competition.phase is Phase.AWAITING_TEST_SET:
        return Stage.REGISTERED
    if competition.phase is Phase.CLAIMS:
        return Stage.CLAIMABLE
    return Stage.MISSED if competition.is_released else Stage.CALLED_OFF


def find_stage_of_claim(competition: Competition, number: int, claim: Claim, *, is_unrevealed: bool) -> Stage:
    """Return the competition stage of an entrant that has claimed the prize.

    `is_unrevealed` means that the entrant has not revealed its model yet.
    """
    if claim.status is ClaimStatus.STANDING and not competition.phase.is_over:
        if competition.best != number or competition.phase is Phase.CLAIMS:
            return Stage.CLAIMED
        if competition.phase is Phase.TURN:
            return Stage.YOUR_TURN
        return Stage.REVEALING if is_unrevealed else Stage.VERIFYING
    if claim.bond:
        return Stage.REFUNDABLE
    if claim.status is not ClaimStatus.STANDING:
        return Stage.WON if claim.status is ClaimStatus.WON else Stage.FAILED
    return Stage.OUTRANKED if competition.phase is Phase.WON else Stage.CALLED_OFF


def count_better_claims(claims: Sequence[Claim], gain: Micro, registered_at: int) -> int:
    """Return how many pending prize claims would be verified before a new claim of this gain over the baseline."""
    standing = (claim for claim in claims if claim.status is ClaimStatus.STANDING)
    return sum((claim.gain, -claim.registered_at) > (gain, -registered_at) for claim in standing)
