"""Tests that services report the project's version."""

import tomllib

from tests.kit.paths import ROOT
from zarathustra.runtime.version import VERSION


def test_version__of_services__is_the_project_s() -> None:
    assert tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["version"] == VERSION
