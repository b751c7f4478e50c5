"""Follows `docs/tutorial.md`, and then runs the README's example, on the network that the tutorial starts.

With `-s`, the test prints the real output, for updating the page. `tests/chain/docs/test_guides.py` runs the same steps
with simulated operators.
"""

import os
import re
import sys
from pathlib import Path

import pytest

from tests.kit.pages import COMMAND, find_missing, save_scripts
from tests.kit.paths import ROOT
from tests.kit.terminal import run_command, run_network


def mask_rewards(output: str) -> str:
    """Hide fractional amounts, because rewards depend on the test's random seed."""
    return re.sub(r"\d+\.\d+\s+ETH", "# ETH", output)


@pytest.mark.slow
def test_tutorial_and_readme_print_the_documented_output(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))
    monkeypatch.setenv("PATH", str(Path(sys.executable).parent), prepend=os.pathsep)
    page = (ROOT / "docs" / "tutorial.md").read_text(encoding="utf-8")
    save_scripts(page)
    (start, shown), *steps = COMMAND.findall(page)

    with run_network(start) as hints:
        assert find_missing(shown, hints) == []
        for command, shown in steps:
            assert find_missing(mask_rewards(shown), mask_rewards(run_command(command))) == [], command

        save_scripts((ROOT / "README.md").read_text(encoding="utf-8"))
        exports = re.findall(r"export ZARATHUSTRA_.*", hints)[:3]
        assert "IMPROVED" in run_command("\n".join([*exports, "python market.py"])).splitlines()
