"""A competition on a hidden test set, as the `Holdout` contract stores it. Times are Unix seconds."""

from dataclasses import dataclass
from enum import IntEnum
from typing import Final, NamedTuple

from zarathustra.core.types import ZERO32, Address, Micro, SubmissionIndex, Wei


class Phase(IntEnum):
    """The phase of a competition. Append-only, shared with `IHoldout.sol`."""

    NONE = 0
    REGISTRATION = 1
    AWAITING_TEST_SET = 2
    CLAIMS = 3
    TURN = 4
    VERIFICATION = 5
    WON = 6
    NO_WINNER = 7

    @property
    def is_over(self) -> bool:
        return self in (Phase.WON, Phase.NO_WINNER)


class ClaimStatus(IntEnum):
    """The status of an entrant's claim to a competition's prize. Append-only, shared with `IHoldout.sol`."""

    NONE = 0
    STANDING = 1
    WON = 2
    FAILED = 3


@dataclass(frozen=True)
class Competition:
    """The on-chain state of a competition with a hidden test set. Times are Unix seconds.

    Attributes:
        seal: The hash with which the owner committed to the test set.
        data: The digest in the test set's CID, once it is released.
        deadline: When registration closes.
        release_from: When the test set can be released.
        claims_until: When the period for claims ends; 0 until the release.
        turn_until: When the current claimant's turn ends.
        claims: The number of claims.
        best: The number of the best standing claim, or of the winner; 0 if there is none.
        index: The submission in which that claim is verified.
    """

    phase: Phase
    seal: bytes
    data: bytes
    deadline: int
    release_from: int
    claims_until: int
    turn_until: int
    claims: int
    best: int
    index: SubmissionIndex

    @property
    def is_released(self) -> bool:
        """Whether the project owner has published the hidden test set's CID on chain."""
        return self.claims_until != 0


NO_COMPETITION: Final = Competition(Phase.NONE, ZERO32, ZERO32, 0, 0, 0, 0, 0, 0, SubmissionIndex(0))


class Periods(NamedTuple):
    """The lengths of a competition's phases, in seconds.

    `release_delay` is the wait from the registration deadline until the hidden test set can be published. `claim_time`
    is how long entrants have to claim the prize. `turn_time` is how long each claimant has to reveal its model.
    """

    release_delay: int
    claim_time: int
    turn_time: int


class Registration(NamedTuple):
    """An entrant's registration of a model's hash in a competition.

    `registered_at` is the Unix time of the registration, or 0 if the hash is not registered. `number` identifies the
    prize claim that was made with this model, or is 0 if there is no such claim.
    """

    registered_at: int
    number: int


@dataclass(frozen=True)
class Claim:
    """An entrant's claim to a competition's prize, stating that its model beats the baseline by at least `gain`.

    The entrant backs the claim with a deposit, and `bond` is the amount of that deposit that is left.
    """

    author: Address
    bond: Wei
    commitment: bytes
    gain: Micro
    registered_at: int
    status: ClaimStatus
