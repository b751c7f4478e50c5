"""The contract events that services read, as frozen dataclasses, and the `ChainEvent` that wraps them.

Field names are the ABI's in snake case, so one decoder handles all events. A golden test compares the two. Changes must
be append-only, because records that are already in Kafka must stay readable.
"""

import uuid
from dataclasses import dataclass
from typing import TypeAlias

from zarathustra.core.competition import Ending, Phase
from zarathustra.core.outcomes import Outcome
from zarathustra.core.project import Need, ProjectParams
from zarathustra.core.types import (
    Address,
    Attempt,
    BlockHash,
    BlockNumber,
    Micro,
    OperatorId,
    ProjectId,
    SetVersion,
    Slot,
    SubmissionIndex,
    TaskId,
    Wei,
    validate_length,
)

RECORD_NAMESPACE = uuid.UUID("6f1c3f0e-0a4b-5a68-9d0a-2a7d6e1b7c55")  # arbitrary; changing it changes every record id


# ---- Administration


@dataclass(frozen=True)
class Paused:
    guardian: Address
    until: int  # Unix seconds


@dataclass(frozen=True)
class Unpaused:
    account: Address


# ---- AvsGovernance


@dataclass(frozen=True)
class OperatorAdmitted:
    owner: Address


@dataclass(frozen=True)
class OperatorExpelled:
    owner: Address


@dataclass(frozen=True)
class OperatorRegistered:
    operator: OperatorId
    owner: Address
    slot: Slot
    bls_key: bytes  # 128 bytes, EIP-2537
    stake: Wei
    rewards_receiver: Address
    active_from: BlockNumber


@dataclass(frozen=True)
class OperatorStakeIncreased:
    operator: OperatorId
    amount: Wei
    stake: Wei


@dataclass(frozen=True)
class SigningKeyRotated:
    operator: OperatorId
    signing_key: OperatorId


@dataclass(frozen=True)
class RewardsReceiverChanged:
    operator: OperatorId
    rewards_receiver: Address


@dataclass(frozen=True)
class OperatorOwnerChanged:
    operator: OperatorId
    owner: Address


@dataclass(frozen=True)
class OperatorSlashed:
    operator: OperatorId
    case_id: bytes
    amount: Wei
    stake: Wei


@dataclass(frozen=True)
class OperatorJailed:
    operator: OperatorId


@dataclass(frozen=True)
class OperatorUnjailed:
    operator: OperatorId
    active_from: BlockNumber


@dataclass(frozen=True)
class OperatorDeregistered:
    operator: OperatorId


@dataclass(frozen=True)
class OperatorEjected:
    operator: OperatorId


@dataclass(frozen=True)
class OperatorExited:
    operator: OperatorId
    to: Address
    stake: Wei


@dataclass(frozen=True)
class OperatorSetSealed:
    version: SetVersion
    pointer: Address
    count: int
    total_stake: Wei


# ---- AttestationCenter


@dataclass(frozen=True)
class TaskOpened:
    task_id: TaskId
    project_id: ProjectId
    submission_index: SubmissionIndex
    opening: int
    input_root: bytes
    k: int
    champion_index: SubmissionIndex
    set_version: SetVersion
    seed_block: BlockNumber
    deadline: BlockNumber


@dataclass(frozen=True)
class SeedFixed:
    task_id: TaskId
    seed: bytes


@dataclass(frozen=True)
class TaskSubmitted:
    task_id: TaskId
    attempt: Attempt
    performer: OperatorId
    aggregator: OperatorId
    evaluation_hash: bytes
    bitmap: int
    signed_stake: Wei
    settlement: int
    proof_of_task: str


@dataclass(frozen=True)
class TaskRejected:
    task_id: TaskId
    attempt: Attempt
    performer: OperatorId
    evaluation_hash: bytes
    bitmap: int


@dataclass(frozen=True)
class PerformerGuilty:
    task_id: TaskId
    attempt: Attempt
    performer: OperatorId
    amount: Wei


@dataclass(frozen=True)
class TaskUnfinished:
    """Event: operators with enough stake to block an approval reported that they could not finish an evaluation.

    The evaluation task ends as unfinished unless it is settled before its deadline.
    """

    task_id: TaskId
    attempt: Attempt
    performer: OperatorId
    bitmap: int


@dataclass(frozen=True)
class TaskExpired:
    task_id: TaskId


@dataclass(frozen=True)
class TaskDisputed:
    task_id: TaskId
    disputer: Address


@dataclass(frozen=True)
class DisputeResolved:
    task_id: TaskId
    is_overturned: bool


@dataclass(frozen=True)
class ConflictProven:
    task_id: TaskId
    attempt: Attempt
    culprits: int
    amount: Wei


@dataclass(frozen=True)
class FeesClaimedIn:
    """Event: like `FeesClaimed`, but for fees earned in an additional market (ModelSubmission contract)."""

    market: int
    operator: OperatorId
    from_settlement: int
    up_to: int


@dataclass(frozen=True)
class FeesClaimed:
    operator: OperatorId
    from_settlement: int
    up_to: int


# ---- ModelSubmission


@dataclass(frozen=True)
class ProjectCreated:
    project_id: ProjectId
    owner: Address
    params: ProjectParams


@dataclass(frozen=True)
class MetadataChanged:
    project_id: ProjectId
    metadata_cid: str


@dataclass(frozen=True)
class GateNamed:
    """Event: a project's owner chose a contract (the gate) that can set the evaluation data until block `until`."""

    project_id: ProjectId
    gate: Address
    until: BlockNumber


@dataclass(frozen=True)
class ProjectOpened:
    project_id: ProjectId
    champion_score: Micro


@dataclass(frozen=True)
class ProjectClosed:
    project_id: ProjectId


@dataclass(frozen=True)
class ProjectSuspended:
    project_id: ProjectId


@dataclass(frozen=True)
class ProjectCancelled:
    project_id: ProjectId


@dataclass(frozen=True)
class ToppedUp:
    project_id: ProjectId
    pool: Wei
    budget: Wei


@dataclass(frozen=True)
class SubmissionCommitted:
    project_id: ProjectId
    index: SubmissionIndex
    contributor: Address
    commitment: bytes


@dataclass(frozen=True)
class SubmissionPaidFor:
    """Event: `payer` paid the bond on the contributor's behalf, and will receive any refund."""

    project_id: ProjectId
    index: SubmissionIndex
    payer: Address


@dataclass(frozen=True)
class SubmissionRevealed:
    project_id: ProjectId
    index: SubmissionIndex
    parameters_cid: str


@dataclass(frozen=True)
class SubmissionOffered:
    """Event: the model that was just revealed is sealed, and wins only for a reward of at least `price`."""

    project_id: ProjectId
    index: SubmissionIndex
    price: Wei
    key_hash: bytes


@dataclass(frozen=True)
class SubmissionReturned:
    """Event: other wins have left too little for a submission, so it ends unscored, as CANCELLED, with its whole bond.

    `remainder` is what the pool has left. `price` and `paid_limit` are those of its offer, or 0 if it has none.
    """

    project_id: ProjectId
    index: SubmissionIndex
    champion_index: SubmissionIndex
    rewards_paid: Wei
    remainder: Wei
    price: Wei
    paid_limit: Wei


@dataclass(frozen=True)
class HeadWaits:
    """Event: the first submission in a project's queue cannot be evaluated until the condition `need` is met.

    The submission is dropped after block `until`.

    Contracts 0.1.0 do not emit this event.
    """

    project_id: ProjectId
    index: SubmissionIndex
    need: Need
    until: BlockNumber


@dataclass(frozen=True)
class SubmissionReopened:
    project_id: ProjectId
    index: SubmissionIndex


@dataclass(frozen=True)
class SubmissionExtended:
    """Event: additional evaluation tasks were prepaid for a submission, at one fee each. Since contracts 0.3.0."""

    project_id: ProjectId
    index: SubmissionIndex
    tasks: int


@dataclass(frozen=True)
class SubmissionSettled:
    project_id: ProjectId
    index: SubmissionIndex
    task_id: TaskId
    outcome: Outcome
    champion_score: Micro
    challenger_score: Micro
    gain_lower_bound: Micro


@dataclass(frozen=True)
class ModelImproved:
    project_id: ProjectId
    index: SubmissionIndex
    gain_lower_bound: Micro


@dataclass(frozen=True)
class KeyAwaited:
    """Event: a sealed model has won, and its reward waits for its key. From block `until` on, the win can be undone."""

    project_id: ProjectId
    index: SubmissionIndex
    amount: Wei
    until: BlockNumber


@dataclass(frozen=True)
class KeyPublished:
    """Event: anybody can open this winner's sealed model. `RewardWithheld` or `RewardPaid` follows."""

    project_id: ProjectId
    index: SubmissionIndex
    key: bytes


@dataclass(frozen=True)
class WinUndone:
    """Event: a win is void, because its key or an earlier champion's was not published. `RewardReturned` follows."""

    project_id: ProjectId
    index: SubmissionIndex


@dataclass(frozen=True)
class ChampionRestored:
    project_id: ProjectId
    index: SubmissionIndex


@dataclass(frozen=True)
class RewardWithheld:
    project_id: ProjectId
    index: SubmissionIndex
    amount: Wei
    until: BlockNumber


@dataclass(frozen=True)
class RewardDisputed:
    project_id: ProjectId
    index: SubmissionIndex
    disputer: Address
    until: BlockNumber


@dataclass(frozen=True)
class RewardPaid:
    project_id: ProjectId
    index: SubmissionIndex
    contributor: Address
    amount: Wei


@dataclass(frozen=True)
class RewardReturned:
    project_id: ProjectId
    index: SubmissionIndex
    amount: Wei


@dataclass(frozen=True)
class BondSlashed:
    project_id: ProjectId
    index: SubmissionIndex
    amount: Wei


@dataclass(frozen=True)
class BondReturned:
    """Event: the remainder of a bond was refunded. It is included in the `Credited` event that follows."""

    project_id: ProjectId
    index: SubmissionIndex
    payer: Address
    amount: Wei


@dataclass(frozen=True)
class EscrowReturned:
    """Event: a project's unused reward pool and fee budget were refunded.

    The refund is included in the amount of the `Credited` event that follows.
    """

    project_id: ProjectId
    owner: Address
    amount: Wei


@dataclass(frozen=True)
class Credited:
    account: Address
    token: Address
    amount: Wei


@dataclass(frozen=True)
class Withdrawn:
    account: Address
    token: Address
    to: Address
    amount: Wei


# ---- Holdout. Times are Unix seconds, and `number` counts a competition's claims from 1.


@dataclass(frozen=True)
class CompetitionOpened:
    project_id: ProjectId
    seal: bytes
    deadline: int
    release_from: int


@dataclass(frozen=True)
class ModelRegistered:
    """Event: a commitment to a model was registered in a competition.

    Anyone can register a commitment for any author, so this does not prove that `author` takes part.
    """

    project_id: ProjectId
    author: Address
    commitment: bytes


@dataclass(frozen=True)
class HoldoutReleased:
    """Event: a competition's test set is public, and claims are open. `data` is the SHA-256 hash in the file's CID."""

    project_id: ProjectId
    data: bytes
    claims_until: int
    turn_time: int


@dataclass(frozen=True)
class ClaimMade:
    project_id: ProjectId
    number: int
    author: Address
    commitment: bytes
    gain: Micro


@dataclass(frozen=True)
class ClaimEntered:
    """Event: an entrant's claim to a competition's prize became submission `index`, for operators to verify."""

    project_id: ProjectId
    number: int
    index: SubmissionIndex


@dataclass(frozen=True)
class ClaimRequeued:
    """Event: operators failed to verify a prize claim, through no fault of its author.

    The claim keeps its rank, and gets another turn to be verified.
    """

    project_id: ProjectId
    number: int


@dataclass(frozen=True)
class ClaimEnded:
    """Event: an entrant's claim to a competition's prize has won or failed.

    `outcome` is the outcome of the submission in which operators verified the claim, or UNREVEALED if the entrant did
    not reveal its model in time. `lost` is the part of the entrant's deposit that was forfeited.
    """

    project_id: ProjectId
    number: int
    author: Address
    outcome: Outcome
    is_winner: bool
    lost: Wei


@dataclass(frozen=True)
class ClaimRefunded:
    project_id: ProjectId
    number: int
    author: Address
    amount: Wei


@dataclass(frozen=True)
class GuaranteeOffered:
    """Event: the competition that was just opened has a check of its test set, and guarantees part of its prize.

    `guaranteed` may be 0. A competition without this event runs as in 0.3.0.
    """

    project_id: ProjectId
    guaranteed: Wei
    cancel_until: int
    release_until: int


@dataclass(frozen=True)
class CheckStarted:
    """Event: the test set was released, and operators score the baseline on it as submission `index`."""

    project_id: ProjectId
    index: SubmissionIndex
    data: bytes


@dataclass(frozen=True)
class CheckEnded:
    """Event: the check of a test set has ended. It passed if `outcome` is NOT_IMPROVED.

    `release_until` is 0 unless the owner may release the test set again.
    """

    project_id: ProjectId
    index: SubmissionIndex
    outcome: Outcome
    release_until: int


@dataclass(frozen=True)
class PeriodProlonged:
    """Event: the current phase now lasts until `until`, because nobody can act in it at the moment."""

    project_id: ProjectId
    phase: Phase
    until: int


@dataclass(frozen=True)
class ClaimPaidFor:
    """Event: `payer` paid a claim's bond on its author's behalf, and will receive any refund."""

    project_id: ProjectId
    number: int
    payer: Address


@dataclass(frozen=True)
class CompetitionEnded:
    """Event: a competition ended early without a winner. `forfeited` went from its prize to the treasury."""

    project_id: ProjectId
    ending: Ending
    forfeited: Wei


@dataclass(frozen=True)
class ClaimMoved:
    """Event: `payer` moved its claim to a better entry. The claim keeps its number and bond."""

    project_id: ProjectId
    number: int
    author: Address
    commitment: bytes
    gain: Micro
    payer: Address


@dataclass(frozen=True)
class BondAdded:
    """Event: a claim's bond grew by `amount`, so that further evaluation tasks can be bought for it."""

    project_id: ProjectId
    number: int
    amount: Wei


@dataclass(frozen=True)
class PayeeSet:
    """Event: if `author` wins this competition, the prize is credited to `payee`."""

    project_id: ProjectId
    author: Address
    payee: Address
    sequence: int


@dataclass(frozen=True)
class InvitationsRequired:
    """Event: the competition that was just opened is by invitation, with `slots` entries for each account."""

    project_id: ProjectId
    slots: int


@dataclass(frozen=True)
class DeadlineExtended:
    """Event: the owner of a competition without a prize has moved its deadline and its release period later."""

    project_id: ProjectId
    deadline: int
    release_from: int
    release_until: int


@dataclass(frozen=True)
class EntrantJoined:
    """Event: `author` used the join code whose key has the address `code`."""

    project_id: ProjectId
    author: Address
    code: Address


@dataclass(frozen=True)
class EntriesChosen:
    """Event: an invited author chose the entries that count. Its other entries are no longer registered."""

    project_id: ProjectId
    author: Address
    first: bytes
    second: bytes  # zero if the author chose one entry
    sequence: int

    @property
    def commitments(self) -> tuple[bytes, ...]:
        return (self.first, self.second) if any(self.second) else (self.first,)


AdministrationFact: TypeAlias = Paused | Unpaused
GovernanceFact: TypeAlias = (
    OperatorAdmitted
    | OperatorExpelled
    | OperatorRegistered
    | OperatorStakeIncreased
    | SigningKeyRotated
    | RewardsReceiverChanged
    | OperatorOwnerChanged
    | OperatorSlashed
    | OperatorJailed
    | OperatorUnjailed
    | OperatorDeregistered
    | OperatorEjected
    | OperatorExited
    | OperatorSetSealed
)
AttestationFact: TypeAlias = (
    TaskOpened
    | SeedFixed
    | TaskSubmitted
    | TaskRejected
    | PerformerGuilty
    | TaskUnfinished
    | TaskExpired
    | TaskDisputed
    | DisputeResolved
    | ConflictProven
    | FeesClaimed
    | FeesClaimedIn
)
MarketFact: TypeAlias = (
    ProjectCreated
    | MetadataChanged
    | GateNamed
    | ProjectOpened
    | ProjectClosed
    | ProjectSuspended
    | ProjectCancelled
    | ToppedUp
    | SubmissionCommitted
    | SubmissionPaidFor
    | SubmissionRevealed
    | SubmissionOffered
    | SubmissionReturned
    | HeadWaits
    | SubmissionReopened
    | SubmissionExtended
    | SubmissionSettled
    | ModelImproved
    | KeyAwaited
    | KeyPublished
    | WinUndone
    | ChampionRestored
    | RewardWithheld
    | RewardDisputed
    | RewardPaid
    | RewardReturned
    | BondSlashed
    | BondReturned
    | EscrowReturned
    | Credited
    | Withdrawn
)
HoldoutFact: TypeAlias = (
    CompetitionOpened
    | ModelRegistered
    | HoldoutReleased
    | ClaimMade
    | ClaimEntered
    | ClaimRequeued
    | ClaimEnded
    | ClaimRefunded
    | GuaranteeOffered
    | CheckStarted
    | CheckEnded
    | PeriodProlonged
    | ClaimPaidFor
    | CompetitionEnded
    | ClaimMoved
    | BondAdded
    | PayeeSet
    | InvitationsRequired
    | EntrantJoined
    | EntriesChosen
    | DeadlineExtended
)
Fact: TypeAlias = AdministrationFact | GovernanceFact | AttestationFact | MarketFact | HoldoutFact


@dataclass(frozen=True)
class ChainEvent:
    """A contract event with its block and log position. `project_id` is the Kafka key, or 0 if there is no project."""

    chain_id: int
    block_number: BlockNumber
    block_hash: BlockHash
    transaction_hash: bytes
    log_index: int
    project_id: ProjectId
    fact: Fact

    def __post_init__(self) -> None:
        validate_length("block_hash", self.block_hash, 32)
        validate_length("transaction_hash", self.transaction_hash, 32)


@dataclass(frozen=True)
class LaterFact:
    """Placeholder for a stored event that only a newer release can decode. `event` is the encoded `ChainEvent`."""

    event: bytes


@dataclass(frozen=True)
class Retracted:
    """Notice that a reorg removed `event`. Retractions are published in reverse order of the removed events."""

    event: ChainEvent


def chain_record_id(record: ChainEvent | Retracted) -> uuid.UUID:
    """Return a record id derived from the event's position on chain, so that duplicates have the same id."""
    event = record.event if isinstance(record, Retracted) else record
    kind = type(record).__name__
    return uuid.uuid5(RECORD_NAMESPACE, f"{kind}/{event.chain_id}/{event.block_hash.hex()}/{event.log_index}")
