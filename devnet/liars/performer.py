"""A dishonest performer (the operator that scores a model first), which reports a perfect score for one submission.

For example, `LIE_SUBMISSION=2 python -m devnet.liars.performer` lies in the first attempt of submission 2 of project 1.
"""

import json
from dataclasses import dataclass, replace

from services.performer.settings import Settings
from services.performer.wiring import ROLE
from zarathustra.core.digests import input_hash
from zarathustra.core.outcomes import Code
from zarathustra.core.promotion import Gain, mean_score
from zarathustra.core.statistics.worst_half import compute_certified_bound
from zarathustra.core.task import Task
from zarathustra.core.types import Micro, Seed
from zarathustra.formats.report import SEALED_FORMAT, WORST_HALF, conclude
from zarathustra.operator.assessment import Assess, Assessment
from zarathustra.operator.service import run_role
from zarathustra.runtime.lifecycle import Runtime, run_service
from zarathustra.wire.evaluator import EvaluateResult

PERFECT_SCORE = Micro(1_000_000)


@dataclass(frozen=True, kw_only=True)
class LiarSettings(Settings):
    lie_submission: int


async def start(settings: LiarSettings, runtime: Runtime) -> None:
    """Run the production performer service, but with falsified scores."""
    await run_role(ROLE, settings, runtime, distort=lambda honest: build_lie(honest, settings.lie_submission, 1))


def build_lie(honest: Assess, lie_submission: int, project_id: int | None = None) -> Assess:
    """Wrap the scoring function so that it reports a false score in a submission's first attempt.

    Without `project_id`, it lies in every project.
    """

    async def assess(task: Task, seed: Seed, *, gives_up_on_challenger: bool) -> Assessment:
        truth = await honest(task, seed, gives_up_on_challenger=gives_up_on_challenger)
        if task.submission_index != lie_submission or task.attempt != 0 or project_id not in (None, task.project_id):
            return truth
        return _falsify(truth, task, seed)

    return assess


def _falsify(truth: Assessment, task: Task, seed: Seed) -> Assessment:
    """Return the assessment with a perfect challenger score in every round. The result is self-consistent but false."""
    report = json.loads(truth.report)
    is_sealed = report["format"] == SEALED_FORMAT
    rounds = report.get("championRounds", [truth.scores.champion_score] * task.input.rounds)
    champion = tuple(map(Micro, rounds))
    challenger = (PERFECT_SCORE,) * len(champion)
    has_goal = report["bound"] == WORST_HALF
    gain = compute_certified_bound(champion, challenger) if has_goal else Micro(PERFECT_SCORE - mean_score(champion))
    result = EvaluateResult(
        code=Code.VALID,
        reason=None,
        champion_rounds=champion,
        challenger_rounds=challenger,
        gain=Gain(gain, gain, is_approximate=has_goal, is_worst_half=has_goal),
        engine=report["engine"],
    )
    conclusion = conclude(
        result, task_id=task.task_id, input_hash=input_hash(task.input_root, seed), is_sealed=is_sealed
    )
    return replace(truth, scores=conclusion.scores, reason=None, report=conclusion.report)


if __name__ == "__main__":
    run_service("performer", LiarSettings, start)
