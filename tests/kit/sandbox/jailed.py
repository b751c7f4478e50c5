"""Runs functions in forked processes, optionally inside the sandbox, and reports their results."""

import errno
import faulthandler
import os
import signal
import socket
import warnings
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass

from zarathustra.sandbox import isolation, support

DEADLINE_SECONDS = 60
LIMITS = isolation.Limits(memory_bytes=256 * 1024 * 1024)


@dataclass(frozen=True)
class Outcome:
    """The result of a function that ran in a fork.

    `report` is its return value or exception as text, or "" if the process exited first. A negative `status` is a
    signal.
    """

    report: str
    status: int


def run_in_fork(act: Callable[[], object], *, watch: Callable[[int], object] = lambda _: None) -> Outcome:
    """Run `act` in a fork and wait for it to exit. `watch` is called with the pid while the fork is still alive."""
    with serve_in_fork(lambda link: _report(act, link)) as (link, child):
        link.settimeout(DEADLINE_SECONDS)
        report = link.recv(4096).decode()
        if report:
            watch(child)
        link.close()
        return Outcome(report, wait_for_end(child))


def run_jailed(
    act: Callable[[], object], *, limits: isolation.Limits = LIMITS, watch: Callable[[int], object] = lambda _: None
) -> Outcome:
    """Run `act` in a fork that enters the sandbox first."""
    parent = os.getpid()

    def enter_and_act() -> object:
        isolation.enter(limits, parent=parent)
        return act()

    return run_in_fork(enter_and_act, watch=watch)


@contextmanager
def serve_in_fork(serve: Callable[[int], object]) -> Iterator[tuple[socket.socket, int]]:
    """Run `serve` in a fork for the duration of the block. Yields a socket connected to it, and its pid."""
    ours, theirs = socket.socketpair()
    with warnings.catch_warnings(action="ignore", category=DeprecationWarning):  # the other threads only wait
        child = os.fork()
    if child == 0:
        status = 1
        try:
            ours.close()
            faulthandler.disable()  # pytest's handler could write to a reused file descriptor
            if not support.has_landlock():
                os.environ[support.SECCOMP_ONLY_VARIABLE] = "1"  # as `start_sandboxed` does
            serve(theirs.fileno())
            status = 0
        except SystemExit as error:
            status = int(error.code or 0)
        finally:
            os._exit(status)
    theirs.close()
    try:
        yield ours, child
    finally:
        ours.close()
        _end(child)


def wait_for_end(child: int) -> int:
    """Wait for a fork and return its exit status, or the negated signal number."""
    return os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])


def list_open() -> list[int]:
    """Return the open file descriptors above stderr. Each is probed in turn, which works inside the sandbox."""
    return [number for number in range(3, 256) if _is_open(number)]


def _is_open(descriptor: int) -> bool:
    try:
        os.lseek(descriptor, 0, os.SEEK_CUR)
    except OSError as error:
        return error.errno != errno.EBADF  # an open socket fails too, because it is not seekable
    return True


def _report(act: Callable[[], object], link: int) -> None:
    """Send the result of `act`, then block until the socket closes."""
    try:
        report = str(act())
    except BaseException as error:  # noqa: BLE001  (whatever stopped it is the report)
        report = f"{type(error).__name__}: {error}"
    os.write(link, report.encode())
    os.read(link, 1)


def _end(child: int) -> None:
    try:
        os.kill(child, signal.SIGKILL)
        os.waitpid(child, 0)
    except ProcessLookupError, ChildProcessError:
        return
