"""Runs `docs/tutorial.md` on a whole network, and compares what it prints with the output on the page.

It takes several minutes, so it runs only with TUTORIAL=all, as `make nightly` does. With `-s`, it prints the real
output, for updating the page. Instead of waiting for a deadline, it advances the chain's clock.
"""

import asyncio
import os
import re
import sys
from contextlib import redirect_stdout
from io import StringIO
from pathlib import Path

import pytest
import structlog

from tests.kit.paths import ROOT
from tests.kit.terminal import pass_deadline, run_command, run_network

PAGE = (ROOT / "docs" / "tutorial.md").read_text(encoding="utf-8")
COMMAND = re.compile(r"^\$ ((?:.*\\\n)*.*)\n((?:(?!\$ |```).*\n)*)", re.MULTILINE)
SCRIPT = re.compile(r"^```python\n# Save as (\S+)\n(.*?)^```$", re.MULTILINE | re.DOTALL)
CELL = re.compile(r"^```python\n(.*?)^```$.*?^```text\n(.*?)^```$", re.MULTILINE | re.DOTALL)


def mask(output: str) -> str:
    """Return output without whitespace, and with a placeholder for each number except amounts of money."""
    return re.sub(r"\s+", "", re.sub(r"0x\w+|\d[\d,.]*+(?!\s+(?:ETH|USDC))", "#", output))


def find_missing(shown: str, printed: str) -> list[str]:
    """Return the passages on the page that were not printed. The page marks omissions with an ellipsis."""
    print(printed)  # noqa: T201
    return [passage for passage in shown.split("…") if mask(passage) not in mask(printed)]


async def run_cell(code: str, names: dict[str, object]) -> str:
    """Run code as a notebook does, inside an event loop, and return what it prints."""
    with redirect_stdout(StringIO()) as printed:
        exec(code, names)  # noqa: S102
    return printed.getvalue()


@pytest.mark.skipif(os.environ.get("TUTORIAL") != "all", reason="takes minutes; `make nightly` runs it")
def test_tutorial_commands_print_the_documented_output(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    structlog.reset_defaults()  # as in a notebook, where nothing has configured it
    (tmp_path / "devnet").symlink_to(ROOT / "devnet")
    (tmp_path / "tutorial").mkdir()
    monkeypatch.chdir(tmp_path / "tutorial")
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))
    monkeypatch.setenv("PATH", str(Path(sys.executable).parent), prepend=os.pathsep)
    (start, shown), *steps = COMMAND.findall(PAGE)
    for name, code in SCRIPT.findall(PAGE):
        (tmp_path / "tutorial" / name).write_text(code, encoding="utf-8")
    notebook = SCRIPT.sub("", PAGE).replace('deadline="3min"', 'deadline="1h"')  # the chain's clock is ahead by then
    cells = CELL.findall(notebook)
    names: dict[str, object] = {}

    with run_network(start) as printed:
        missing = find_missing(shown, printed)
        for command, shown in steps:
            if "release-test-set" in command:
                pass_deadline(2)
            missing += find_missing(shown, run_command(command))
        for code, shown in cells:
            if "release_test_set" in code:
                pass_deadline(3)
            missing += find_missing(shown, asyncio.run(run_cell(code, names)))

    assert steps
    assert cells
    assert missing == []
