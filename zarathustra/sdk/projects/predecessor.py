"""Checks, before a successor is published, that its predecessor has no winner that it would pay for again."""

import json
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from zarathustra.chain.calls import fetch_head
from zarathustra.chain.market import BASELINE_INDEX
from zarathustra.chain.stored import StoredProject
from zarathustra.core.errors import Retry
from zarathustra.core.findings import Finding, Rule
from zarathustra.core.offers import build_successor_command
from zarathustra.core.project import ProjectStatus
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ProjectId, SubmissionIndex
from zarathustra.formats.metadata import PREDECESSOR
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.network.polling import poll
from zarathustra.sdk.projects.definition import Artefacts, Terms
from zarathustra.sdk.projects.models import fetch_model_cid
from zarathustra.sdk.projects.packed_code import is_environment_test
from zarathustra.sdk.projects.scoring import is_in_competition
from zarathustra.store.unixfs import compute_cid

RECORD: Final = "predecessor.json"
FORMAT: Final = "predecessor/1"


def encode_record(project_id: ProjectId, champion: SubmissionIndex) -> bytes:
    """Return the file that names the predecessor's champion at creation. The baseline may be a model that beat it."""
    return (json.dumps({"format": FORMAT, "project": project_id, "champion": champion}) + "\n").encode()


@dataclass(frozen=True)
class Comparison:
    """The findings about other projects, and the closed ones whose `queues` may still yield a champion."""

    findings: Sequence[Finding] = ()
    queues: Sequence[ProjectId] = ()

    def list_findings(self) -> list[Finding]:
        """Return the findings, and one for each queue."""
        risk = "still has submissions in its queue. If one wins, both projects will pay for it."
        return [*self.findings, *(Finding(Rule.QUEUED_SUBMISSIONS, f"Project {one} {risk}") for one in self.queues)]


@dataclass(frozen=True)
class PredecessorCheck:
    """Compares an unpublished project with its predecessor's state. Any other project passes."""

    reader: Reader
    folder: Path
    artefacts: Artefacts
    terms: Terms

    async def run(self) -> Comparison:
        """Object if the predecessor is unknown, can still be won, or has a champion that the baseline lacks."""
        spec = self.artefacts.spec
        if spec.metadata.predecessor is None or spec.is_competition:
            return Comparison()
        project_id = ProjectId(spec.metadata.predecessor)
        if project_id not in await self.reader.market.fetch_project_ids():
            message = f"This project continues project {project_id}, which does not exist on this network."
            remedy = f'Remove "{PREDECESSOR}" from metadata.json.'
            return Comparison([Finding(Rule.UNKNOWN_PREDECESSOR, message, remedy)])
        future = await self._check_future_wins(project_id)  # first, so that no win falls between the two checks
        return Comparison([*future.findings, *await self._check_baseline(project_id)], future.queues)

    async def _check_future_wins(self, project_id: ProjectId) -> Comparison:
        if await is_in_competition(self.reader, project_id):
            if (await self.reader.holdout.fetch_competition(project_id)).phase.is_over:
                return Comparison()
            message = f"Competition {project_id} is not over, so this project may pay for its winner a second time."
            return Comparison([Finding(Rule.OPEN_PREDECESSOR, message, "Publish after it has ended.")])
        head = await fetch_head(self.reader.rpc)
        project = await self.reader.market.fetch_stored_project(project_id)
        if is_open(project, head.number):
            message = f"Project {project_id} is still open, so both projects would pay for the same gain."
            remedy = f"Close it first, with `zarathustra project close {project_id}` (`project.close()` in Python)."
            return Comparison([Finding(Rule.OPEN_PREDECESSOR, message, remedy)])
        return Comparison(queues=[project_id] if count_queued(project) else [])

    async def _check_baseline(self, project_id: ProjectId) -> list[Finding]:
        champion = (await self.reader.market.fetch_stored_project(project_id)).champion_index
        known = await self._find_known_champion(project_id, champion)
        if known is None:
            message = f"The baseline is no model of project {project_id}, whose champion is public and may beat it."
        elif known < champion:
            message = (
                f"The baseline is outdated: submission {champion} has won project {project_id} since this folder was "
                "created, and anybody could sell you that public model again."
            )
        else:
            return []
        return [Finding(Rule.OUTDATED_BASELINE, message, self._advise_successor(project_id))]

    async def _find_known_champion(self, project_id: ProjectId, champion: SubmissionIndex) -> int | None:
        """Return the latest champion that the baseline accounts for. Folders of release 0.8.0 have no record of it."""
        recorded = self._read_record(project_id)
        if recorded == champion:
            return champion
        if await self._is_baseline(project_id, champion):
            return champion
        if recorded is not None:
            return recorded
        for index in (BASELINE_INDEX, *await self.reader.market.fetch_winners(project_id)):
            if await self._is_baseline(project_id, index):
                return index
        return None

    async def _is_baseline(self, project_id: ProjectId, index: SubmissionIndex) -> bool:
        """Return whether a submission's model is this project's baseline. One that nobody can read is not."""
        try:
            return await fetch_model_cid(self.reader, project_id, index) == compute_cid(self.artefacts.parameters)
        except Retry as error:
            if error.reason not in (Reason.NO_KEY, Reason.UNAVAILABLE):
                raise
            return False

    def _read_record(self, project_id: ProjectId) -> int | None:
        with suppress(OSError, ValueError, TypeError, KeyError):
            record = json.loads((self.folder / RECORD).read_bytes())
            if (record["format"], record["project"]) == (FORMAT, project_id):
                return int(record["champion"])
        return None

    def _advise_successor(self, project_id: ProjectId) -> str:
        reward = self.terms.currency.format(self.terms.max_reward)
        goal, is_environment = self.artefacts.spec.measure.goal, is_environment_test(self.artefacts.evaluator)
        command = build_successor_command(project_id, goal=goal, reward=reward, is_environment=is_environment)
        return f"Start from the champion in a new folder, with `{command}`."


def is_open(project: StoredProject, block: int) -> bool:
    """Return whether a project takes submissions at this block, or will once its baseline is scored."""
    return project.status in (ProjectStatus.BASELINE, ProjectStatus.OPEN) and block <= project.open_until


async def wait_for_queue(reader: Reader, project_id: ProjectId, report: Callable[[str], None]) -> None:
    """Wait through any outage of the node. The queue empties, because keepers expire stuck submissions."""
    reported = ""
    async for project in poll(lambda: reader.market.fetch_stored_project(project_id)):
        if isinstance(project, Retry):
            state = "the node does not answer"
        elif queued := count_queued(project):
            state = f"{queued} left"
        else:
            return
        if state != reported:
            waiting = f"Waiting for the submissions to project {project_id}, which may still win: {state}."
            report(f"{waiting} To go on anyway, accept {Rule.QUEUED_SUBMISSIONS}.")
        reported = state


def count_queued(project: StoredProject) -> int:
    """Count the submissions that can still win."""
    is_stopped = project.status in (ProjectStatus.SUSPENDED, ProjectStatus.CANCELLED)
    return 0 if is_stopped else project.submission_count - project.head
