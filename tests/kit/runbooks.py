"""Reads and runs the commands of docs/guides/maintenance.md."""

import asyncio
import os
import re
import subprocess
import sys
from pathlib import Path
from textwrap import dedent

from tests.kit.paths import ROOT
from tests.kit.waiting import until

TAKEDOWN = "Take down a project or a file"


def read_commands(heading: str, guide: str = "maintenance.md") -> dict[str, str]:
    """Return a section's commands in order, each with the output that the page shows."""
    page = (ROOT / "docs" / "guides" / guide).read_text("utf-8")
    section = page.split(f"# {heading}\n")[1].split("\n#")[0]
    text = "".join(map(dedent, re.findall(r"```console\n(.*?) *```", section, re.DOTALL))).replace("\\\n", "")
    return dict(re.findall(r"^\$ (.*)\n((?:[^$].*\n)*)", text, re.MULTILINE))


def run_shell(command: str, folder: Path, **variables: object) -> str:
    """Run a command in bash, and return its output. Raises CalledProcessError."""
    path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    environment = {"PATH": path, "PYTHONPATH": str(ROOT)} | {name: str(value) for name, value in variables.items()}
    return subprocess.check_output(["/bin/bash", "-uc", command], cwd=folder, env=environment, text=True)  # noqa: S603


def run_section(heading: str, folder: Path, **variables: object) -> None:
    (folder / "backup").mkdir(exist_ok=True)
    run_shell(" && ".join(read_commands(heading)), folder, **variables)


def create_denylist(folder: Path) -> Path:
    (path := folder / "denylist.txt").touch()
    return path


def take_down(folder: Path, **variables: object) -> None:
    """Add a `PROJECT` or a `CID` to the denylist in `folder`."""
    for name in variables:
        [command] = [one for one in read_commands(TAKEDOWN) if "denylist.txt" in one and f"${name}" in one]
        run_shell(command, folder, **variables)


async def confirm_takedown(service: str, url: str, **variables: object) -> None:
    """Wait until the check of the `GATEWAY`, `RELAYER` or `PORTAL` at `url` prints what the page shows."""
    [(command, shown)] = [one for one in read_commands(TAKEDOWN).items() if f"${service}" in one[0]]

    async def is_as_shown() -> bool:
        return await asyncio.to_thread(run_shell, command, ROOT, **{service: url}, **variables) == shown

    await until(is_as_shown)
