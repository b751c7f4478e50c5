"""Helpers that run shell commands as a user would, and query Prometheus."""

import json
import math
import os
import subprocess
import sys
import time
import urllib.parse
import urllib.request
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Final

from deploy.monitoring.dashboards import list_queries
from tests.kit.paths import ROOT

DEADLINE_S: Final = 1_200  # twenty containers may share two cores with other work
POLL_S: Final = 3
IMAGE_REPOSITORY, IMAGE_TAG = "zarathustra", "containers-test"  # a tag that no user's image has


class CommandError(Exception):
    """A command failed; the message has its output."""


def run(*command: str | Path, stdin: str = "", folder: Path = ROOT) -> str:
    """Return a command's standard output. Raises CommandError."""
    done = subprocess.run(  # noqa: S603  # our own arguments
        command, input=stdin, cwd=folder, capture_output=True, text=True, timeout=DEADLINE_S, check=False
    )
    if done.returncode != 0:
        raise CommandError(f"{' '.join(map(str, command))}\n{done.stdout[-5000:]}\n{done.stderr[-5000:]}")
    return done.stdout


def follow_steps(text: str, folder: Path) -> str:
    """Run the indented lines of printed instructions in an empty folder, and return their output."""
    (folder / "examples").symlink_to(ROOT / "examples")
    steps = [line for line in text.splitlines() if line.startswith("  ")]
    script = "\n".join(["exec 2>&1", "trap 'jobs -p | xargs -r kill' EXIT", *steps])
    path = f"PATH={Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"
    return run("env", path, f"PYTHONPATH={ROOT}", f"XDG_CONFIG_HOME={folder}", "bash", "-ec", script, folder=folder)


def wait_until_empty(list_problems: Callable[[], object], *, deadline_s: float = DEADLINE_S) -> None:
    """Poll until `list_problems` reports nothing. At the deadline, fail with the remaining problems."""
    deadline = time.monotonic() + deadline_s
    while time.monotonic() < deadline:
        with suppress(OSError):  # a forwarded port is not open yet
            if not list_problems():
                return
        time.sleep(POLL_S)
    assert not (problems := list_problems()), problems


def query(prometheus_url: str, expression: str) -> list[float]:
    """Return the samples of an instant query that are not NaN."""
    url = f"{prometheus_url}/api/v1/query?{urllib.parse.urlencode({'query': expression})}"
    values = [float(series["value"][1]) for series in json.loads(fetch_text(url))["data"]["result"]]
    return [value for value in values if not math.isnan(value)]


def fetch_text(url: str) -> str:
    with urllib.request.urlopen(url, timeout=60) as response:  # noqa: S310  # on loopback
        return response.read().decode()


def list_empty_panels(prometheus_url: str) -> list[str]:
    """Return the dashboard panels that show no data."""
    return [panel for panel, expression in list_queries().items() if not query(prometheus_url, expression)]
