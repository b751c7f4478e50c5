"""Tests which versions a check or a dry run names. The installed ones stand in for untested ones."""

import numpy as np
import pytest

from devnet.example import load_artefacts
from tests.kit.scoring.goal_projects import goal_evaluator
from zarathustra.core.errors import Retry
from zarathustra.core.findings import Rule
from zarathustra.core.reasons import Reason
from zarathustra.formats.versions import GOAL_DECLARATION
from zarathustra.scoring.owner_code.libraries import TESTED_VERSIONS
from zarathustra.sdk.evaluation.library_versions import check_versions, warn_of_versions

PLAIN = goal_evaluator()
EVALUATORS = {
    "json": load_artefacts().evaluator,
    "plain": PLAIN,
    "solver": goal_evaluator(settings="from scipy import stats"),
    "text": PLAIN.replace(GOAL_DECLARATION.encode(), b"from zarathustra.formats.versions import EVALUATOR_13"),
}


@pytest.mark.parametrize(
    ("library", "affected"),
    [("numpy", {"plain", "solver", "text"}), ("scipy", {"solver"}), ("tokenizers", {"text"}), ("jinja2", {"text"})],
)
def test_library_is_named_only_for_the_evaluators_that_use_it(monkeypatch, library, affected):
    monkeypatch.setitem(TESTED_VERSIONS, library, ("0.1",))
    found = {kind: check_versions(evaluator, Rule.UNTESTED_VERSIONS) for kind, evaluator in EVALUATORS.items()}
    assert {kind for kind, findings in found.items() if findings} == affected
    (finding,) = found[min(affected)]
    assert f"operators use {library} 0.1." in finding.message
    assert f'pip install "{library}==0.1.*"' in finding.remedy


def test_untested_python_needs_a_new_environment(monkeypatch):
    monkeypatch.setitem(TESTED_VERSIONS, "numpy", ("0.1",))
    (finding,) = check_versions(PLAIN, Rule.UNTESTED_VERSIONS, "cpython 3.15")
    assert f"with cpython 3.15 and numpy {np.__version__}, but operators use cpython 3.14 and" in finding.message
    assert "new virtual environment" in finding.remedy
    assert not check_versions(EVALUATORS["json"], Rule.UNTESTED_VERSIONS, "cpython 3.15")


@pytest.mark.parametrize(("reason", "is_named"), [(Reason.CRASH, True), (Reason.SANDBOX_UNAVAILABLE, False)])
def test_dry_run_that_crashes_names_the_version(monkeypatch, reason, is_named):
    monkeypatch.setitem(TESTED_VERSIONS, "numpy", ("0.1",))
    with pytest.raises(Retry) as caught, warn_of_versions(PLAIN):
        raise Retry(reason, "the evaluator has ended")
    assert (caught.value.reason, f"numpy {np.__version__}" in caught.value.message) == (reason, is_named)
