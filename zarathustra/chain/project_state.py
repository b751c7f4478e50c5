"""Reads the part of the contracts' storage that decides which of a project's files are needed. It uses no logs."""

from typing import Any, Final

from zarathustra.chain.calls import ViewCall, fetch_views
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.port import Deployment
from zarathustra.chain.stored import StoredProject, StoredSubmission
from zarathustra.core.competition import NO_COMPETITION, Competition, Details, Phase
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.project import PROJECTS_OF_MARKET, ProjectStatus, SubmissionStatus
from zarathustra.core.project_history import BASELINE, ProjectState
from zarathustra.core.reasons import Reason
from zarathustra.core.reorgs import Header
from zarathustra.core.types import BlockNumber, ProjectId, SubmissionIndex

_AWAITING_VERDICT: Final = (SubmissionStatus.REVEALED, SubmissionStatus.EVALUATING)


class StateReader:
    """Reads projects at one block hash, so that a lagging node cannot answer. Methods raise Retry if no node does."""

    def __init__(self, rpc: Rpc, deployment: Deployment, block: Header) -> None:
        self._rpc = rpc
        self._deployment = deployment
        self._block = block

    async def fetch_project_ids(self) -> set[ProjectId]:
        """Return the ids of all projects in all markets."""
        ids = set[ProjectId]()
        for number, market in self._deployment.markets.items():
            view = ViewCall(market, "projectCount")
            (count,) = view.parse(await self._fetch(view))
            ids.update(ProjectId(number * PROJECTS_OF_MARKET + place) for place in range(1, count + 1))
        return ids

    async def fetch_state(self, project_id: ProjectId) -> ProjectState:
        """Return the state of a project that exists."""
        view = ViewCall(self._deployment.get_market(project_id), "getProject", (project_id,))
        project = view.parse_struct(await self._fetch(view), StoredProject)
        competition = await self._fetch_competition(project_id)
        return ProjectState(
            terms=project.terms_hash,
            token=project.token,
            fee=project.fee,
            created_at=project.created_at,
            head=project.head,
            champion=project.champion_index,
            revealed=await self._fetch_revealed(project_id, project),
            is_competition=competition.phase is not Phase.NONE,
            test_set=competition.data if competition.has_data else b"",
            has_check=competition.has_data and await self._fetch_has_check(project_id),
            ended_at=_find_end(project, competition.phase, self._block.number),
        )

    async def fetch_active_blocks(self, project_id: ProjectId) -> list[range]:
        """Return block ranges that contain every event which names one of a project's current files."""
        market = self._deployment.get_market(project_id)
        view, change = (ViewCall(market, name, (project_id,)) for name in ("getProject", "metadataChangedAt"))
        project = view.parse_struct(await self._fetch(view), StoredProject)
        is_settled = project.head == project.submission_count
        if not is_settled or change.function not in market.abi.functions:
            return [range(project.created_at, self._block.number + 1)]
        (changed_at,) = change.parse(await self._fetch(change))
        return [range(project.created_at, project.head_since + 1), range(changed_at, changed_at + 1)]

    async def _fetch_competition(self, project_id: ProjectId) -> Competition:
        holdout = self._deployment.find_holdout(project_id)
        if holdout is None:
            return NO_COMPETITION
        view = ViewCall(holdout, "competitionOf", (project_id,))
        return view.parse_struct(await self._fetch(view), Competition)

    async def _fetch_has_check(self, project_id: ProjectId) -> bool:
        holdout = self._deployment.find_holdout(project_id)
        if holdout is None or "detailsOf" not in holdout.abi.functions:
            return False
        view = ViewCall(holdout, "detailsOf", (project_id,))
        return view.parse_struct(await self._fetch(view), Details).checks > 0

    async def _fetch_revealed(self, project_id: ProjectId, project: StoredProject) -> dict[SubmissionIndex, bytes]:
        pending = range(project.head, project.submission_count)
        release = self._deployment.get_release(project_id)
        if release.reveals_in_turn and not release.seals_models:  # an offer comes at any place in the queue
            pending = pending[:1]
        hashes = {}
        for index in {project.champion_index, *map(SubmissionIndex, pending)} - {BASELINE}:
            view = ViewCall(self._deployment.get_market(project_id), "getSubmission", (project_id, index))
            submission = view.parse_struct(await self._fetch(view), StoredSubmission)
            if index == project.champion_index or submission.status in _AWAITING_VERDICT:
                hashes[index] = submission.content
        return hashes

    async def _fetch(self, view: ViewCall) -> Any:
        try:
            return (await fetch_views(self._rpc, self._block.block_hash, [view]))[0]
        except Invalid as error:
            raise Retry(Reason.RPC_ERROR, "the node denies state that it reported for the same block") from error


def _find_end(project: StoredProject, phase: Phase, block: BlockNumber) -> BlockNumber | None:
    if phase is not Phase.NONE:
        return project.head_since if phase.is_over else None
    is_closed = project.status in (ProjectStatus.CLOSED, ProjectStatus.CANCELLED) or block >= project.open_until
    has_pending = max(project.head, 1) < project.submission_count  # a baseline may wait for its owner forever
    return max(project.head_since, min(project.open_until, block)) if is_closed and not has_pending else None
