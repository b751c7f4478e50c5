"""The contracts' structs as their views return them, with the ABI's field names."""

from dataclasses import dataclass
from enum import IntEnum

from zarathustra.core.outcomes import Outcome
from zarathustra.core.project import ProjectStatus, RewardRule, SubmissionStatus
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
    """Append-only, shared with `contracts/src/types`."""

    NONE = 0
    ACTIVE = 1
    EXITING = 2
    EJECTED = 3
    EXITED = 4
    JAILED = 5


class RewardStatus(IntEnum):
    """Append-only, shared with `contracts/src/types`."""

    NONE = 0
    WITHHELD = 1
    DISPUTED = 2


@dataclass(frozen=True)
class OperatorRecord:
    """An operator as AvsGovernance shows it; all zero (status NONE) for an address that never registered."""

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
    """ModelSubmission's struct `Project`, with its field names: all of a project but its texts.

    `baseline_score` and `rewards_paid` are 0 unless the rule is LINEAR.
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


@dataclass(frozen=True)
class StoredSubmission:
    """ModelSubmission's struct `Submission`, with its field names.

    `content`: the commitment; later the CID's hash, or `terms_hash` for the baseline.
    """

    contributor: Address
    since: BlockNumber
    status: SubmissionStatus
    outcome: Outcome
    opening: int
    k: int
    content: bytes


@dataclass(frozen=True)
class StoredTask:
    """AttestationCenter's struct `Task`, with its field names."""

    status: TaskStatus
    attempt: Attempt
    max_attempts: int
    quorum_bps: Bps
    attempt_blocks: int
    attempt_offset: int  # from the seed block to the start of the stored attempt
    set_version: SetVersion
    seed_block: BlockNumber
    project_id: ProjectId
    submission_index: SubmissionIndex
    settlement: int
    input_root: bytes

    @property
    def deadline(self) -> BlockNumber:
        """The first block that belongs to no attempt."""
        return BlockNumber(self.seed_block + self.max_attempts * self.attempt_blocks)


@dataclass(frozen=True)
class WithheldReward:
    """The reward of an IMPROVED submission while its verdict can be disputed; `release` credits it from `until` on."""

    status: RewardStatus
    reward: Wei
    until: BlockNumber
    previous_champion: SubmissionIndex
    previous_score: Micro
    disputer: Address


@dataclass(frozen=True)
class MarketLimits:
    """ModelSubmission's struct `Limits`, with its field names."""

    max_pending: int
    max_pending_per_account: int
    open_timeout: int
    min_attempt_blocks: int
    min_dispute_blocks: int
    max_dispute_blocks: int
    resolve_blocks: int
    dispute_bond: Wei
    coin_min_fee: Wei
    first_project: int = 0  # of a later market; the first release has none


@dataclass(frozen=True)
class WithheldPlace:
    """A submission whose reward is withheld, and the block from which `release` credits it."""

    project_id: ProjectId
    index: SubmissionIndex
    until: BlockNumber
