"""Builds contract events for operators, projects and submissions, in a fake chain that supports reorgs."""

from collections.abc import Sequence
from typing import Any, Final

from tests.kit.chain.deployment import DEPLOYMENT
from tests.kit.chain.projects import OWNER, build_params
from tests.kit.chain.tasks import name_task
from tests.kit.derived import derive_bytes
from zarathustra.core import events
from zarathustra.core.events import ChainEvent, Fact, Retracted
from zarathustra.core.outcomes import Outcome
from zarathustra.core.reorgs import TimedRecord
from zarathustra.core.types import (
    ZERO32,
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
)

CONTRIBUTOR: Final = Address(derive_bytes(20, "contributor"))
REWARD: Final = Wei(200)
SECONDS_PER_BLOCK: Final = 12

Facts = Sequence[Fact]
"""The facts of one block."""


def register(*operators: OperatorId) -> Facts:
    """Return the events of registering these operators, with a stake of 1 each, and sealing their set."""
    registered = [
        events.OperatorRegistered(one, OWNER, Slot(slot), bytes(128), Wei(1), OWNER, BlockNumber(0))
        for slot, one in enumerate(operators)
    ]
    return [*registered, events.OperatorSetSealed(SetVersion(1), OWNER, len(operators), Wei(len(operators)))]


def publish(project: int = 1, **params: Any) -> list[Facts]:
    """Return the events of creating a project whose baseline scores 0.5. `params` go to `build_params`."""
    project_id = ProjectId(project)
    created = events.ProjectCreated(project_id, OWNER, build_params(**params))
    opened = events.ProjectOpened(project_id, Micro(500_000))
    return [[created, open_task(project, 0)], [*settle(project, 0, Outcome.NOT_IMPROVED, 500_000), opened]]


def enter(
    project: int,
    index: int,
    outcome: Outcome,
    score: int,
    *,
    parameters_cid: str = "bafkparameters",
    report_cid: str = "r",
    reward: Wei = REWARD,
    contributor: Address = CONTRIBUTOR,
) -> list[Facts]:
    """Return the events of committing, revealing and settling a submission. The champion scores 0.5."""
    place = (ProjectId(project), SubmissionIndex(index))
    won: Facts = [events.ModelImproved(*place, Micro(1)), events.RewardPaid(*place, contributor, reward)]
    return [
        [events.SubmissionCommitted(*place, contributor, ZERO32)],
        [events.SubmissionRevealed(*place, parameters_cid), open_task(project, index)],
        [*settle(project, index, outcome, score, report_cid=report_cid), *(won if outcome is Outcome.IMPROVED else [])],
    ]


def open_task(project: int, index: int) -> events.TaskOpened:
    return events.TaskOpened(
        task_id=find_task(project, index),
        project_id=ProjectId(project),
        submission_index=SubmissionIndex(index),
        opening=0,
        input_root=ZERO32,
        k=0,
        champion_index=SubmissionIndex(0),
        set_version=SetVersion(1),
        seed_block=BlockNumber(10),
        deadline=BlockNumber(100),
    )


def settle(project: int, index: int, outcome: Outcome, score: int, *, report_cid: str = "r") -> Facts:
    task_id, performer = find_task(project, index), name_operator(0)
    submitted = events.TaskSubmitted(
        task_id,
        Attempt(0),
        performer,
        performer,
        ZERO32,
        bitmap=0b11,
        signed_stake=Wei(2),
        settlement=1,
        proof_of_task=report_cid,
    )
    scores = (Micro(500_000), Micro(score), Micro(score - 500_100))
    return [submitted, events.SubmissionSettled(ProjectId(project), SubmissionIndex(index), task_id, outcome, *scores)]


def find_task(project: int, index: int) -> TaskId:
    return name_task((project, index))


def name_operator(number: int) -> OperatorId:
    return OperatorId(derive_bytes(20, "operator", number))


class MarketChain:
    """A fake chain of events, with one transaction per block. `records` is what an indexer would publish for it."""

    def __init__(self) -> None:
        self.records: list[TimedRecord] = []
        self._blocks: list[list[TimedRecord]] = []
        self._branch = 0
        self._projects: dict[TaskId, ProjectId] = {}  # by task, because some events only name the task

    def mine(self, *blocks: Facts) -> None:
        """Append blocks."""
        for facts in blocks:
            number = len(self._blocks) + 1
            block = [self._place(number, index, fact) for index, fact in enumerate(facts)]
            self._blocks.append(block)
            self.records += block

    def reorganise(self, depth: int) -> None:
        """Retract the newest `depth` blocks. Blocks mined afterwards are on a new branch."""
        self._branch += 1
        for timed in reversed([timed for block in self._blocks[len(self._blocks) - depth :] for timed in block]):
            if isinstance(timed.record, ChainEvent):
                self.records.append(TimedRecord(Retracted(timed.record), timed.timestamp_s))
        del self._blocks[len(self._blocks) - depth :]

    def list_canonical(self) -> list[TimedRecord]:
        """Return the records of the current branch, as if there had been no reorg."""
        return [timed for block in self._blocks for timed in block]

    def _place(self, number: int, log_index: int, fact: Fact) -> TimedRecord:
        if isinstance(fact, events.TaskOpened):
            self._projects[fact.task_id] = fact.project_id
        named = self._projects.get(getattr(fact, "task_id", TaskId(ZERO32)), ProjectId(0))
        event = ChainEvent(
            chain_id=DEPLOYMENT.chain_id,
            block_number=BlockNumber(number),
            block_hash=BlockHash(derive_bytes(32, "block", number, self._branch)),
            transaction_hash=derive_bytes(32, "transaction", number, self._branch),
            log_index=log_index,
            project_id=getattr(fact, "project_id", named),
            fact=fact,
        )
        return TimedRecord(event, 1_000_000 + SECONDS_PER_BLOCK * number)
