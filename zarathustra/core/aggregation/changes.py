"""Inputs of the aggregation reducer. The caller validates each one before passing it in."""

from dataclasses import dataclass
from typing import TypeAlias

from zarathustra.core.messages import Abstained, AttestationSigned, EvaluationProposed
from zarathustra.core.task import OperatorSet, Task
from zarathustra.core.types import BlockNumber, OperatorId
from zarathustra.core.vote import Vote


@dataclass(frozen=True)
class TaskRead:
    """Reducer input: an evaluation task's on-chain state, as read from the operator's RPC node at `block`.

    `block` also serves as the reducer's current block number.

    Status NONE means that the node no longer knows the task.
    """

    task: Task
    operators: OperatorSet
    block: BlockNumber

    def __post_init__(self) -> None:
        if self.task.set_version != self.operators.version:
            raise ValueError(f"set {self.operators.version} is not the task's set {self.task.set_version}")


@dataclass(frozen=True)
class EvaluationAccepted:
    """Reducer input: scores proposed by the operator chosen to evaluate, with a verified signature and input hash."""

    proposal: EvaluationProposed


@dataclass(frozen=True)
class AttestationAccepted:
    """Reducer input: an authenticated vote from a member of the task's operator set.

    Its BLS signature is unverified.
    """

    attestation: AttestationSigned


@dataclass(frozen=True)
class AbstentionAccepted:
    """Reducer input: an authenticated notice that a member of the task's operator set cannot vote."""

    abstention: Abstained


@dataclass(frozen=True)
class SignaturesVerified:
    """The result of a `VerifySignatures` effect: the operators with valid and with invalid signatures."""

    vote: Vote
    good: frozenset[OperatorId]
    bad: frozenset[OperatorId]


Change: TypeAlias = TaskRead | EvaluationAccepted | AttestationAccepted | AbstentionAccepted | SignaturesVerified
