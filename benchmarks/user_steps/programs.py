"""Runs a user's steps in new processes, and returns the CPU seconds of each by its name."""

import asyncio
import json
import os
import shlex
import subprocess
import sys
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryFile

from benchmarks.user_steps.workloads import IMPORTS, Step, Workload
from tests.kit.paths import ROOT


@dataclass(frozen=True)
class User:
    """A working folder, and the environment variables that name a network, a key and private folders."""

    folder: Path
    variables: Mapping[str, str]


async def run_commands(user: User, _workload: Workload, steps: Sequence[Step]) -> dict[str, float]:
    return {step.name: await _run(user, "-m", "zarathustra.cli", *shlex.split(step.command)) for step in steps}


async def run_session(user: User, workload: Workload, steps: Sequence[Step]) -> dict[str, float]:
    imports = f"{workload.imports}\nimport zarathustra"
    return await _run_statements(user, {IMPORTS: imports} | {step.name: step.python for step in steps})


async def run_peers(folder: Path, workload: Workload) -> dict[str, float]:
    return await _run_statements(User(folder, {}), {IMPORTS: workload.imports, **workload.peers})


async def _run_statements(user: User, statements: Mapping[str, str]) -> dict[str, float]:
    report = user.folder / "seconds.json"
    await _run(user, "-m", "benchmarks.user_steps.session", json.dumps(statements), str(report))
    seconds: dict[str, float] = json.loads(report.read_text())
    return seconds


async def _run(user: User, *arguments: str) -> float:
    """Run Python, and return the CPU seconds of its process tree. Raises RuntimeError with its output if it fails."""
    inherited = {name: value for name, value in os.environ.items() if not name.startswith("ZARATHUSTRA_")}
    variables = {**inherited, "PYTHONPATH": str(ROOT), "OMP_NUM_THREADS": "1", **user.variables}
    with TemporaryFile("w+") as output:
        process = subprocess.Popen(  # noqa: S603, ASYNC220 - asyncio would reap the process, and drop its usage
            [sys.executable, *arguments], cwd=user.folder, env=variables, stdout=output, stderr=output
        )
        _, status, usage = await asyncio.to_thread(os.wait4, process.pid, 0)
        process.returncode = os.waitstatus_to_exitcode(status)
        if process.returncode:
            output.seek(0)
            raise RuntimeError(output.read())
    return usage.ru_utime + usage.ru_stime
