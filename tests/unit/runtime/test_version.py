"""Tests that services report the project's version."""

import tomllib

from tests.kit.paths import ROOT
from zarathustra.runtime.version import VERSION


def test_service_version_matches_the_project_version() -> None:
    assert tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["version"] == VERSION
