"""A worker or zygote that stops just before it serves, and forks a copy of itself for each request.

`templates` starts it as `python -m tests.kit.sandbox.template <socket fd> <parent pid> <module>`. The module's own
`main` does all imports and self-tests, and each copy then enters the real sandbox.
"""

import os
import runpy
import select
import signal
import socket
import sys
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any, NoReturn

from zarathustra.sandbox import worker, zygote

NUMBER_BYTES = 4


def main(module: str) -> None:
    worker.serve_sandboxed = partial(serve_copies, worker.serve_sandboxed)
    zygote.serve_forked = partial(serve_copies, zygote.serve_forked)
    runpy.run_module(module, run_name="__main__", alter_sys=True)


def serve_copies(serve: Callable[..., None], control: int, _parent: int, *arguments: Any, **options: Any) -> NoReturn:
    """Fork a copy for each request, which brings the copy's socket and a socket for its pid and exit status."""
    requests, template = socket.socket(fileno=control), os.getpid()
    status_sockets: dict[int, int] = {}  # by the pid of the copy
    exits, wakeup = os.pipe2(os.O_NONBLOCK)
    signal.set_wakeup_fd(wakeup)
    signal.signal(signal.SIGCHLD, lambda *_: None)
    while True:
        ready, _, _ = select.select([exits, control], [], [])
        if exits in ready:
            os.read(exits, 1)
            report_exits(status_sockets)
        if control in ready:
            _, (connection, status), _, _ = socket.recv_fds(requests, 1, 2)
            if (pid := os.fork()) == 0:
                run_copy(partial(serve, connection, template, *arguments, **options))
            os.close(connection)
            status_sockets[pid] = status
            report(status, pid)


def run_copy(serve: Callable[[], None]) -> NoReturn:
    status = 1
    try:
        signal.set_wakeup_fd(-1)
        signal.signal(signal.SIGCHLD, signal.SIG_DFL)
        serve()
        status = 0
    finally:
        os._exit(status)


def report_exits(status_sockets: dict[int, int]) -> None:
    for pid in list(status_sockets):
        has_ended, wait_status = os.waitpid(pid, os.WNOHANG)
        if has_ended:
            report(status_sockets[pid], os.waitstatus_to_exitcode(wait_status))
            os.close(status_sockets.pop(pid))


def report(descriptor: int, number: int) -> None:
    with suppress(OSError):  # the process that asked for the copy has ended
        os.write(descriptor, number.to_bytes(NUMBER_BYTES, signed=True))


if __name__ == "__main__":
    main(sys.argv.pop())
