"""The tested versions of Python and of evaluators' libraries, and the guard that keeps others from blaming anybody.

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
from zarathustra.formats.versions import has_packages, has_tokenizer
from zarathustra.scoring.evaluation import Score
from zarathustra.scoring.jobs import ScoringJob

# `pyproject.toml` allows no later versions, for operators and clients alike. Published evaluators cannot be changed,
# and NumPy 2.6 lacks `row_stack` and the cross product of 2-vectors.
TESTED_VERSIONS: Final[Mapping[str, tuple[str, ...]]] = {
    "numpy": ("2.4",),
    "scipy": ("1.18",),
    "tokenizers": ("0.23",),
    "jinja2": ("3.1",),
}
TEXT_LIBRARIES: Final = ("tokenizers", "jinja2")  # a test on text tokenizes, and renders a chat template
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
    if untested := find_untested_libraries(list_used_libraries(job.evaluator)):
        named = " and ".join(f"{name} {version}" for name, version in untested.items())
        raise Retry(Reason.UNTESTED_LIBRARY, f"the evaluator fails with {named}")


def list_used_libraries(evaluator: bytes) -> list[str]:
    """Return the installed libraries on which an evaluator's result can depend. The file need not be valid."""
    if not is_python(evaluator):
        return []
    used = ["numpy"]
    if b"scipy" in evaluator:
        used.append("scipy")
    if has_tokenizer(evaluator):
        used.extend(TEXT_LIBRARIES)
    return used


def find_untested_libraries(names: Iterable[str] = TESTED_VERSIONS) -> dict[str, str]:
    """Return the installed libraries whose version is untested, such as {"numpy": "2.6.0"}.

    The versions are not cached, because a restarted sandbox loads a library that was upgraded in the meantime.
    """
    untested = {}
    for name in names:
        installed = next(iter(distributions(name=name)), None)
        if installed and not is_tested(name, installed.version):
            untested[name] = installed.version
    return untested


def is_tested(name: str, version: str) -> bool:
    """Return whether a library's minor version is among the tested ones."""
    try:
        parsed = Version(version)
    except InvalidVersion:
        return False
    return f"{parsed.major}.{parsed.minor}" in TESTED_VERSIONS[name]
