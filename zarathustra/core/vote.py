"""The message that an operator signs to approve or reject the scores that another operator proposed."""

from dataclasses import dataclass

from zarathustra.core.types import Attempt, TaskId, validate_length, validate_range


@dataclass(frozen=True)
class Vote:
    """An approval or rejection of one evaluation. It mirrors the EIP-712 struct in `docs/spec/protocol.md`."""

    task_id: TaskId
    attempt: Attempt
    evaluation_hash: bytes  # 32 bytes: `digests.evaluation_hash` of the performer's claim
    approved: bool

    def __post_init__(self) -> None:
        validate_length("task_id", self.task_id, 32)
        validate_range("attempt", self.attempt, 0, 255)
        validate_length("evaluation_hash", self.evaluation_hash, 32)
