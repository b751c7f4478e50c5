"""The messages that operators publish to Kafka. Each is sent in an envelope signed by its sender."""

import uuid
from dataclasses import dataclass
from typing import TypeAlias

from zarathustra.core.events import RECORD_NAMESPACE
from zarathustra.core.types import (
    Attempt,
    BlsSignature,
    Cid,
    EcdsaSignature,
    Evaluation,
    OperatorId,
    SetVersion,
    TaskId,
    validate_length,
    validate_range,
)


@dataclass(frozen=True)
class EvaluationProposed:
    """Message: the signed scores that the chosen operator (performer) proposes for the others to vote on.

    `proof_of_task` is the report's CID.
    """

    evaluation: Evaluation
    proof_of_task: Cid
    performer_signature: EcdsaSignature  # over the evaluation digest; goes on chain

    def __post_init__(self) -> None:
        validate_length("performer_signature", self.performer_signature, 65)
        validate_range("length of proof_of_task", len(self.proof_of_task), 1, 64)


@dataclass(frozen=True)
class AttestationSigned:
    """One operator's BLS signature over one vote."""

    task_id: TaskId
    attempt: Attempt
    evaluation_hash: bytes
    approved: bool
    operator: OperatorId
    signature: BlsSignature
    reason: str  # reason code of a rejection; empty for an approval
    evaluation_proof: bytes = b""  # `decision.compute_proof`; empty if the result is not bit-exact, and before 0.3.0

    def __post_init__(self) -> None:
        validate_length("task_id", self.task_id, 32)
        validate_length("evaluation_hash", self.evaluation_hash, 32)
        validate_length("operator", self.operator, 20)
        validate_length("signature", self.signature, 96)
        validate_range("attempt", self.attempt, 0, 255)


@dataclass(frozen=True)
class Abstained:
    """Message: an operator cannot vote on the proposed scores. `reason` is a reason code."""

    task_id: TaskId
    attempt: Attempt
    evaluation_hash: bytes
    operator: OperatorId
    reason: str

    def __post_init__(self) -> None:
        validate_length("task_id", self.task_id, 32)
        validate_length("evaluation_hash", self.evaluation_hash, 32)
        validate_length("operator", self.operator, 20)
        validate_range("attempt", self.attempt, 0, 255)


@dataclass(frozen=True)
class CertificateIssued:
    """A quorum certificate, ready for `submitTask`: a proposal with the verified aggregate signature of one vote."""

    proposal: EvaluationProposed
    approved: bool
    set_version: SetVersion
    bitmap: int  # bit i = slot i
    signature: BlsSignature  # aggregate

    def __post_init__(self) -> None:
        validate_length("signature", self.signature, 96)
        validate_range("bitmap", self.bitmap, 1, 2**128 - 1)


@dataclass(frozen=True)
class CertificatePosted:
    """Notice that the contract accepted a certificate's transaction. It may be repeated after a crash."""

    task_id: TaskId
    attempt: Attempt
    approved: bool
    transaction_hash: bytes
    block_number: int
    gas_used: int
    operator: OperatorId


@dataclass(frozen=True)
class TaskStalled:
    """Message: voting on an evaluation ended without a quorum, cannot reach one, or the contract refused the result.

    `reason` is a reason code.
    """

    task_id: TaskId
    attempt: Attempt
    reason: str


@dataclass(frozen=True)
class CastVote:
    """An operator's signed vote together with the evaluation voted on, which is enough to verify the signature."""

    evaluation: Evaluation
    approved: bool
    signature: BlsSignature

    def __post_init__(self) -> None:
        validate_length("signature", self.signature, 96)


@dataclass(frozen=True)
class ConflictFound:
    """Slashing evidence: two conflicting votes by one operator, both with verified signatures."""

    operator: OperatorId
    first: CastVote
    second: CastVote

    def __post_init__(self) -> None:
        validate_length("operator", self.operator, 20)


Message: TypeAlias = (
    EvaluationProposed
    | AttestationSigned
    | Abstained
    | CertificateIssued
    | CertificatePosted
    | TaskStalled
    | ConflictFound
)


def task_of(message: Message) -> TaskId:
    """Return the id of the task that a message refers to, which is also its Kafka key."""
    match message:
        case EvaluationProposed():
            return message.evaluation.task_id
        case CertificateIssued():
            return message.proposal.evaluation.task_id
        case ConflictFound():
            return message.first.evaluation.task_id
        case _:
            return message.task_id


def message_record_id(message: Message, value: bytes) -> uuid.UUID:
    """Return a record id derived from the message's content, so that duplicates have the same id."""
    return uuid.uuid5(RECORD_NAMESPACE, f"{type(message).__name__}/{value.hex()}")
