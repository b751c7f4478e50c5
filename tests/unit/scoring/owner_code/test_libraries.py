"""Tests that the tested versions of NumPy and SciPy match the locks and the operators' requirements."""

import re
import tomllib

import pytest

from tests.kit.paths import ROOT
from tests.kit.scoring.goal_projects import goal_evaluator, goal_request
from zarathustra.core.errors import Retry
from zarathustra.core.reasons import MACHINE_REASONS, Reason
from zarathustra.scoring.evaluation import build_jobs
from zarathustra.scoring.owner_code.libraries import TESTED_VERSIONS, score_or_abstain


@pytest.mark.parametrize("name", TESTED_VERSIONS)
def test_locked_versions_are_tested_and_operators_install_no_later_one(name):
    for lock in ("python.txt", "runtime.txt"):
        locked = re.findall(rf"(?m)^{name}==(\d+\.\d+)", (ROOT / "locks" / lock).read_text())
        assert tuple(locked) == TESTED_VERSIONS[name]
    major, minor = TESTED_VERSIONS[name][-1].split(".")
    extras = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["optional-dependencies"]
    assert f"{name}<{major}.{int(minor) + 1}" in extras["services"]


async def test_crash_with_untested_scipy_is_not_certified_as_unfinished(monkeypatch):
    async def crash(_):
        raise Retry(Reason.CRASH, "a signal ended the evaluator")

    monkeypatch.setitem(TESTED_VERSIONS, "scipy", ())
    job, _ = build_jobs(goal_request(goal_evaluator(settings="from scipy import stats")))
    with pytest.raises(Retry) as caught:
        await score_or_abstain(crash, job)
    assert caught.value.reason not in MACHINE_REASONS
