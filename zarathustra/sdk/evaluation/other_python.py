"""Runs an evaluator with packages on a second version of Python, if this machine has one, as some operators will."""

import asyncio
import os
import shutil
import sys
from asyncio.subprocess import DEVNULL, PIPE
from tempfile import TemporaryDirectory
from typing import Final

from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.findings import Finding, Refusal, Rule
from zarathustra.core.promotion import ModelRun
from zarathustra.core.types import Micro
from zarathustra.sandbox.process import PACKAGE_ROOT
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.scoring.owner_code.libraries import PYTHON, TESTED_PYTHONS, is_tested
from zarathustra.scoring.owner_code.runner import ENVIRONMENT
from zarathustra.scoring.scorer import Scorer
from zarathustra.sdk.evaluation.partial_jobs import score_needed_rounds
from zarathustra.telemetry.status_line import report_step

# Prints the interpreter's own path, because a version manager's launcher needs more than the sandbox's environment.
PROBE: Final = "import sys, numpy; print(numpy.__version__, sys.executable)"


async def check_other_python(job: ScoringJob, first: ModelRun, tolerance: Micro) -> tuple[Finding, ...]:
    """Return an objection if another Python gives other scores than `first`. Raises Invalid if it fails there."""
    if (found := await _find_other_python()) is None:
        return ()
    command, executable = found
    report_step(f"scoring the baseline on {command}")
    try:
        other = await score_on(executable, job)
    except Retry:  # such as a lack of SciPy there, which says nothing about the evaluator
        return ()
    except Invalid as error:
        why = f"the evaluator fails on {command}, which operators may use: {error.message}"
        raise Refusal.of(Rule.UNPORTABLE_TEST, why, **error.details, seed=job.seed.hex()) from error
    differing = sum(abs(ours - theirs) > tolerance for ours, theirs in zip(first.scores, other.scores, strict=True))
    if not differing:
        return ()
    message = (
        f"On {command}, {differing} of {len(first.scores)} rounds get another score, so operators with different "
        "versions of Python would disagree, and your tasks may not settle."
    )
    return (Finding(Rule.PYTHON_DEPENDENT_SCORES, message, "Remove code that depends on the version."),)


async def score_on(executable: str, job: ScoringJob) -> ModelRun:
    """Score a job with the owner's code in the sandbox of another interpreter, which needs only NumPy."""
    with TemporaryDirectory() as folder:
        # The folder above our package may also hold a NumPy for this Python, which the other one must not find.
        os.symlink(PACKAGE_ROOT / "zarathustra", f"{folder}/zarathustra")
        environment = {**ENVIRONMENT, "PYTHONSAFEPATH": "1", "PYTHONPATH": folder}
        async with Scorer(code_environment=environment, code_interpreter=executable) as scorer:
            return await score_needed_rounds(scorer, job)


async def _find_other_python() -> tuple[str, str] | None:
    """Return the command and the path of the most distant tested Python on PATH that has a tested NumPy."""
    minors = [int(name.rpartition(".")[2]) for name in TESTED_PYTHONS if name != PYTHON]
    for minor in sorted(minors, key=lambda minor: -abs(minor - sys.version_info.minor)):
        if path := shutil.which(command := f"python3.{minor}"):
            probe = await asyncio.create_subprocess_exec(path, "-I", "-c", PROBE, stdout=PIPE, stderr=DEVNULL)
            numpy_version, _, executable = (await probe.communicate())[0].decode().strip().partition(" ")
            if is_tested("numpy", numpy_version):
                return command, executable
    return None
