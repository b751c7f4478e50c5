"""The tested versions of Python, NumPy and SciPy, and the guard that keeps other versions from blaming anybody.

A new version can remove a function that a published evaluator uses. Certifying that error would suspend the project, or
cost a contributor the bond.
"""

import sys
from collections.abc import Iterable, Mapping
from importlib.metadata import distributions
from typing import Final

from packaging.version import InvalidVersion, Version

from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.promotion import FAILED_ROUND, ModelRun
from zarathustra.core.reasons import Reason
from zarathustra.formats.python_evaluator import is_python  # noqa: TID251
from zarathustra.formats.versions import has_packages
from zarathustra.scoring.evaluation import Score
from zarathustra.scoring.jobs import ScoringJob

# The extra `services` allows no later versions. NumPy 2.6 lacks `row_stack` and the cross product of 2-vectors.
TESTED_VERSIONS: Final[Mapping[str, tuple[str, ...]]] = {"numpy": ("2.4",), "scipy": ("1.18",)}
# A project's packages are frozen, and often branch on the interpreter, so they could score otherwise on a later one.
TESTED_PYTHONS: Final = ("cpython 3.12", "cpython 3.13", "cpython 3.14")
PYTHON: Final = f"{sys.implementation.name} {sys.version_info.major}.{sys.version_info.minor}"
# Failures of a round that come without a `detail` from the owner's code.
UNEXPLAINED_FAILURES: Final = frozenset({Reason.CRASH, Reason.MEMORY, Reason.TIMEOUT, Reason.UNSTABLE})


async def score_or_abstain(score: Score, job: ScoringJob, python: str = PYTHON) -> ModelRun:
    """Score a job, but raise Retry(UNTESTED_LIBRARY) if the owner's code fails with an untested library.

    Scores pass, and so do the errors of malformed files, which are found before any of that code runs. An evaluator
    with packages gets no score at all on an untested Python.
    """
    if has_packages(job.evaluator) and python not in TESTED_PYTHONS:
        raise Retry(Reason.UNTESTED_LIBRARY, f"evaluators with packages have not been tested on {python}")
    if not is_python(job.evaluator):
        return await score(job)
    try:
        run = await score(job)
    except (Invalid, Retry) as error:
        if "detail" in error.details or error.reason in UNEXPLAINED_FAILURES:
            _require_tested_libraries(job)
        raise
    if FAILED_ROUND in run.scores:  # it would count as a tie, and lower the challenger's pay
        _require_tested_libraries(job)
    return run


def _require_tested_libraries(job: ScoringJob) -> None:
    used = ("numpy", "scipy") if b"scipy" in job.evaluator else ("numpy",)
    if untested := list_untested_libraries(used):
        raise Retry(Reason.UNTESTED_LIBRARY, f"the evaluator fails with {' and '.join(untested)}")


def list_untested_libraries(names: Iterable[str] = TESTED_VERSIONS) -> list[str]:
    """Return the installed libraries whose version is untested, such as "numpy 2.6.0".

    The versions are not cached, because a restarted sandbox loads a library that was upgraded in the meantime.
    """
    untested = []
    for name in names:
        installed = next(iter(distributions(name=name)), None)
        if installed and not is_tested(name, installed.version):
            untested.append(f"{name} {installed.version}")
    return untested


def is_tested(name: str, version: str) -> bool:
    """Return whether a library's minor version is among the tested ones."""
    try:
        parsed = Version(version)
    except InvalidVersion:
        return False
    return f"{parsed.major}.{parsed.minor}" in TESTED_VERSIONS[name]
