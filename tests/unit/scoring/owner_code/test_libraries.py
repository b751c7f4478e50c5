"""Tests that the tested versions of evaluators' libraries match the locks and everybody's requirements."""

import io
import re
import tomllib
import zipfile
from importlib.metadata import PathDistribution

import pytest
from packaging.requirements import Requirement
from packaging.specifiers import SpecifierSet

from services.portal.client_wheel import DIST_INFO, build_wheel
from tests.kit.paths import ROOT
from tests.kit.scoring.goal_projects import goal_evaluator, goal_request
from zarathustra.core.errors import Retry
from zarathustra.core.reasons import MACHINE_REASONS, Reason
from zarathustra.scoring.evaluation import build_jobs
from zarathustra.scoring.owner_code.libraries import TESTED_PYTHONS, TESTED_VERSIONS, score_or_abstain


@pytest.mark.parametrize("name", TESTED_VERSIONS)
def test_locked_versions_are_tested(name):
    for lock in ("python.txt", "runtime.txt"):
        locked = re.findall(rf"(?m)^{name}==(\d+\.\d+)", (ROOT / "locks" / lock).read_text())
        assert tuple(locked) == TESTED_VERSIONS[name]


def test_client_gets_only_tested_pythons_and_no_later_library_than_operators():
    metadata = PathDistribution(zipfile.Path(io.BytesIO(build_wheel()), f"{DIST_INFO}/"))
    pythons = list(SpecifierSet(metadata.metadata["Requires-Python"]).filter(f"3.{minor}" for minor in range(8, 30)))
    assert [f"cpython {python}" for python in pythons] == list(TESTED_PYTHONS)
    capped = set()
    for requirement in map(Requirement, metadata.requires):
        environments = [
            {"python_version": python, "extra": extra}
            for python in pythons
            for extra in metadata.metadata.get_all("Provides-Extra")
        ]
        if requirement.name in TESTED_VERSIONS and any(map(requirement.marker.evaluate, environments)):
            major, minor = TESTED_VERSIONS[requirement.name][-1].split(".")
            assert f"{major}.{minor}.99" in requirement.specifier
            assert f"{major}.{int(minor) + 1}" not in requirement.specifier
            capped.add(requirement.name)
    assert capped == set(TESTED_VERSIONS)


def test_operators_get_the_same_caps_on_every_python():
    extras = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["optional-dependencies"]
    major, minor = TESTED_VERSIONS["numpy"][-1].split(".")
    needed = {f"numpy<{major}.{int(minor) + 1}", "zarathustra-avs[language]", "zarathustra-avs[solvers]"}
    assert needed <= set(extras["services"])


async def test_crash_with_untested_scipy_is_not_certified_as_unfinished(monkeypatch):
    async def crash(_):
        raise Retry(Reason.CRASH, "a signal ended the evaluator")

    monkeypatch.setitem(TESTED_VERSIONS, "scipy", ())
    job, _ = build_jobs(goal_request(goal_evaluator(settings="from scipy import stats")))
    with pytest.raises(Retry) as caught:
        await score_or_abstain(crash, job)
    assert caught.value.reason not in MACHINE_REASONS
