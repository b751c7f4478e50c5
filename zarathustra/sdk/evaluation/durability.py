"""Warns of a Python evaluator that works today, but may fail with newer libraries, slower CPUs or better models."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.findings import Finding, Rule
from zarathustra.core.types import Seed
from zarathustra.formats.python_evaluator import PythonEvaluator
from zarathustra.formats.spec import ProjectSpec
from zarathustra.formats.versions import has_tokenizer
from zarathustra.scoring.evaluation import Score
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.scoring.owner_code.messages import CPU_SECONDS
from zarathustra.scoring.owner_code.profiling import Profile, Times, parse_profile, write_wrapper
from zarathustra.scoring.owner_code.runner import compute_round_seconds
from zarathustra.scoring.scorer import compute_model_seconds
from zarathustra.sdk.evaluation.unsandboxed import score_unsandboxed

MAX_ROUNDS: Final = 4  # that are profiled
NEAR_LIMIT: Final = 0.5  # an operator's CPU may be half as fast as the owner's
CLOCKS: Final = ("of CPU time in your code", "including the model")  # in the order of `Times`


async def check_durability(score: Score, job: ScoringJob, seeds: Sequence[Seed], spec: ProjectSpec) -> list[Finding]:
    """Profile the baseline's first round on some of these seeds, and return warnings."""
    profiles = [await profile_round(score, replace(job, seed=seed)) for seed in seeds[:MAX_ROUNDS]]
    declared = spec.python_evaluator
    if has_tokenizer(job.evaluator):  # its CALLS are passes through the model, of which one `generate` takes many
        declared = replace(declared, calls=0)
    return list_warnings([profile for profile in profiles if profile], declared, compute_model_seconds(job))


async def profile_round(score: Score, job: ScoringJob) -> Profile | None:
    """Profile a job's first round. Returns None if the round fails. Without the sandbox, all times are 0.

    An evaluator can send only its scores or an error message out of the sandbox. The wrapper therefore ends the job
    with an error whose message is the profile, which also saves running the other rounds.
    """
    wrapper = write_wrapper(is_sandboxed=score is not score_unsandboxed)
    wrapped_job = replace(job, evaluator=job.evaluator + wrapper, skips_failed_rounds=False)
    message = await _run_until_error(score, wrapped_job)
    return parse_profile(message)


async def _run_until_error(score: Score, job: ScoringJob) -> str:
    """Run a job, and return the evaluator's error message, or "" if it has none."""
    try:
        await score(job)
    except (Invalid, Retry) as error:
        return str(error.details.get("detail", ""))
    return ""


def list_warnings(profiles: Sequence[Profile], declared: PythonEvaluator, model_seconds: float = 0.0) -> list[Finding]:
    """Return the warnings for these rounds. `model_seconds` is the extra time that a large model gets in each."""
    if not profiles:
        return []
    limits = Times(CPU_SECONDS, compute_round_seconds(declared.calls) + model_seconds)
    deprecated = [
        "The evaluator uses a deprecated feature, and will fail once operators upgrade to a version without it. "
        f"Replace it before you publish: evaluator.py, {deprecation}"
        for deprecation in sorted({profile.deprecation for profile in profiles if profile.deprecation})
    ]
    slow = _check_time(profiles, limits) or _check_spare_calls(profiles, limits, declared)
    return [*Finding.each(Rule.DEPRECATED_FEATURE, deprecated), *Finding.each(Rule.SLOW_ROUNDS, slow)]


def _check_time(profiles: Sequence[Profile], limits: Times) -> list[str]:
    slowest = map(max, zip(*(profile.total for profile in profiles), strict=True))
    return [
        f"A round took {seconds:.1f} s {clock}, and operators allow {limit:.0f} s. A slower operator may not finish "
        "it, so use fewer samples or steps in a round."
        for clock, seconds, limit in zip(CLOCKS, slowest, limits, strict=True)
        if seconds > NEAR_LIMIT * limit
    ]


def _check_spare_calls(profiles: Sequence[Profile], limits: Times, declared: PythonEvaluator) -> list[str]:
    if not (declared.has_goal and declared.calls):
        return []
    # The lowest estimate counts, because extrapolation multiplies every disturbance.
    estimates = map(min, zip(*(profile.extrapolate(declared.calls) for profile in profiles), strict=True))
    return [
        f"A round with all {declared.calls:,} allowed calls would take about {seconds:.0f} s {clock}, and operators "
        f"allow {limit:.0f} s. If better models need that many calls, make each step cheaper, or they get no verdict. "
        "Otherwise, set CALLS in your evaluator to the most that a model can need."
        for clock, seconds, limit in zip(CLOCKS, estimates, limits, strict=True)
        if seconds > limit
    ]
