"""Dataclasses for the Solidity structs that the contracts' view functions return."""

from dataclasses import dataclass
from enum import IntEnum

from zarathustra.core.outcomes import Outcome
from zarathustra.core.project import Offer, ProjectStatus, RewardRule, SubmissionStatus
from zarathustra.core.rewards import Ledger
from zarathustra.core.task import TaskStatus
from zarathustra.core.types import (
    Address,
    Attempt,
    BlockNumber,
    Bps,
    Micro,
    OperatorId,
    ProjectId,
    SetVersion,
    Slot,
    SubmissionIndex,
    Wei,
)


class OperatorStatus(IntEnum):
    """An operator's registration status. It mirrors the enum in `contracts/src/types`, so only append to it."""

    NONE = 0
    ACTIVE = 1
    EXITING = 2
    EJECTED = 3
    EXITED = 4
    JAILED = 5


class RewardStatus(IntEnum):
    """The state of a withheld reward. It mirrors the enum in `contracts/src/types`, so only append to it."""

    NONE = 0
    WITHHELD = 1
    DISPUTED = 2
    AWAITING_KEY = 3  # of a sealed winner


@dataclass(frozen=True)
class OperatorRecord:
    """An operator's record in AvsGovernance. It is all zero (status NONE) for an address that never registered."""

    status: OperatorStatus
    slot: Slot
    stake: Wei
    owner: Address
    rewards_receiver: Address
    signing_key: OperatorId
    active_from: BlockNumber
    last_version: SetVersion
    first_settlement: int


@dataclass(frozen=True)
class StoredProject:
    """ModelSubmission's `Project` struct: a project's on-chain state, without the CIDs that only events have.

    `baseline_score` and `rewards_paid` are 0 if the reward rule is FIXED.
    """

    status: ProjectStatus
    owner: Address
    token: Address
    created_at: BlockNumber
    pool_free: Wei
    budget_free: Wei
    submission_count: int
    head: SubmissionIndex
    head_since: BlockNumber
    evaluated: int
    champion_index: SubmissionIndex
    champion_score: Micro
    baseline_score: Micro
    rewards_paid: Wei
    reward_rule: RewardRule
    max_reward: Wei
    reward_rate: Wei
    bond: Wei
    fee: Wei
    min_gain: Micro
    worse_tolerance: Micro
    quorum_bps: Bps
    seed_delay: int
    max_attempts: int
    attempt_blocks: int
    reveal_blocks: int
    dispute_blocks: int
    open_until: BlockNumber
    owner_pays_misses: bool
    terms_hash: bytes
    reserved: Wei | None = None  # of the pool, for the running task; contracts before 0.13.0 do not report it

    @property
    def remainder(self) -> Wei:
        """The part of the pool that nobody has won yet."""
        return Wei(self.pool_free + (self.reserved or 0))

    @property
    def ledger(self) -> Ledger:
        return Ledger.of(self)


@dataclass(frozen=True)
class StoredSubmission:
    """ModelSubmission's `Submission` struct: a submission's on-chain state.

    `content` is the contributor's salted hash of the model until the model is revealed, and then the hash of its CID.
    For the owner's baseline model, `content` is the hash of the project's terms.
    """

    contributor: Address
    since: BlockNumber
    status: SubmissionStatus
    outcome: Outcome
    opening: int
    k: int
    content: bytes


@dataclass(frozen=True)
class StoredOffer:
    """ModelSubmission's `Offer` struct. It is all zero for a plain model, and `key` is zero until it is published."""

    price: Wei
    offered_at: BlockNumber
    key_hash: bytes
    key: bytes
    paid_limit: Wei | None = None  # absent before contracts 0.13.0

    def to_offer(self) -> Offer | None:
        key = self.key if any(self.key) else None
        return Offer(self.price, self.key_hash, key, self.offered_at, self.paid_limit) if self.offered_at else None


@dataclass(frozen=True)
class TaskFunds:
    """ModelSubmission's `TaskFunds` struct: the rewards paid when a task opened, and the most that it could win."""

    rewards_paid: Wei
    reserved: Wei


@dataclass(frozen=True)
class StoredTask:
    """AttestationCenter's `Task` struct: an evaluation task's on-chain state."""

    status: TaskStatus
    attempt: Attempt
    max_attempts: int
    quorum_bps: Bps
    attempt_blocks: int
    attempt_offset: int  # blocks from the seed block to the start of the stored attempt
    set_version: SetVersion
    seed_block: BlockNumber
    project_id: ProjectId
    submission_index: SubmissionIndex
    settlement: int
    input_root: bytes

    @property
    def deadline(self) -> BlockNumber:
        """The block at which the task expires: the first one after its last evaluation attempt."""
        return BlockNumber(self.seed_block + self.max_attempts * self.attempt_blocks)


@dataclass(frozen=True)
class WithheldReward:
    """A reward that is withheld while its verdict can be disputed. It can be released from block `until`.

    While its status is AWAITING_KEY, `until` is instead the first block in which anybody can undo the win.
    """

    status: RewardStatus
    reward: Wei
    until: BlockNumber
    previous_champion: SubmissionIndex
    previous_score: Micro
    disputer: Address


@dataclass(frozen=True)
class MarketLimits:
    """ModelSubmission's `Limits` struct: the queue sizes, time limits and amounts fixed at deployment."""

    max_pending: int
    max_pending_per_account: int
    open_timeout: int
    min_attempt_blocks: int
    min_dispute_blocks: int
    max_dispute_blocks: int
    resolve_blocks: int
    dispute_bond: Wei
    coin_min_fee: Wei
    first_project: int = 0  # only set for additional markets; absent in contracts 0.1.0


@dataclass(frozen=True)
class WithheldRewardRef:
    """Identifies a submission whose reward is withheld, with the block from which it can be released."""

    project_id: ProjectId
    index: SubmissionIndex
    until: BlockNumber
