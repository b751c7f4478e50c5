"""The files that a project's events name, and how long each is needed. A gateway derives its whole state from this."""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Final

from zarathustra.core import events
from zarathustra.core.project import ProjectParams
from zarathustra.core.retention import Tier
from zarathustra.core.types import BlockNumber, ProjectId, SubmissionIndex

KEPT_BLOCKS: Final = 201_600  # four weeks of 12 s blocks: time for disputes, and to download the winner
BASELINE: Final = SubmissionIndex(0)
REMEMBERED_CHAMPIONS: Final = 3  # the last one, the one it beat, and one more in case a dispute undoes the last win


@dataclass(frozen=True)
class DataNamed:
    """The event that records which test data the project owner's gate contract chose for a submission."""

    project_id: ProjectId
    index: SubmissionIndex
    data: bytes


@dataclass(frozen=True)
class Model:
    """The files of one submission. The CIDs are untrusted text, and empty until the chain names them.

    Attributes:
        data: The digest of the test data that the project's gate chose, if any.
        task: The blocks of its latest evaluation task, from the seed block to the deadline.
        retired_at: The block of its verdict or, for a former champion, of its defeat. None while it is pending.
    """

    cid: str = ""
    report: str = ""
    data: bytes = b""
    task: range | None = None
    retired_at: BlockNumber | None = None


@dataclass(frozen=True)
class History:
    """The state of one project, as far as it concerns storage.

    Attributes:
        models: The pending submissions, the latest champions, and the others of the last four weeks.
        champions: The latest champions, oldest first.
        verdicts: The number of evaluations that operators were paid for.
        test_set: The digest of a competition's released test set.
        has_check: Whether operators were asked to check that test set, and so to keep it and the other inputs.
        ended_at: The block in which the project was closed, or its competition was decided.
    """

    params: ProjectParams
    metadata_cid: str
    models: Mapping[SubmissionIndex, Model]
    champions: tuple[SubmissionIndex, ...] = (BASELINE,)
    verdicts: int = 0
    is_competition: bool = False
    test_set: bytes = b""
    has_check: bool = False
    ended_at: BlockNumber | None = None

    @property
    def archived(self) -> frozenset[SubmissionIndex]:
        """The submissions that `predict` and `verify` need: the baseline, the champion and the model that it beat."""
        return frozenset((BASELINE, *self.champions[-2:])).intersection(self.models)

    def list_pending(self, head: BlockNumber) -> list[SubmissionIndex]:
        """Return the revealed submissions without a verdict. A baseline whose task has run out waits for its owner."""
        return [
            index
            for index, model in self.models.items()
            if model.cid and model.retired_at is None and (index or model.task is None or head < model.task.stop)
        ]

    def list_recent(self, head: BlockNumber) -> list[SubmissionIndex]:
        """Return the submissions outside the archive whose verdicts can still be verified."""
        archived = self.archived
        return [index for index, model in self.models.items() if _is_recent(model, head) and index not in archived]

    def is_task_half_over(self, head: BlockNumber) -> bool:
        """Return whether the project's open evaluation task is in its second half."""
        tasks = (self.models[index].task for index in self.list_pending(head))
        return any(2 * head >= task.start + task.stop for task in tasks if task is not None)

    def list_tiers(self, head: BlockNumber) -> tuple[Tier, ...]:
        """Return the budgets that may pay for the project's files, in order of preference.

        A project keeps its place for four weeks after its end, so that a full archive cannot take the winner before its
        owner has downloaded it.
        """
        end = min(self.params.open_until, self.params.open_until if self.ended_at is None else self.ended_at)
        live = (Tier.COMPETITION, Tier.OPEN) if self.is_competition else (Tier.OPEN,)
        if self.list_pending(head):
            return (*live, Tier.TASK)
        if head < end:
            return live
        has_recent_winner = self.champions[-1] != BASELINE and head < end + KEPT_BLOCKS
        return (*live, Tier.ARCHIVE) if has_recent_winner else (Tier.ARCHIVE,)


def start_history(params: ProjectParams) -> History:
    """Return the history of a project that was just created."""
    return History(params, params.metadata_cid, {BASELINE: Model(params.parameters_cid)})


def apply_event(history: History, fact: object, block: BlockNumber, *, report: str = "") -> History:
    """Return a project's history after one of its events. `report` is the CID of a settled submission's report."""
    match fact:
        case events.MetadataChanged():
            return replace(history, metadata_cid=fact.metadata_cid)
        case events.CompetitionOpened():
            return replace(history, is_competition=True)
        case events.CheckStarted() | events.HoldoutReleased():
            return replace(
                history, test_set=fact.data, has_check=history.has_check or isinstance(fact, events.CheckStarted)
            )
        case events.ProjectClosed() if history.test_set and not history.has_check:  # the claims may go on
            return history
        case events.ProjectClosed() | events.ProjectCancelled() | events.CompetitionEnded():
            return replace(history, ended_at=history.ended_at or block)
        case events.ClaimEnded(is_winner=True):
            return replace(history, ended_at=block)
    return _apply_to_models(history, fact, block, report)


def _apply_to_models(history: History, fact: object, block: BlockNumber, report: str) -> History:
    match fact:
        case events.SubmissionRevealed():
            return _put(history, fact.index, replace(_get(history, fact.index), cid=fact.parameters_cid))
        case DataNamed():
            return _put(history, fact.index, replace(_get(history, fact.index), data=fact.data))
        case events.TaskOpened(submission_index=index):
            return _put(history, index, replace(_get(history, index), task=range(fact.seed_block, fact.deadline)))
        case events.SubmissionSettled():
            settled = _put(history, fact.index, replace(_get(history, fact.index), report=report, retired_at=block))
            return _forget_old(replace(settled, verdicts=history.verdicts + bool(report)), block)
        case events.ModelImproved():
            beaten = history.champions[-1]
            history = _put(history, beaten, replace(_get(history, beaten), retired_at=block))
            return replace(history, champions=(*history.champions, fact.index)[-REMEMBERED_CHAMPIONS:])
        case events.ChampionRestored():
            return replace(history, champions=(*history.champions[:-2], fact.index))
    return history


def _get(history: History, index: SubmissionIndex) -> Model:
    return history.models.get(index, Model())


def _put(history: History, index: SubmissionIndex, model: Model) -> History:
    return replace(history, models={**history.models, index: model})


def _forget_old(history: History, block: BlockNumber) -> History:
    needed = {BASELINE, *history.champions}
    models = {
        index: model
        for index, model in history.models.items()
        if index in needed or model.retired_at is None or _is_recent(model, block)
    }
    return replace(history, models=models)


def _is_recent(model: Model, head: BlockNumber) -> bool:
    return model.retired_at is not None and head < model.retired_at + KEPT_BLOCKS
