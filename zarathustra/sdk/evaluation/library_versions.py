"""Findings for a Python evaluator that runs on other versions of Python or its libraries here than for operators."""

from collections.abc import Iterator
from contextlib import contextmanager

from zarathustra.core.errors import Retry
from zarathustra.core.findings import Finding, Rule
from zarathustra.scoring.owner_code.libraries import (
    PYTHON,
    TESTED_PYTHONS,
    TESTED_VERSIONS,
    UNEXPLAINED_FAILURES,
    find_untested_libraries,
    list_used_libraries,
)


def check_versions(evaluator: bytes, rule: Rule, python: str = PYTHON) -> list[Finding]:
    """Return a finding of `rule` that names each version on which the evaluator runs here, but not for operators.

    A JSON evaluator gets none, because its scores have the same bits with every version.
    """
    if not (used := list_used_libraries(evaluator)):
        return []
    untested = find_untested_libraries(used)
    ours = [f"{name} {version}" for name, version in untested.items()]
    theirs = [f"{name} {TESTED_VERSIONS[name][-1]}" for name in untested]
    pins = " ".join(f'"{name}=={TESTED_VERSIONS[name][-1]}.*"' for name in untested)
    remedy = f"Run `pip install {pins}`, and restart Python."
    if python not in TESTED_PYTHONS:
        ours.insert(0, python)
        theirs.insert(0, TESTED_PYTHONS[-1])
        remedy = f"Install the client in a new virtual environment with {TESTED_PYTHONS[-1]}."
    if not ours:
        return []
    message = (
        f"This machine runs the evaluator with {' and '.join(ours)}, but operators use {' and '.join(theirs)}. "
        "Code that works with one version can fail or give other scores with another."
    )
    return [Finding(rule, message, remedy)]


@contextmanager
def warn_of_versions(evaluator: bytes) -> Iterator[list[Finding]]:
    """Yield a dry run's warning about versions, if any. If the dry run crashes, its error includes the warning."""
    findings = check_versions(evaluator, Rule.DRY_RUN_VERSIONS)
    try:
        yield findings
    except Retry as error:
        if not findings or error.reason not in UNEXPLAINED_FAILURES:
            raise
        message = f"{error.explain()}. {findings[0]}".removesuffix(".")
        raise Retry(error.reason, message, **error.details) from error
