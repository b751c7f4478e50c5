"""Builders for tasks and operator sets, with valid defaults."""

from dataclasses import replace
from typing import Final

from tests.kit.derived import derive_bytes
from zarathustra.core.digests import TaskInput
from zarathustra.core.task import Operator, OperatorSet, Task, TaskStatus
from zarathustra.core.types import (
    Attempt,
    BlockNumber,
    BlsPublicKey,
    Bps,
    Cid,
    Micro,
    OperatorId,
    Ppm,
    ProjectId,
    SetVersion,
    Slot,
    SubmissionIndex,
    TaskId,
    Wei,
)

SEED_BLOCK: Final = 100
ATTEMPT_BLOCKS: Final = 50
MAX_ATTEMPTS: Final = 3
DEADLINE: Final = SEED_BLOCK + MAX_ATTEMPTS * ATTEMPT_BLOCKS


def build_operators(*stakes: int, version: int = 1) -> OperatorSet:
    """Build an operator set with one operator per stake, in slots 0, 1, …. Their BLS keys are placeholders."""
    return OperatorSet(
        SetVersion(version),
        tuple(
            Operator(
                Slot(slot),
                OperatorId(derive_bytes(20, "operator", slot)),
                Wei(stake),
                BlsPublicKey(derive_bytes(48, "key", slot)),
            )
            for slot, stake in enumerate(stakes)
        ),
    )


def build_input(task_id: TaskId, *, tolerance: int = 2, **cids: Cid) -> TaskInput:
    """Build a task's input. Artefacts that are not in `cids` get placeholder CIDs."""
    return TaskInput(
        task_id=task_id,
        architecture_cid=cids.get("architecture", Cid("bafkarchitecture")),
        evaluator_cid=cids.get("evaluator", Cid("bafkevaluator")),
        champion_cid=cids.get("champion", Cid("bafkchampion")),
        challenger_cid=cids.get("challenger", Cid("bafkchallenger")),
        rounds=16,
        k=0,
        alpha_ppm=Ppm(10_000),
        tolerance=Micro(tolerance),
    )


def name_task(name: object) -> TaskId:
    return TaskId(derive_bytes(32, "task", name))


def build_task(
    *,
    name: object = 1,
    submission_index: int = 1,
    task_input: TaskInput | None = None,
    status: TaskStatus = TaskStatus.OPEN,
    attempt: int = 0,
    attempt_start: int | None = None,
    attempt_blocks: int = ATTEMPT_BLOCKS,
    max_attempts: int = MAX_ATTEMPTS,
    seed_block: int = SEED_BLOCK,
    set_version: int = 1,
    quorum_bps: int = 6_600,
) -> Task:
    """Build a task whose id is derived from `name`. By default, its attempt starts at the seed block."""
    inputs = task_input or build_input(name_task(name))
    return Task(
        task_id=inputs.task_id,
        project_id=ProjectId(1),
        submission_index=SubmissionIndex(submission_index),
        status=status,
        attempt=Attempt(attempt),
        attempt_start=BlockNumber(seed_block if attempt_start is None else attempt_start),
        attempt_blocks=attempt_blocks,
        max_attempts=max_attempts,
        seed_block=BlockNumber(seed_block),
        deadline=BlockNumber(seed_block + max_attempts * attempt_blocks),
        quorum_bps=Bps(quorum_bps),
        set_version=SetVersion(set_version),
        input_root=_derive_root(inputs),
        input=inputs,
    )


def change_input(task: Task, **cids: Cid) -> Task:
    """Return a copy of the task with different artefacts, as it might appear after a reorg."""
    changed = replace(task.input, **cids)  # type: ignore[arg-type]
    return replace(task, input=changed, input_root=_derive_root(changed))


def _derive_root(task_input: TaskInput) -> bytes:
    return derive_bytes(32, "root", task_input)
