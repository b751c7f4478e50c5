"""Runs `zarathustra` in a fork of a server that has imported its commands, which saves seconds per command.

The command is a real process, so it has its own folder, environment, output and signals.
"""

import asyncio
import multiprocessing
import os
import signal
import sys
from collections.abc import Mapping, Sequence
from multiprocessing.connection import Connection
from multiprocessing.process import BaseProcess
from pathlib import Path

import pytest

from tests.kit.sandbox.templates import FOLDER_VARIABLE, use_templates
from tests.kit.signing.cheap_keystores import lower_keystore_cost
from zarathustra.cli.main import main

FORKS = multiprocessing.get_context("forkserver")
FORKS.set_forkserver_preload([__name__, "tests.kit.preloaded"])


class Command:
    """A running command, with the interface of `asyncio.subprocess.Process`."""

    def __init__(self, process: BaseProcess, stdout: asyncio.StreamReader, stderr: asyncio.StreamReader) -> None:
        self._process = process
        self.stdout = stdout
        self.stderr = stderr

    @property
    def returncode(self) -> int | None:
        return self._process.exitcode

    def send_signal(self, number: signal.Signals) -> None:
        if self.returncode is None:
            os.kill(self._process.pid, number)

    def kill(self) -> None:
        self.send_signal(signal.SIGKILL)

    async def communicate(self) -> tuple[bytes, bytes]:
        """Wait for the command to end, and return the rest of its output."""
        out, err = await asyncio.gather(self.stdout.read(), self.stderr.read())
        await asyncio.to_thread(self._process.join)
        return out, err


async def fork_command(
    arguments: Sequence[str], folder: Path, environment: Mapping[str, str], *, merges_output: bool = False
) -> Command:
    """Start a command in `folder`. If it outlives the tests, it is terminated.

    With `merges_output`, its standard error goes to `stdout` too, as on a terminal.
    """
    (out, child_out), (err, child_err) = FORKS.Pipe(duplex=False), FORKS.Pipe(duplex=False)
    pipes = child_out, child_out if merges_output else child_err
    process = FORKS.Process(target=_run, args=(arguments, folder, environment, *pipes), daemon=True)
    with child_out, child_err:
        await asyncio.to_thread(process.start)
    return Command(process, await _open_reader(out), await _open_reader(err))


async def _open_reader(pipe: Connection) -> asyncio.StreamReader:
    reader = asyncio.StreamReader()
    await asyncio.get_running_loop().connect_read_pipe(lambda: asyncio.StreamReaderProtocol(reader), pipe)
    return reader


def _run(
    arguments: Sequence[str], folder: Path, environment: Mapping[str, str], out: Connection, err: Connection
) -> None:
    os.chdir(folder)
    os.environ.clear()
    os.environ.update(environment)
    patch = pytest.MonkeyPatch()
    lower_keystore_cost(patch)
    if FOLDER_VARIABLE in environment:
        use_templates(patch)
    signal.signal(signal.SIGINT, signal.default_int_handler)  # a script's background job would ignore it
    sys.argv = ["zarathustra", *arguments]
    sys.stdout = sys.__stdout__ = open(os.dup2(out.fileno(), 1), "w", buffering=1, encoding="utf-8")  # noqa: SIM115
    sys.stderr = sys.__stderr__ = open(os.dup2(err.fileno(), 2), "w", buffering=1, encoding="utf-8")  # noqa: SIM115
    main()
