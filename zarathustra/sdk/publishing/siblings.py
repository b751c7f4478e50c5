"""Checks, before a continuous project is published, that no champion of its owner's other projects would win it.

Files cannot tell: a corrected evaluator, a new goal and a retrained baseline all have new CIDs, and two unrelated
problems may share a model. So each champion that fits is scored as a submission to the new project.
"""

import secrets
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Final

from zarathustra.chain.stored import StoredProject
from zarathustra.core.errors import Invalid, Retry, ZarathustraError, escape
from zarathustra.core.findings import Finding, Rule
from zarathustra.core.offers import build_successor_command
from zarathustra.core.outcomes import Code
from zarathustra.core.promotion import ModelRun
from zarathustra.core.reasons import Reason
from zarathustra.core.rewards import compute_reward
from zarathustra.core.types import Address, Cid, ProjectId, Seed, SubmissionIndex
from zarathustra.formats.report import compute_scores
from zarathustra.formats.spec import ProjectSpec
from zarathustra.scoring.evaluation import Score, evaluate
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.sdk.evaluation.preflight import CANNOT_SCORE, OpenScorer
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.projects.champions import review_champions
from zarathustra.sdk.projects.definition import Artefacts, Terms
from zarathustra.sdk.projects.download import fetch_spec
from zarathustra.sdk.projects.models import fetch_model, fetch_model_cid
from zarathustra.sdk.projects.packed_code import is_environment_test
from zarathustra.sdk.projects.predecessor import Comparison, count_queued, is_open
from zarathustra.store.unixfs import compute_cid
from zarathustra.telemetry.status_line import report_step
from zarathustra.wire.evaluator import EvaluateRequest

MAX_SCORED: Final = 8  # the newest champions that fit; each takes as long as scoring the baseline once
MAX_NAMED: Final = 10
RISK: Final = "If such a model beats your baseline, anybody can be paid for it again."


@dataclass(frozen=True)
class Sibling:
    """Another project of the same owner, whose champion fits the new project."""

    project_id: ProjectId
    champion: SubmissionIndex


@dataclass(frozen=True)
class SiblingCheck:
    """Compares an unpublished project on a module with its owner's other projects. Any other project passes."""

    reader: Reader
    owner: Address
    artefacts: Artefacts
    terms: Terms
    _seed: Seed = field(init=False, default_factory=lambda: Seed(secrets.token_bytes(32)))
    _failures: dict[ProjectId, ZarathustraError] = field(init=False, default_factory=dict)
    _queues: list[ProjectId] = field(init=False, default_factory=list)

    async def run(self, open_scorer: OpenScorer) -> Comparison:
        """Object if a champion would win, or cannot be compared now.

        A failure that no later attempt would avoid, such as this machine's lack of a sandbox, is only a warning.
        """
        spec = self.artefacts.spec
        if spec.is_competition or not spec.has_own_model:
            return Comparison()
        try:
            siblings = await self._fetch_siblings()
            gains = await self._score_champions(siblings, open_scorer) if siblings else {}
        except ZarathustraError as error:
            return Comparison([_explain_failure("the champions of your other projects", [error])], self._queues)
        findings = []
        if winners := {sibling: gain for sibling, gain in gains.items() if compute_reward(self.terms, gain)}:
            best = max(winners, key=winners.__getitem__)
            findings.append(await self._explain(best, winners[best]))
        if self._failures:
            names = [f"project {project_id}" for project_id in self._failures]
            others = f" and {len(names) - MAX_NAMED} more" if len(names) > MAX_NAMED else ""
            subject = f"the champion of your {', '.join(names[:MAX_NAMED])}{others}"
            findings.append(_explain_failure(subject, list(self._failures.values())))
        return Comparison(findings, self._queues)

    async def _fetch_siblings(self) -> list[Sibling]:
        """Return the projects whose champions must be scored, newest first."""
        siblings: list[Sibling] = []
        baseline = compute_cid(self.artefacts.parameters)
        head = await self.reader.tasks.fetch_block_number()
        for project_id, stored in (await self.reader.market.fetch_projects_of(self.owner)).items():
            try:
                sibling = await self._inspect(project_id, stored, head)
                if sibling and len(siblings) == MAX_SCORED:
                    raise Invalid(Reason.OVERSIZE, f"only the newest {MAX_SCORED} are scored")
                if sibling and await fetch_model_cid(self.reader, project_id, sibling.champion) != baseline:
                    siblings.append(sibling)
            except ZarathustraError as error:  # such as pruned logs, or a lost file
                self._failures[project_id] = error
        return siblings

    async def _inspect(self, project_id: ProjectId, stored: StoredProject, head: int) -> Sibling | None:
        """Return a project if it has a winner that fits. Note its queue if it is closed, and may still get one."""
        is_predecessor = project_id == self.artefacts.spec.metadata.predecessor  # whose queue has its own check
        has_queue = not is_open(stored, head) and not is_predecessor and count_queued(stored) > 0
        if not (stored.champion_index or has_queue):
            return None
        project = await self.reader.market.fetch_project(project_id)
        spec = await fetch_spec(self.reader, project_id, "architecture", project=project)
        if not spec.has_own_model or _list_shapes(spec) != _list_shapes(self.artefacts.spec):
            return None
        if has_queue:
            self._queues.append(project_id)
        return Sibling(project_id, stored.champion_index) if stored.champion_index else None

    async def _score_champions(self, siblings: Sequence[Sibling], open_scorer: OpenScorer) -> dict[Sibling, int]:
        """Return each champion's proven gain over the new baseline, all on the same seed."""
        gains = {}
        async with open_scorer() as score:
            score_once = _cache_runs(score)
            for sibling in siblings:
                report_step(f"scoring the champion of your project {sibling.project_id}")
                try:
                    gains[sibling] = await self._compute_gain(sibling, score_once)
                except ZarathustraError as error:
                    self._failures[sibling.project_id] = error
        return gains

    async def _compute_gain(self, sibling: Sibling, score: Score) -> int:
        request = EvaluateRequest(
            input_hash=bytes(32),
            architecture=self.artefacts.architecture,
            evaluator=self.artefacts.evaluator,
            champion=self.artefacts.parameters,
            challenger=await fetch_model(self.reader, sibling.project_id, sibling.champion),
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

    async def _explain(self, sibling: Sibling, gain: int) -> Finding:
        format_amount, goal = self.terms.currency.format, self.artefacts.spec.measure.goal
        reward, is_environment = format_amount(self.terms.max_reward), is_environment_test(self.artefacts.evaluator)
        command = build_successor_command(sibling.project_id, goal=goal, reward=reward, is_environment=is_environment)
        cure = f"Start from it in a new folder, with `{command}`."
        with suppress(ZarathustraError):  # a successor leaves a collapsed champion behind, so that would not help
            if (await review_champions(self.reader, sibling.project_id)).has_collapsed:
                cure = "Its score has collapsed there, so make your evaluator generate the inputs that it fails on."
        message = (
            f"You may pay twice: the champion of your project {sibling.project_id} is public, and anybody could win "
            f"about {format_amount(compute_reward(self.terms, gain))} with it here."
        )
        return Finding(Rule.PUBLIC_CHAMPION, message, cure)


def _explain_failure(subject: str, errors: Sequence[ZarathustraError]) -> Finding:
    causes = escape("; ".join(dict.fromkeys(error.message for error in errors)))
    message = f"Could not compare {subject}: {causes}. {RISK}"
    if temporary := [error for error in errors if isinstance(error, Retry) and error.reason not in CANNOT_SCORE]:
        return Finding(Rule.UNCOMPARED_PROJECT, message, reason=temporary[0].reason, is_temporary=True)
    return Finding(Rule.INCOMPARABLE_PROJECT, message)


def _list_shapes(spec: ProjectSpec) -> dict[str, tuple[int, ...]]:
    if spec.pinned_base:  # any adapter of the same base may fit
        return {spec.pinned_base.digest: ()}
    return {tensor.name: tensor.stored_shape for tensor in spec.fixed_architecture.weights}


def _cache_runs(score: Score) -> Score:
    """Score each model only once, since every comparison has the same baseline and seed."""
    runs: dict[Cid, ModelRun] = {}

    async def score_once(job: ScoringJob) -> ModelRun:
        if (cid := compute_cid(job.parameters)) not in runs:
            runs[cid] = await score(job)
        return runs[cid]

    return score_once
