"""Checks, before a continuous project is published, that no champion of its owner's other projects would win it.

Files cannot tell: a corrected evaluator, a new goal and a retrained baseline all have new CIDs, and two unrelated
problems may share a model. So each champion that fits is scored as a submission to the new project.
"""

import secrets
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Final

from zarathustra.chain.stored import StoredProject
from zarathustra.core.errors import Invalid, Retry, ZarathustraError, escape
from zarathustra.core.offers import build_successor_command
from zarathustra.core.outcomes import Code
from zarathustra.core.project import ProjectStatus
from zarathustra.core.promotion import ModelRun
from zarathustra.core.reasons import Reason
from zarathustra.core.rewards import compute_reward
from zarathustra.core.types import Address, Cid, ProjectId, Seed
from zarathustra.formats.limits import MAX_PARAMETERS_BYTES
from zarathustra.formats.report import compute_scores
from zarathustra.formats.spec import ProjectSpec
from zarathustra.runtime.network_file import DEVELOPMENT_CHAINS
from zarathustra.scoring.evaluation import Score, evaluate
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.sdk.evaluation.preflight import OpenScorer
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.projects.champions import review_champions
from zarathustra.sdk.projects.definition import Artefacts, Terms
from zarathustra.sdk.projects.download import fetch_spec
from zarathustra.sdk.projects.listing import fetch_market_warnings
from zarathustra.sdk.projects.predecessor import OVERRIDE, count_queued, describe_queue
from zarathustra.store.unixfs import compute_cid
from zarathustra.wire.evaluator import EvaluateRequest

MAX_SCORED: Final = 8  # the newest champions that fit; each takes as long as scoring the baseline once
MAX_NAMED: Final = 10
RISK: Final = "If such a model beats your baseline, anybody can be paid for it again."


@dataclass(frozen=True)
class Sibling:
    """Another project of the same owner, whose champion fits the new project and is not its baseline."""

    project_id: ProjectId
    champion: Cid
    baseline: Cid
    is_closed: bool


@dataclass(frozen=True)
class SiblingCheck:
    """Compares an unpublished project on a module with its owner's other projects. Any other project passes."""

    reader: Reader
    owner: Address
    artefacts: Artefacts
    terms: Terms
    warn: Callable[[str], None]
    _seed: Seed = field(init=False, default_factory=lambda: Seed(secrets.token_bytes(32)))
    _failures: dict[ProjectId, str] = field(init=False, default_factory=dict)

    async def run(self, open_scorer: OpenScorer, *, force: bool) -> None:
        """Warn if a champion would win, or raise Invalid(NEW_CHAMPION) if this project replaces that champion's.

        With `force`, that is only a warning too. So is any failure to read or score the champions.
        """
        spec = self.artefacts.spec
        if spec.is_competition or not spec.has_own_module:
            return
        try:
            siblings = await self._fetch_siblings()
            gains = await self._score_champions(siblings, open_scorer) if siblings else {}
        except ZarathustraError as error:
            self.warn(f"Could not compare the champions of your other projects: {escape(error.message)}. {RISK}")
            return
        self._warn_of_failures()
        winners = [sibling for sibling in siblings if compute_reward(self.terms, gains.get(sibling, 0))]
        winners.sort(key=gains.__getitem__, reverse=True)
        for sibling in winners:
            if not force and await self._is_replaced(sibling):
                raise Invalid(Reason.NEW_CHAMPION, f"{self._explain(sibling, gains[sibling])}. {OVERRIDE}")
        if winners:
            self.warn(f"You may pay twice: {self._explain(winners[0], gains[winners[0]])}.")

    async def _fetch_siblings(self) -> list[Sibling]:
        """Return the projects whose champions must be scored, newest first."""
        siblings, baseline = [], compute_cid(self.artefacts.parameters)
        for warning in await fetch_market_warnings(self.reader):
            self.warn(warning)
        for project_id, stored in (await self.reader.market.fetch_projects_of(self.owner)).items():
            try:
                sibling = await self._inspect(project_id, stored)
            except ZarathustraError as error:  # pruned logs, or a lost file
                self._failures[project_id] = error.message
                continue
            if sibling and sibling.champion != baseline:
                siblings.append(sibling)
        for sibling in siblings[MAX_SCORED:]:
            self._failures[sibling.project_id] = f"only the newest {MAX_SCORED} are scored"
        return siblings[:MAX_SCORED]

    async def _inspect(self, project_id: ProjectId, stored: StoredProject) -> Sibling | None:
        """Return a project if it has a winner that fits. Warn if it is closed, and its queue may still yield one."""
        is_closed = stored.status not in (ProjectStatus.BASELINE, ProjectStatus.OPEN)
        is_predecessor = project_id == self.artefacts.spec.metadata.predecessor  # whose queue has its own check
        has_queue = is_closed and not is_predecessor and count_queued(stored) > 0
        if not (stored.champion_index or has_queue):
            return None
        project = await self.reader.market.fetch_project(project_id)
        spec = await fetch_spec(self.reader, project_id, "architecture", project=project)
        if not spec.has_own_module or _list_shapes(spec) != _list_shapes(self.artefacts.spec):
            return None
        if has_queue:
            self.warn(describe_queue(project_id))
        if not stored.champion_index:
            return None
        champion = await self.reader.market.fetch_parameters_cid(project_id, stored.champion_index)
        return Sibling(project_id, champion, project.params.parameters_cid, is_closed)

    async def _score_champions(self, siblings: Sequence[Sibling], open_scorer: OpenScorer) -> dict[Sibling, int]:
        """Return each champion's proven gain over the new baseline, all on the same seed."""
        gains = {}
        async with open_scorer() as score:
            score_once = _cache_runs(score)
            for sibling in siblings:
                try:
                    gains[sibling] = await self._compute_gain(sibling.champion, score_once)
                except ZarathustraError as error:
                    self._failures[sibling.project_id] = error.message
        return gains

    async def _compute_gain(self, champion: Cid, score: Score) -> int:
        request = EvaluateRequest(
            input_hash=bytes(32),
            architecture=self.artefacts.architecture,
            evaluator=self.artefacts.evaluator,
            champion=self.artefacts.parameters,
            challenger=await self.reader.artefacts.fetch(champion, max_bytes=MAX_PARAMETERS_BYTES),
            seed=self._seed,
            rounds=self.terms.rounds,
            k=1,
            alpha_ppm=self.terms.alpha_ppm,
            data=self.artefacts.data,
            base=self.artefacts.base,
        )
        result = await evaluate(score, request, "")
        if result.code is Code.EVALUATOR_FAILED:
            raise Retry(Reason.CRASH, "the evaluator failed on your baseline")
        return compute_scores(result).gain_lower_bound

    def _warn_of_failures(self) -> None:
        if not self._failures:
            return
        names = [f"project {project_id}" for project_id in self._failures]
        others = f" and {len(names) - MAX_NAMED} more" if len(names) > MAX_NAMED else ""
        causes = escape("; ".join(dict.fromkeys(self._failures.values())))
        self.warn(f"Could not compare the champion of your {', '.join(names[:MAX_NAMED])}{others}: {causes}. {RISK}")

    async def _is_replaced(self, sibling: Sibling) -> bool:
        """Return whether paying for a sibling's champion is surely a mistake.

        Tutorials repeat a project that is still open, and with play money, they and courses repeat a closed one. A
        successor leaves a collapsed champion behind on purpose, so creating it again would not end the refusal.
        """
        network = self.reader.network
        has_play_money = network.is_private or network.deployment.chain_id in DEVELOPMENT_CHAINS
        if has_play_money or not sibling.is_closed:
            return False
        is_successor = self.artefacts.spec.metadata.predecessor is not None
        if not is_successor and sibling.baseline != compute_cid(self.artefacts.parameters):
            return False
        return not (await review_champions(self.reader, sibling.project_id)).has_collapsed

    def _explain(self, sibling: Sibling, gain: int) -> str:
        format_amount, goal = self.terms.currency.format, self.artefacts.spec.measure.goal
        command = build_successor_command(sibling.project_id, goal=goal, reward=format_amount(self.terms.max_reward))
        return (
            f"the champion of your project {sibling.project_id} is public, and anybody could win about "
            f"{format_amount(compute_reward(self.terms, gain))} with it here. Start from it in a new folder, with "
            f"`{command}`"
        )


def _list_shapes(spec: ProjectSpec) -> dict[str, tuple[int, ...]]:
    return {tensor.name: tensor.stored_shape for tensor in spec.fixed_architecture.weights}


def _cache_runs(score: Score) -> Score:
    """Score each model only once, since every comparison has the same baseline and seed."""
    runs: dict[Cid, ModelRun] = {}

    async def score_once(job: ScoringJob) -> ModelRun:
        if (cid := compute_cid(job.parameters)) not in runs:
            runs[cid] = await score(job)
        return runs[cid]

    return score_once
