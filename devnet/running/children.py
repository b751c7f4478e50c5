"""Starts and stops child processes. A child that does not shut down in time is killed.

On Linux, no child outlives its parent, even if the parent is killed with SIGKILL.
"""

import asyncio
import ctypes
import os
import signal
import subprocess
import sys
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from pathlib import Path

Child = asyncio.subprocess.Process

STOP_DEADLINE_S = 20.0  # a broker's clean shutdown takes 2 s
LOG_TAIL_BYTES = 2_000

_PR_SET_PDEATHSIG = 1
# Loaded in advance, because loading a library between fork and exec is not safe.
_LIBC = ctypes.CDLL(None) if sys.platform == "linux" else None


class Program:
    """Base class for a restartable child process whose output is appended to `log_file`."""

    log_file: Path
    _child: Child | None = None

    @property
    def pid(self) -> int | None:
        """The process id while it runs."""
        return self._child.pid if self._child is not None and self._child.returncode is None else None

    async def stop(self) -> None:
        """Shut the process down cleanly. Does nothing if it is not running."""
        await end_child(self._child, deadline_s=STOP_DEADLINE_S)
        self._child = None

    async def kill(self) -> None:
        """Send SIGKILL, like a crash."""
        await kill_child(self._child)
        self._child = None

    def read_log_tail(self) -> str:
        """Return the end of the process's log."""
        return self.log_file.read_bytes()[-LOG_TAIL_BYTES:].decode(errors="replace")

    @asynccontextmanager
    async def _starting(
        self, command: Sequence[str], *, deadline_s: float, environment: Mapping[str, str] | None = None
    ) -> AsyncIterator[None]:
        """Async context manager that starts the child process.

        The caller waits inside the `with` block for the process to become ready. If that block raises or exceeds
        `deadline_s`, the process is killed.
        """
        self._child = await spawn_child(command, self.log_file, environment=environment)
        try:
            async with asyncio.timeout(deadline_s):
                yield
        except BaseException:
            await self.kill()
            raise


async def spawn_child(
    command: Sequence[str],
    log_file: Path,
    *,
    environment: Mapping[str, str] | None = None,
    directory: Path | None = None,
) -> Child:
    """Start `command` and append its output to `log_file`.

    The child gets its own process group, so Ctrl-C reaches only this process, which then shuts its children down.
    """
    with log_file.open("ab") as log:
        return await asyncio.create_subprocess_exec(
            *command,
            env=environment,
            cwd=directory,
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
            start_new_session=True,
            preexec_fn=die_with_parent,
        )


async def run_python(*arguments: str, environment: Mapping[str, str] | None = None) -> None:
    """Run a Python subprocess on one thread, to leave cores for the network. Raises RuntimeError if it fails."""
    child = await asyncio.create_subprocess_exec(
        *(sys.executable, *arguments),
        env={**os.environ, "OMP_NUM_THREADS": "1", **(environment or {})},
        stdout=subprocess.DEVNULL,
        preexec_fn=die_with_parent,
    )
    try:
        if await child.wait() != 0:
            raise RuntimeError(f"python {' '.join(arguments)} ended with {child.returncode}")
    finally:
        await kill_child(child)


async def end_child(child: Child | None, *, deadline_s: float) -> None:
    """Send SIGTERM, and SIGKILL after the deadline. Does nothing if the child is not running."""
    if child is None or child.returncode is not None:
        return
    with suppress(ProcessLookupError):
        child.terminate()
    try:
        await asyncio.wait_for(child.wait(), deadline_s)
    except TimeoutError:
        await kill_child(child)


async def kill_child(child: Child | None) -> None:
    """Send SIGKILL, like a crash. Does nothing if the child is not running."""
    if child is None:
        return
    with suppress(ProcessLookupError):
        child.kill()
    await child.wait()


def die_with_parent() -> None:
    """Tell the kernel to kill this process when the thread that forked it ends; for `preexec_fn`. Linux only."""
    if _LIBC is not None:
        _LIBC.prctl(_PR_SET_PDEATHSIG, signal.SIGKILL)
