"""Scores a task's baseline for the cumulative reward, as operators, dry runs and `verify` all do.

The baseline gets a request of its own, which is the project's first task on the new seed. So a request never holds more
than two models, and a model that misses costs no third run.
"""

from collections.abc import Awaitable, Callable
from dataclasses import replace

from zarathustra.core.cumulative_gain import BaselineRun, PaidProgress
from zarathustra.core.digests import TaskRewards
from zarathustra.core.errors import Retry
from zarathustra.core.outcomes import Code
from zarathustra.core.reasons import MACHINE_REASONS
from zarathustra.core.types import Cid
from zarathustra.wire.evaluator import EvaluateRequest, EvaluateResult


async def score_baseline(
    result: EvaluateResult,
    rewards: TaskRewards | None,
    evaluate: Callable[[Cid], Awaitable[EvaluateResult]],
    *,
    tolerance: int = 0,
) -> BaselineRun | None:
    """Return the baseline's run on the seed of `result`, or None if the gain over the champion stands.

    It stands unless the model may be a later win of a project with a goal. The run has no rounds if the baseline fails
    on this seed, or exceeds the machine's limits. `evaluate` scores a file against itself.
    """
    if not (rewards and rewards.rewards_paid and result.gain and result.gain.is_worst_half):
        return None
    progress = PaidProgress.of(
        rewards_paid=rewards.rewards_paid, reward_rate=rewards.reward_rate, min_gain=rewards.min_gain
    )
    if not progress.may_be_win(result.gain.lower_bound, tolerance):
        return None
    try:
        baseline = await evaluate(rewards.baseline_cid)
    except Retry as error:
        if error.reason not in MACHINE_REASONS:
            raise
        return BaselineRun((), progress, tolerance)  # or the task would end as UNFINISHED, which costs the winner a fee
    return BaselineRun(baseline.champion_rounds if baseline.code is Code.VALID else (), progress, tolerance)


def build_baseline_request(request: EvaluateRequest, baseline: bytes) -> EvaluateRequest:
    """Return the request that scores the baseline once on another request's seed."""
    return replace(request, champion=baseline, challenger=baseline, k=0)
