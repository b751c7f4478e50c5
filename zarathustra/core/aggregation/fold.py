"""The aggregation reducer: a pure function from a task's state and one change to a new state and effects."""

from zarathustra.core.aggregation.apply import apply
from zarathustra.core.aggregation.changes import Change, TaskRead
from zarathustra.core.aggregation.conflicts import find_new_conflicts
from zarathustra.core.aggregation.decide import decide
from zarathustra.core.aggregation.effects import Transition, VerifySignatures
from zarathustra.core.aggregation.proofs import prove
from zarathustra.core.aggregation.rules import Rules
from zarathustra.core.aggregation.state import TaskState
from zarathustra.core.task import TaskStatus


def fold(state: TaskState | None, change: Change, rules: Rules) -> Transition:
    """Apply one change to a task's state. Duplicates are ignored, and the order across operators does not matter.

    A state is created by the `TaskRead` of an open task. Any other change for an unknown or evicted task is dropped.
    """
    if state is None:
        return _create_task_state(change, rules)
    if change == TaskRead(state.task, state.operators, state.block):
        return Transition(state)  # the same read precedes every vote in a block; nothing to do

    changed, blamed = apply(state, change)
    blamed += find_new_conflicts(state, changed)
    if changed.final_since is not None and changed.block >= changed.final_since + rules.forget_blocks:
        return Transition(None, blamed)

    decided, effects = (changed, ()) if changed.final_since is not None else decide(changed, rules)
    if any(isinstance(effect, VerifySignatures) for effect in effects):
        return Transition(decided, blamed + effects)  # continues when the verification result arrives
    proven, proofs = prove(decided)  # votes on a final task can still be slashed
    return Transition(proven, blamed + effects + proofs)


def _create_task_state(change: Change, rules: Rules) -> Transition:
    if not isinstance(change, TaskRead) or change.task.status is not TaskStatus.OPEN:
        return Transition(None)
    state = TaskState(
        task=change.task,
        operators=change.operators,
        block=change.block,
        evaluations={},
        ballots={},
        abstained=frozenset(),
        stalled=frozenset(),
        reported=frozenset(),
        final_since=None,
    )
    return Transition(state)
