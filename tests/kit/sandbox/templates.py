"""pytest plugin that forks sandboxed workers and zygotes from a template process, which saves a second for each.

A copy is a new process in the real sandbox, with the product's environment. Only the imports and self-tests are shared.
Slow tests, and the tests of the sandbox and the scorer, start these processes as the product does.
"""

import asyncio
import errno
import hashlib
import json
import os
import signal
import socket
import subprocess
import sys
import tempfile
import threading
from array import array
from collections.abc import Generator, Mapping
from contextlib import ExitStack, suppress
from functools import partial
from pathlib import Path
from typing import NoReturn

import pytest

from tests.kit.sandbox import template
from zarathustra.sandbox import process

FOLDER_VARIABLE = "TEST_SANDBOX_TEMPLATES"  # the folder of the templates' sockets, for forked commands
LAUNCHER = "launcher"  # the socket in that folder that takes requests for new templates
MAX_MESSAGE_BYTES = 65_536
REAL_STARTS = (
    "tests/sandbox/sandbox/",
    *(f"tests/sandbox/scoring/test_{name}" for name in ("owner_code", "pool", "scorer", "worker")),
)
MODULES = frozenset(  # the CUDA worker is left out, because a driver does not survive a fork
    {
        "zarathustra.scoring.worker",
        "zarathustra.scoring.owner_code.zygote",
        "zarathustra.scoring.owner_code.solver_zygote",
        "zarathustra.legacy.torch_engine.worker",
    }
)

_spawn_new = process._spawn


class Copy:
    """A template's child, with the part of `asyncio.subprocess.Process` that the product uses."""

    def __init__(self, pid: int, status: socket.socket) -> None:
        self.pid = pid
        self._status = status
        self._returncode: int | None = None

    def __del__(self) -> None:
        self._status.close()

    @property
    def returncode(self) -> int | None:
        if self._returncode is None:
            with suppress(BlockingIOError):
                self._returncode = int.from_bytes(self._status.recv(template.NUMBER_BYTES), signed=True)
        return self._returncode

    def kill(self) -> None:
        with suppress(ProcessLookupError):
            os.kill(self.pid, signal.SIGKILL)

    async def wait(self) -> int:
        if self._returncode is None:
            self._returncode = await _receive_number(self._status)
        return self._returncode


def pytest_configure(config: pytest.Config) -> None:
    cleanup = ExitStack()
    config.add_cleanup(cleanup.close)
    folder = os.environ[FOLDER_VARIABLE] = cleanup.enter_context(tempfile.TemporaryDirectory())
    launcher = _bind(Path(folder, LAUNCHER))
    threading.Thread(target=_launch_templates, args=(launcher, cleanup), daemon=True).start()


@pytest.hookimpl(wrapper=True)  # a fixture would come too late for the fixtures of a module
def pytest_runtest_protocol(item: pytest.Item) -> Generator[None, object, object]:
    with pytest.MonkeyPatch.context() as patch:
        if not (item.get_closest_marker("slow") or item.nodeid.startswith(REAL_STARTS)):
            use_templates(patch)
        return (yield)


def use_templates(patch: pytest.MonkeyPatch) -> None:
    """Make this process, which is the session's or a forked command, use the session's templates."""
    patch.setattr(process, "_spawn", partial(_spawn, Path(os.environ[FOLDER_VARIABLE])))


def _launch_templates(launcher: socket.socket, cleanup: ExitStack) -> NoReturn:
    """Start the templates that any process asks for. They die with the thread that starts them, so it never ends."""
    while True:
        message, (requests,), _, _ = socket.recv_fds(launcher, MAX_MESSAGE_BYTES, 1)
        module, environment = json.loads(message)
        started = subprocess.Popen(  # noqa: S603
            [sys.executable, "-B", "-s", "-m", template.__name__, str(requests), str(os.getpid()), module],
            env=environment,
            cwd=process.PACKAGE_ROOT,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            pass_fds=(requests,),
        )
        os.close(requests)
        cleanup.enter_context(started)  # waits for it, so that the check's CPU time includes that of the copies
        cleanup.callback(started.kill)


async def _spawn(
    folder: Path, interpreter: str, module: str, environment: Mapping[str, str], connection: socket.socket
) -> Copy | asyncio.subprocess.Process:
    if interpreter == sys.executable and module in MODULES:
        with suppress(ConnectionError):  # if the template has failed, a new process shows why
            return await _request_copy(_open_template(folder, module, environment), connection)
    return await _spawn_new(interpreter, module, environment, connection)


def _open_template(folder: Path, module: str, environment: Mapping[str, str]) -> Path:
    """Return the address of a template, and have it started if it is missing. Requests wait until it is ready."""
    message = json.dumps([module, dict(environment)]).encode()
    address = folder / hashlib.sha256(message).hexdigest()[:16]
    try:
        requests = _bind(address)
    except OSError as error:
        if error.errno != errno.EADDRINUSE:
            raise
    else:
        with requests:
            _send(folder / LAUNCHER, message, requests)
    return address


async def _request_copy(address: Path, connection: socket.socket) -> Copy:
    with ExitStack() as on_failure:
        status, far_end = socket.socketpair()
        on_failure.enter_context(status).setblocking(False)
        with far_end:
            _send(address, b".", connection, far_end)
        pid = await _receive_number(status)
        on_failure.pop_all()
    return Copy(pid, status)


def _bind(address: Path) -> socket.socket:
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as receiver:
        receiver.bind(str(address))
        return receiver.dup()


def _send(address: Path, message: bytes, *attached: socket.socket) -> None:
    descriptors = array("i", map(socket.socket.fileno, attached))
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sender:
        sender.sendmsg([message], [(socket.SOL_SOCKET, socket.SCM_RIGHTS, descriptors)], 0, str(address))


async def _receive_number(status: socket.socket) -> int:
    if not (data := await asyncio.get_running_loop().sock_recv(status, template.NUMBER_BYTES)):
        raise ConnectionResetError("the template has ended")
    return int.from_bytes(data, signed=True)
