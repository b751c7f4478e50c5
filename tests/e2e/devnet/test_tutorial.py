"""Runs `docs/tutorial.md` on a whole network, and compares what it prints with the output on the page.

It waits for two deadlines and two claim periods, so it runs only with TUTORIAL=all, as `make nightly` does. With `-s`,
it prints the real output, for updating the page.
"""

import os
import re
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.kit.paths import ROOT

PAGE = (ROOT / "docs" / "tutorial.md").read_text(encoding="utf-8")
COMMAND = re.compile(r"^\$ ((?:.*\\\n)*.*)\n((?:(?!\$ |```).*\n)*)", re.MULTILINE)
PROGRAM = re.compile(r"^```python\n(.*?)^```$.*?^```text\n(.*?)^```$", re.MULTILINE | re.DOTALL)
STEP_SECONDS = 600
# As in a notebook, an event loop is already running.
NOTEBOOK = "import asyncio, sys\nasync def cell(): exec(sys.argv[1], {})\nasyncio.run(cell())"


def mask(output: str) -> str:
    """Return output without its line breaks and numbers, which differ between runs."""
    return re.sub(r"\s+", "", re.sub(r"0x\w+|\d[\d,.]*", "#", output))


def find_missing(shown: str, printed: str) -> list[str]:
    """Return the passages on the page that were not printed. The page marks omissions with an ellipsis."""
    print(printed)  # noqa: T201
    return [passage for passage in shown.split("…") if mask(passage) not in mask(printed)]


def run(*command: str) -> str:
    ended = subprocess.run(  # noqa: S603
        command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=STEP_SECONDS, check=False
    )
    assert ended.returncode == 0, f"{command[-1]}\n{ended.stdout}"
    return ended.stdout


@contextmanager
def run_network(command: str) -> Iterator[str]:
    """Run `devnet up` in the background, and yield what it prints until it is ready."""
    with subprocess.Popen(command.split(), stdout=subprocess.PIPE, text=True) as network:  # noqa: S603
        try:
            printed = ""
            while "\nlogs: " not in printed:
                line = network.stdout.readline()
                assert line, printed
                printed += line
            yield printed
        finally:
            network.send_signal(signal.SIGINT)
            network.communicate()


@pytest.mark.skipif(os.environ.get("TUTORIAL") != "all", reason="takes ten minutes; `make nightly` runs it")
def test_tutorial__followed_as_written__prints_what_it_shows(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "devnet").symlink_to(ROOT / "devnet")
    (tmp_path / "tutorial").mkdir()
    monkeypatch.chdir(tmp_path / "tutorial")
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))
    monkeypatch.setenv("PATH", str(Path(sys.executable).parent), prepend=os.pathsep)
    (start, shown), *steps = COMMAND.findall(PAGE.replace("--deadline 10min", "--deadline 2min"))
    ((program, result),) = PROGRAM.findall(PAGE)

    with run_network(start) as printed:
        missing = find_missing(shown, printed)
        for command, shown in steps:
            missing += find_missing(shown, run("bash", "-c", command))
        missing += find_missing(result, run(sys.executable, "-c", NOTEBOOK, program))

    assert missing == []
