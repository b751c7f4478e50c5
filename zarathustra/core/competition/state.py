"""A competition on a hidden test set, as the `Holdout` contract stores it. Times are Unix seconds."""

from dataclasses import dataclass
from enum import IntEnum
from typing import Final, NamedTuple

from zarathustra.core.competition.phases import Ending, Phase
from zarathustra.core.project import RewardRule
from zarathustra.core.rewards import RewardSchedule, compute_reward
from zarathustra.core.types import ZERO32, ZERO_ADDRESS, Address, Micro, SubmissionIndex, Wei

CHECKED_VERSION: Final = 2  # of a competition that was opened with `openWithGuarantee`
# These three apply to such competitions, and mirror `Holdout.sol`.
FREE_CLAIM_TASKS: Final = 6  # evaluation tasks that a claim or a check gets before it expires
BOND_DIVISOR: Final = 20  # the bond is at least the prize divided by this
BUDGET_FEES: Final = 4  # the owner deposits the fees of the baseline, the check, one more check and the winner
# These three apply from contracts 0.5.0 on.
TASKS_PER_BOND: Final = 6  # further tasks that can be bought for a claim, for each bond that it holds
MAX_MARGIN: Final = 10_000  # the highest minimum gain of a competition with a guarantee, in millionths
MAX_SLOTS: Final = 2  # the most entries that count for an invited account


class ClaimStatus(IntEnum):
    """The status of an entrant's claim to a competition's prize. Append-only, shared with `IHoldout.sol`."""

    NONE = 0
    STANDING = 1
    WON = 2
    FAILED = 3


class TaskKind(IntEnum):
    """The role of an evaluation task in a competition. Append-only, shared with `IHoldout.sol`."""

    OTHER = 0  # a project's baseline, or any task outside a competition whose test set is checked
    CHECK = 1  # scores the baseline on the released test set, which proves that operators have the file
    CLAIM = 2


@dataclass(frozen=True)
class Rules:
    """The competition terms that the network sets, and that owners cannot change. Times are in seconds.

    Attributes:
        cancel_time: How long after opening a competition its owner can still cancel it.
        release_time: How long after the deadline the owner has to release the test set.
        idle_time: How long a competition can be blocked before all money goes back.
        backstop_time: How long after the deadline the project must stay open.
        attempt_blocks: The length of one attempt at an evaluation task.
        max_attempts: The number of attempts per task.
    """

    cancel_time: int
    release_time: int
    idle_time: int
    backstop_time: int
    attempt_blocks: int
    max_attempts: int


@dataclass(frozen=True)
class Details:
    """The part of a competition's state that contracts 0.4.0 added. Times are Unix seconds.

    Attributes:
        version: 2 if operators check the test set before claims open, 1 for the sequence of 0.3.0, 0 until it opens.
        guaranteed: The part of the prize that the winner gets whatever its gain.
        cancel_until: When the owner loses the right to cancel a guaranteed prize.
        release_until: When the owner's time to release the test set ends; 0 in version 1.
        checks: How often the test set has been released. The checks are submissions 1 to `checks`.
        has_entries: Whether any model is registered. Contracts 0.3.0 do not report this.
        ending: Why the competition was ended early, if it was.
        entries: How many models are registered, without replaced ones. Contracts before 0.13.0 report 0.
    """

    version: int = 0
    guaranteed: Wei = Wei(0)
    cancel_until: int = 0
    release_until: int = 0
    checks: int = 0
    has_entries: bool = False
    ending: Ending = Ending.NONE
    entries: int = 0


@dataclass(frozen=True)
class Competition:
    """The on-chain state of a competition with a hidden test set. Times are Unix seconds.

    Attributes:
        seal: The hash with which the host committed to the test set.
        data: The digest in the test set's CID, once it is released.
        deadline: When registration closes.
        release_from: When the test set can be released.
        claims_until: When the period for claims ends; 0 until it starts.
        turn_until: When the current claimant's turn ends.
        claims: The number of claims.
        best: The number of the best standing claim, or of the winner; 0 if there is none.
        index: The submission in which that claim is verified, or the test set is checked.
        details: The version of the competition's rules, its guaranteed prize, and the host's deadlines.
        slots: How many entries count for each invited account; 0 if the competition is open to everyone.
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
    details: Details = Details()
    slots: int = 0

    def __repr__(self) -> str:
        shown = {name: f"0x{one.hex()}" if isinstance(one, bytes) else repr(one) for name, one in vars(self).items()}
        return f"Competition({', '.join(f'{name}={text}' for name, text in shown.items())})"

    @property
    def is_by_invitation(self) -> bool:
        """Whether an entrant needs a join code. The contract then limits the entries that count to `slots`."""
        return self.slots > 0

    @property
    def has_check(self) -> bool:
        """Whether operators check the test set before claims open. If not, the competition runs as in 0.3.0."""
        return self.details.version >= CHECKED_VERSION

    @property
    def has_data(self) -> bool:
        """Whether the test set's CID has been published on chain. The file may not have passed its check yet."""
        return self.data != ZERO32

    @property
    def is_released(self) -> bool:
        """Whether the test set is published and has passed its check, if it has one, so that claims have opened."""
        return self.claims_until != 0

    def is_check(self, index: int) -> bool:
        """Return whether a submission is a check of the test set, and not an entrant's model."""
        return 1 <= index <= self.details.checks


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

    `registered_at` is the Unix time of the registration, or 0 if the hash is not registered. `number` identifies a
    prize claim that was made with this model, or is 0. Anyone may have paid that claim, and there may be others.
    """

    registered_at: int
    number: int


@dataclass(frozen=True)
class Claim:
    """An entrant's claim to a competition's prize, stating that its model beats the baseline by at least `gain`.

    `payer`, by default the author, backs the claim with a deposit, and `bond` is the amount that is left of it. Until
    claims close, the payer can move the claim to a better entry, so only the payer is fixed.
    """

    author: Address
    bond: Wei
    commitment: bytes
    gain: Micro
    registered_at: int
    status: ClaimStatus
    payer: Address = ZERO_ADDRESS

    def __post_init__(self) -> None:
        if self.payer == ZERO_ADDRESS:
            object.__setattr__(self, "payer", self.author)


@dataclass(frozen=True)
class Payee:
    """The account that is credited with an author's prize. One with a higher `sequence` replaces it."""

    address: Address
    sequence: int


@dataclass(frozen=True)
class Choice:
    """All the entries that count for an invited account. A choice with a higher `sequence` replaces it."""

    commitments: tuple[bytes, ...]
    sequence: int


@dataclass(frozen=True)
class Admission:
    """The public proof that an account is invited: the host signed a join code's address, and the code the account."""

    code: Address
    host_signature: bytes
    code_signature: bytes


NO_ADMISSION: Final = Admission(ZERO_ADDRESS, b"", b"")  # enough for an account that has joined


def compute_payout(gain: int, *, prize: int, rate: int, guaranteed: int = 0) -> Wei:
    """Return what a winner earns for a gain in millionths: `guaranteed` plus `rate` per millionth, up to `prize`.

    A model that does not beat the baseline earns nothing.
    """
    return compute_reward(RewardSchedule(RewardRule.LINEAR, rate, prize), gain, guaranteed=guaranteed)


def is_claim_running_out(*, missed: int, prepaid: int) -> bool:
    """Return whether a claim should be extended: it is in its last two free tasks, or in its last prepaid one.

    `missed` counts its tasks that ended without a verdict, and `prepaid` all tasks that were ever prepaid for it.
    """
    return missed >= FREE_CLAIM_TASKS - 2 and prepaid <= max(0, missed + 1 - FREE_CLAIM_TASKS)
