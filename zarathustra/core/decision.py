"""Decides how an operator votes on the scores that another operator proposed: ignore, approve, reject or abstain."""

from dataclasses import dataclass
from enum import StrEnum

from zarathustra.core.digests import input_hash
from zarathustra.core.errors import Invalid
from zarathustra.core.keccak import keccak
from zarathustra.core.outcomes import Code
from zarathustra.core.promotion import Scores, scores_agree
from zarathustra.core.reasons import Reason
from zarathustra.core.task import OperatorSet, Task, TaskStatus, effective_attempt, performer_of
from zarathustra.core.types import BlockNumber, Evaluation, OperatorId, Seed

PROOF_TAG = b"zarathustra/evaluation-proof/1"


class Answer(StrEnum):
    APPROVE = "approve"
    REJECT = "reject"
    ABSTAIN = "abstain"


@dataclass(frozen=True)
class Decision:
    """An operator's decision on the scores that another operator proposed. Rejections and abstentions have a reason."""

    answer: Answer
    reason: Reason | None = None

    @property
    def reason_code(self) -> str:
        return self.reason.code if self.reason else ""


APPROVAL = Decision(Answer.APPROVE)


def check_proposal(
    evaluation: Evaluation, task: Task, operators: OperatorSet, *, seed: Seed, block: BlockNumber
) -> None:
    """Raise Invalid unless another operator's proposed scores match the evaluation task's on-chain state.

    The task must be open, and the proposal must name the current attempt, the operator chosen to evaluate, and the
    task's input. A proposal that fails this check gets no vote, not even a rejection, because the contract would not
    accept the resulting certificate. Voting would also be harmful: an operator may vote only once per input, and a
    reorg could later make the wrong input the correct one.
    """
    if task.status is not TaskStatus.OPEN:
        raise Invalid(Reason.TASK_CLOSED, "task is final", status=task.status.name)
    effective = effective_attempt(task, block)
    if effective != evaluation.attempt:
        raise Invalid(
            Reason.WRONG_ATTEMPT, "attempt is over or has not begun", sent=evaluation.attempt, effective=effective
        )
    check_duty(evaluation, task, operators, seed=seed)


def check_duty(evaluation: Evaluation, task: Task, operators: OperatorSet, *, seed: Seed) -> None:
    """Raise Invalid unless proposed scores come from the operator chosen to evaluate, and are for the task's input."""
    performer = performer_of(operators.operators, seed, evaluation.attempt)
    if performer.operator_id != evaluation.performer:
        raise Invalid(Reason.WRONG_PERFORMER, "not this attempt's performer", sent=evaluation.performer.hex())
    check_input(evaluation, task, seed=seed)


def check_input(evaluation: Evaluation, task: Task, *, seed: Seed) -> None:
    """Raise Invalid unless scores are for the task's input."""
    if evaluation.input_hash != input_hash(task.input_root, seed):
        raise Invalid(Reason.WRONG_INPUT, "input hash differs from ours", sent=evaluation.input_hash.hex())


def decide(theirs: Scores, ours: Scores, *, tolerance: int, is_reproducible: bool = True) -> Decision:
    """Compare the performer's scores with the attester's own, and approve, reject or abstain.

    A rejection ends the attempt, and up to contracts 0.3.0 it can get the performer slashed. So an attester rejects
    only a result that every honest machine must find wrong: a mismatch in an evaluation that `is_reproducible`. It
    abstains on any other mismatch, including:

    - UNAVAILABLE or UNFINISHED on one side only, which depends on the operator and on timing.
    - EVALUATOR_FAILED on one side only. A release cannot tell an unknown format, engine, op, metric or key from a
      malformed one, and the other side may run a newer release.
    """
    if theirs.code is Code.UNFINISHED:
        return APPROVAL if ours.code is Code.UNFINISHED else Decision(Answer.ABSTAIN, Reason.TIMEOUT)
    unavailable = (theirs.code is Code.UNAVAILABLE, ours.code is Code.UNAVAILABLE)
    if unavailable == (True, True):
        return APPROVAL
    if any(unavailable):
        return Decision(Answer.ABSTAIN, Reason.UNAVAILABLE)
    if scores_agree(ours, theirs, tolerance):
        return APPROVAL
    is_false = is_reproducible and Code.EVALUATOR_FAILED not in (theirs.code, ours.code)
    return Decision(Answer.REJECT if is_false else Answer.ABSTAIN, Reason.SCORE_MISMATCH)


def compute_proof(operator: OperatorId, evaluation_hash: bytes, losses_digest: bytes) -> bytes:
    """Return a hash with which a voting operator proves that it ran the evaluation itself.

    `losses_digest`, a hash of the models' losses, can be learned only by running the evaluation. The operator's id is
    hashed too, so that one operator cannot copy another's proof.
    """
    return keccak(PROOF_TAG + operator + evaluation_hash + losses_digest)
