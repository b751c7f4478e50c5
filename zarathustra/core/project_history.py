"""The files that a project names, and how long each is needed.

Events supply the CIDs, and applying them again changes nothing. The contracts' state overrides all that they imply.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, Final

from zarathustra.core import events
from zarathustra.core.digests import cid_hash, terms_hash
from zarathustra.core.errors import Invalid
from zarathustra.core.project import ProjectParams
from zarathustra.core.retention import Tier
from zarathustra.core.types import Address, BlockNumber, Cid, ProjectId, SubmissionIndex, Wei

KEPT_BLOCKS: Final = 201_600  # four weeks of 12 s blocks: time for disputes, and to download the winner
BASELINE: Final = SubmissionIndex(0)
REMEMBERED_CHAMPIONS: Final = 25  # owners can go back to these; an owner's own cheap wins must not fill the memory
MAX_CID_LENGTH: Final = 64  # as in `ProjectRules.sol`
REMEMBERED_METADATA: Final = 32  # replacements; they hold the project's announcements and the history of its edits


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
        task: The seed block and the deadline of its latest evaluation task.
        retired_at: The block of its verdict or, for a former champion, of its defeat. None while it is pending.
    """

    cid: str = ""
    report: str = ""
    data: bytes = b""
    task: tuple[int, int] | None = None
    retired_at: BlockNumber | None = None


@dataclass(frozen=True)
class ProjectState:
    """A project as the contracts' storage has it at one block.

    Attributes:
        terms: The hash of its architecture, baseline, evaluator and evaluation settings.
        head: The first submission without a verdict.
        revealed: The hash of the CID of the champion and of each revealed submission that is pending.
    """

    terms: bytes
    token: Address
    fee: Wei
    created_at: BlockNumber
    head: SubmissionIndex
    champion: SubmissionIndex
    revealed: Mapping[SubmissionIndex, bytes]
    is_competition: bool = False
    test_set: bytes = b""
    has_check: bool = False
    ended_at: BlockNumber | None = None

    def matches(self, params: ProjectParams) -> bool:
        """Return whether untrusted parameters have this project's input files and fee."""
        try:
            return (terms_hash(params), params.token, params.fee) == (self.terms, self.token, self.fee)
        except Invalid:
            return False

    def has_model(self, index: SubmissionIndex, cid: str) -> bool:
        return cid_hash(Cid(cid)) == self.revealed.get(index)


@dataclass(frozen=True)
class NamedModel:
    """The files of one submission in `Names`."""

    index: SubmissionIndex
    cid: str
    report: str = ""
    data: bytes = b""


@dataclass(frozen=True)
class Names:
    """A project's CIDs, as gateways exchange them in JSON."""

    params: ProjectParams | None
    metadata: tuple[str, ...]
    models: tuple[NamedModel, ...]

    @property
    def is_well_formed(self) -> bool:
        cids = (*self.metadata, *(model.report for model in self.models))
        return all(len(cid) <= MAX_CID_LENGTH for cid in cids) and all(len(one.data) in (0, 32) for one in self.models)


@dataclass(frozen=True)
class History:
    """The state of one project, as far as it concerns storage.

    Attributes:
        models: The pending submissions, the latest champions, and the others of the last four weeks.
        champions: The latest champions, oldest first.
        verdicts: The number of evaluations that operators were paid for.
        test_set: The digest of a competition's released test set.
        has_check: Whether operators were asked to check that test set, and so to keep it and the other inputs.
        ended_at: The block of its end, once the contracts' state shows that nothing can be submitted or is pending.
        metadata: The latest CIDs that replaced the metadata in `params`, newest first.
        peer_metadata: The metadata's CIDs according to the peers, who are asked if logs are missing.
        lacks_cid: Whether the CID of the champion or of a pending model is unknown.
        kept_blocks: The number of blocks in four weeks of this chain.
    """

    params: ProjectParams
    models: Mapping[SubmissionIndex, Model]
    champions: tuple[SubmissionIndex, ...] = (BASELINE,)
    verdicts: int = 0
    is_competition: bool = False
    test_set: bytes = b""
    has_check: bool = False
    ended_at: BlockNumber | None = None
    metadata: tuple[str, ...] = ()
    peer_metadata: tuple[str, ...] = ()
    lacks_cid: bool = False
    kept_blocks: int = KEPT_BLOCKS

    @property
    def metadata_cids(self) -> tuple[str, ...]:
        """All metadata files to keep. The first one stays, because it commits to a competition's leaderboard."""
        return tuple(dict.fromkeys(filter(None, (*self.metadata, self.params.metadata_cid, *self.peer_metadata))))

    @property
    def has_winner(self) -> bool:
        return self.champions[-1] != BASELINE

    @property
    def archived(self) -> frozenset[SubmissionIndex]:
        """The submissions that `predict` and `verify` need: the baseline, the champion and the model that it beat."""
        return frozenset((BASELINE, *self.champions[-2:])).intersection(self.models)

    @property
    def earlier_champions(self) -> list[SubmissionIndex]:
        """The remembered champions that are not `archived`, newest first."""
        return sorted(set(self.champions).intersection(self.models) - self.archived, reverse=True)

    def list_pending(self, head: BlockNumber) -> list[SubmissionIndex]:
        """Return the revealed submissions without a verdict. A baseline whose task has run out waits for its owner."""
        return [
            index
            for index, model in self.models.items()
            if model.cid and model.retired_at is None and (index or model.task is None or head < model.task[1])
        ]

    def list_recent(self, head: BlockNumber) -> list[SubmissionIndex]:
        """Return the submissions outside the archive whose verdicts can still be verified."""
        archived = self.archived
        return [index for index, model in self.models.items() if self.is_recent(model, head) and index not in archived]

    def is_recent(self, model: Model, head: BlockNumber) -> bool:
        return model.retired_at is not None and head < model.retired_at + self.kept_blocks

    def is_task_half_over(self, head: BlockNumber) -> bool:
        """Return whether the project's open evaluation task is in its second half."""
        tasks = (self.models[index].task for index in self.list_pending(head))
        return any(2 * head >= sum(task) for task in tasks if task is not None)

    def list_tiers(self, head: BlockNumber) -> tuple[Tier, ...]:
        """Return the budgets that may pay for the project's files, in order of preference.

        A project keeps its place for four weeks after its end, so that a full archive cannot take the winner before its
        owner has downloaded it.
        """
        has_ended = self.ended_at is not None and not (self.has_winner and head < self.ended_at + self.kept_blocks)
        return (Tier.ARCHIVE,) if has_ended and not self.list_pending(head) else (Tier.ACTIVE, Tier.ARCHIVE)

    def build_names(self, head: BlockNumber) -> Names:
        """Return the CIDs that a peer without the project's logs needs."""
        models = {index: _get(self, index) for index in sorted({self.champions[-1], *self.list_pending(head)})}
        named = (NamedModel(index, model.cid, model.report, model.data) for index, model in models.items())
        return Names(self.params, self.metadata_cids, tuple(named))


def start_history(params: ProjectParams) -> History:
    """Return the history of a project that was just created."""
    return History(params, {BASELINE: Model(params.parameters_cid)})


def apply_event(history: History, fact: object, block: BlockNumber, *, report: str = "") -> History:
    """Return a project's history after one of its events. `report` is the CID of a settled submission's report."""
    match fact:
        case events.MetadataChanged():
            latest = tuple(dict.fromkeys((fact.metadata_cid, *history.metadata)))
            return replace(history, metadata=latest[:REMEMBERED_METADATA])
        case events.SubmissionRevealed():
            return _change(history, fact.index, cid=fact.parameters_cid)
        case DataNamed():
            return _change(history, fact.index, data=fact.data)
        case events.TaskOpened():
            return _change(history, fact.submission_index, task=(fact.seed_block, fact.deadline))
        case events.SubmissionSettled():
            model = _get(history, fact.index)
            settled = _change(history, fact.index, report=report, retired_at=max(block, model.retired_at or 0))
            verdicts = history.verdicts + 1 if report and not model.report else history.verdicts
            return _forget_old(replace(settled, verdicts=verdicts), block)
        case events.ModelImproved() if fact.index > history.champions[-1]:
            return _crown(history, fact.index, block)
        case events.ChampionRestored():
            return _crown(history, fact.index, block)
    return history


def apply_state(history: History, state: ProjectState, block: BlockNumber) -> History:
    """Correct a history by the contracts' state at `block`. A model whose reveal was reorged is kept like a loser."""
    history = _crown(history, state.champion, block)
    for index, model in history.models.items():
        is_revealed = index in state.revealed or index == BASELINE
        is_pending = index >= state.head and state.ended_at is None and (is_revealed or not model.cid)
        if is_pending != (model.retired_at is None):
            history = _change(history, index, retired_at=None if is_pending else block)
    return replace(
        history,
        verdicts=min(max(history.verdicts, 1), state.head),
        is_competition=state.is_competition,
        test_set=state.test_set or history.test_set,
        has_check=state.has_check,
        ended_at=state.ended_at,
        lacks_cid=not all(state.has_model(index, _get(history, index).cid) for index in state.revealed),
    )


def adopt_names(
    history: History | None, offers: Sequence[Names], state: ProjectState, block: BlockNumber
) -> History | None:
    """Complete a history with untrusted CIDs, and return None if the project is still unknown.

    The inputs and the models must match their hashes in `state`. Storage has no hash of metadata or reports, so those
    come from the first offer that is otherwise right, and never replace a CID from our own node.
    """
    offers = [offer for offer in offers if offer.is_well_formed]
    for offer in offers:
        if offer.params is not None and state.matches(offer.params):
            history = history or start_history(replace(offer.params, metadata_cid=Cid("")))
            latest = tuple(dict.fromkeys((*offer.metadata[: REMEMBERED_METADATA + 1], *history.peer_metadata)))
            history = replace(history, peer_metadata=latest[: 2 * (REMEMBERED_METADATA + 1)])
            break
    if history is None:
        return None
    for model in (model for offer in offers for model in offer.models):
        known = _get(history, model.index)
        if state.has_model(model.index, model.cid):
            report, data = known.report or model.report, known.data or model.data
            history = _change(history, model.index, cid=model.cid, report=report, data=data)
    return apply_state(history, state, block)


def _crown(history: History, champion: SubmissionIndex, block: BlockNumber) -> History:
    if champion == history.champions[-1]:
        return history
    champions = (*(index for index in history.champions if index < champion), champion)[-REMEMBERED_CHAMPIONS:]
    return replace(_change(history, history.champions[-1], retired_at=block), champions=champions)


def _get(history: History, index: SubmissionIndex) -> Model:
    return history.models.get(index, Model())


def _change(history: History, index: SubmissionIndex, **changes: Any) -> History:
    return replace(history, models={**history.models, index: replace(_get(history, index), **changes)})


def _forget_old(history: History, block: BlockNumber) -> History:
    needed = {BASELINE, *history.champions}
    models = {
        index: model
        for index, model in history.models.items()
        if index in needed or model.retired_at is None or history.is_recent(model, block)
    }
    return replace(history, models=models)
