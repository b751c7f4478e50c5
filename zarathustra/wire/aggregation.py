"""Deterministic protobuf encoding of the aggregator's per-task state. No other service reads this format.

The operator set is not stored, because 128 operators would dominate what a task's first votes write to the changelog.
The aggregator reads the set from the chain, together with the task, before each state change.
"""

from contextlib import suppress
from dataclasses import fields
from enum import IntEnum
from typing import Final

from google.protobuf.message import DecodeError

from zarathustra.core.aggregation.state import Ballot, HeldSignature, Standing, TaskState, vote_order
from zarathustra.core.digests import TaskInput, evaluation_hash
from zarathustra.core.errors import Invalid, Unknown
from zarathustra.core.messages import EvaluationProposed
from zarathustra.core.reasons import Reason
from zarathustra.core.task import OperatorSet, Task, TaskStatus
from zarathustra.core.types import (
    Attempt,
    BlockNumber,
    BlsSignature,
    OperatorId,
    SetVersion,
    TaskId,
)
from zarathustra.core.vote import Vote
from zarathustra.v1 import aggregation_pb2 as pb
from zarathustra.wire.codec import decode_as, encode
from zarathustra.wire.serialize import serialize

VERSION: Final = 0  # see `aggregation.proto`
TASK_FIELDS: Final = tuple(pb.AggregationTask.DESCRIPTOR.fields_by_name)  # fields of Task and TaskInput


def encode_state(state: TaskState) -> bytes:
    """Serialize the aggregation state of one task."""
    message = pb.AggregationState(
        version=VERSION,
        task=_encode_task(state.task),
        set_version=state.operators.version,
        block=state.block,
        evaluations=[encode(state.evaluations[key]) for key in sorted(state.evaluations)],
        ballots=[_encode_ballot(vote, state.ballots[vote]) for vote in sorted(state.ballots, key=vote_order)],
        abstained=[
            pb.AggregationAbstention(attempt=attempt, operator=operator)
            for attempt, operator in sorted(state.abstained)
        ],
        stalled=sorted(state.stalled),
        final_since=state.final_since,
        reported=[
            pb.AggregationConflict(operator=operator, input_hash=input_hash)
            for operator, input_hash in sorted(state.reported)
        ],
    )
    return serialize(message)


def decode_state(data: bytes) -> TaskState:
    """Parse a task's aggregation state. Its operator set is empty until the next `TaskRead`.

    Raises Invalid(UNPARSABLE), or Invalid(BAD_SETTING) if a newer release wrote it in a newer format.
    """
    try:
        message = pb.AggregationState.FromString(data)
        if message.version > VERSION:
            raise Invalid(
                Reason.BAD_SETTING,
                "a later release wrote the aggregator's state: start that release again",
                version=message.version,
                known=VERSION,
            )
        return _decode_state(message)
    except (DecodeError, ValueError) as error:
        raise Invalid(Reason.UNPARSABLE, "read aggregation state", cause=error) from error


def _decode_state(message: pb.AggregationState) -> TaskState:
    task = _decode_task(message)
    proposals = list[EvaluationProposed]()
    for data in message.evaluations:
        with suppress(Unknown):  # a result code from a newer release
            proposals.append(decode_as(EvaluationProposed, data))
    return TaskState(
        task=task,
        operators=OperatorSet(task.set_version, ()),
        block=BlockNumber(message.block),
        evaluations={
            (proposal.evaluation.attempt, evaluation_hash(proposal.evaluation)): proposal for proposal in proposals
        },
        ballots=dict(_decode_ballot(task.task_id, ballot) for ballot in message.ballots),
        abstained=frozenset((Attempt(mark.attempt), OperatorId(mark.operator)) for mark in message.abstained),
        stalled=frozenset(Attempt(attempt) for attempt in message.stalled),
        final_since=BlockNumber(message.final_since) if message.HasField("final_since") else None,
        reported=frozenset((OperatorId(mark.operator), mark.input_hash) for mark in message.reported),
    )


def _encode_task(task: Task) -> pb.AggregationTask:
    values = {**vars(task), **vars(task.input)}
    return pb.AggregationTask(**{name: values[name] for name in TASK_FIELDS})


def _decode_task(state: pb.AggregationState) -> Task:
    values = {name: getattr(state.task, name) for name in TASK_FIELDS}
    values |= {"status": _read_enum_member(TaskStatus, state.task.status), "set_version": SetVersion(state.set_version)}
    # The task's rewards, entries and role in a competition are not stored: counting votes does not depend on them.
    values["input"] = TaskInput(
        **{field.name: values[field.name] for field in fields(TaskInput) if field.name in values}
    )
    return Task(**{field.name: values[field.name] for field in fields(Task) if field.name in values})


def _encode_ballot(vote: Vote, ballot: Ballot) -> pb.AggregationBallot:
    return pb.AggregationBallot(
        attempt=vote.attempt,
        evaluation_hash=vote.evaluation_hash,
        approved=vote.approved,
        signatures=[
            pb.AggregationSignature(operator=operator, signature=held.signature, standing=held.standing)
            for operator, held in sorted(ballot.signatures.items())
        ],
        collect_until=ballot.collect_until,
        issued_at=ballot.issued_at,
    )


def _decode_ballot(task_id: TaskId, message: pb.AggregationBallot) -> tuple[Vote, Ballot]:
    vote = Vote(task_id, Attempt(message.attempt), message.evaluation_hash, message.approved)
    signatures = {
        OperatorId(entry.operator): HeldSignature(
            BlsSignature(entry.signature), _read_enum_member(Standing, entry.standing)
        )
        for entry in message.signatures
    }
    return vote, Ballot(
        signatures,
        collect_until=BlockNumber(message.collect_until) if message.HasField("collect_until") else None,
        issued_at=BlockNumber(message.issued_at) if message.HasField("issued_at") else None,
    )


def _read_enum_member[T: IntEnum](kind: type[T], number: int) -> T:
    """Return the enum member with the value `number`, or the member with the value 0 if `number` is unknown.

    A newer software version may have stored an unknown value. The fallback is safe, because it makes the aggregator
    read the task from the chain again, or verify the signature again.
    """
    return kind(number) if number in set(kind) else kind(0)
