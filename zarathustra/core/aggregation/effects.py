"""Outputs of the aggregation reducer: the effects to perform and the new state."""

from dataclasses import dataclass
from enum import StrEnum
from typing import TypeAlias

from zarathustra.core.aggregation.state import TaskState
from zarathustra.core.messages import ConflictFound, EvaluationProposed
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Attempt, BlsPublicKey, BlsSignature, OperatorId, SetVersion, Slot, TaskId
from zarathustra.core.vote import Vote


@dataclass(frozen=True)
class Attester:
    """An operator that signed a vote, with the data needed to verify or aggregate its signature."""

    operator_id: OperatorId
    slot: Slot
    public_key: BlsPublicKey
    signature: BlsSignature


@dataclass(frozen=True)
class VerifySignatures:
    """Effect: verify these signatures and feed back `SignaturesVerified`. At most one occurs per transition."""

    vote: Vote
    signers: tuple[Attester, ...]


@dataclass(frozen=True)
class IssueCertificate:
    """Effect: aggregate these verified signatures into a certificate and publish it.

    `signers` are in slot order and hold enough stake to decide the vote.
    """

    vote: Vote
    proposal: EvaluationProposed
    set_version: SetVersion
    signers: tuple[Attester, ...]

    @property
    def bitmap(self) -> int:
        """The signers as a bitmap, where bit i stands for slot i."""
        return sum(1 << signer.slot for signer in self.signers)


@dataclass(frozen=True)
class ReportStall:
    """Effect: report that the voting on an evaluation ended without a quorum, or can no longer reach one."""

    task_id: TaskId
    attempt: Attempt
    reason: Reason


@dataclass(frozen=True)
class ReportConflict:
    """Effect: publish evidence of an operator's conflicting votes, so that the contract can slash it."""

    found: ConflictFound


class Fault(StrEnum):
    """Misbehaviour that an operator's own signed records prove. The value appears in logs and metrics."""

    BAD_SIGNATURE = "bad_signature"
    TWO_SIGNATURES = "two_signatures"  # for one vote; BLS signatures are unique, so at most one is valid
    CONFLICTING_VOTES = "conflicting_votes"  # see `conflicts`


@dataclass(frozen=True)
class OperatorBlamed:
    task_id: TaskId
    attempt: Attempt
    operator: OperatorId
    fault: Fault


Effect: TypeAlias = VerifySignatures | IssueCertificate | ReportStall | ReportConflict | OperatorBlamed


@dataclass(frozen=True)
class Transition:
    """The result of one reducer step: the new state (None if the task is dropped) and the effects to perform."""

    state: TaskState | None
    effects: tuple[Effect, ...] = ()


def blame(vote: Vote, operator: OperatorId, fault: Fault) -> OperatorBlamed:
    return OperatorBlamed(vote.task_id, vote.attempt, operator, fault)
