"""Zygote (fork server): preloads everything, then forks one sandboxed child for each socket that it receives.

    load everything needed → greet → FORK with a socket: fork a child that serves the socket in the sandbox
                                   → WAIT: wait for the oldest child, and report how it exited
                                   → END: kill the oldest child, without a response

Forking takes a millisecond, whereas starting a process takes a hundred. The zygote itself is not sandboxed, because the
sandbox forbids forking, so it never reads untrusted data. Only its children do, and each has a single socket.
"""

import gc
import os
import signal
import socket
from collections import deque
from collections.abc import Callable, Mapping

from zarathustra.sandbox import isolation
from zarathustra.sandbox.frames import END, WAIT, encode_greeting, write_answer
from zarathustra.sandbox.worker import close_other_descriptors, enter_sandbox

Serve = Callable[[int], None]


def serve_forked(
    control: int, parent: int, serve: Serve, *, greeting: Mapping[str, object], limits: isolation.Limits
) -> None:
    """Fork a sandboxed child for each socket that arrives over `control`, until `control` closes.

    Once sandboxed, the child sends a greeting on its socket and calls `serve` with it. The response to WAIT is one
    byte: the signal that killed the oldest child, or 0 for a normal exit. The children die with this process.
    """
    isolation.die_with(parent)
    close_other_descriptors(control)
    isolation.build_program(limits)
    gc.freeze()  # a collection in a child would otherwise write to, and so copy, every page with objects
    write_answer(control, encode_greeting(greeting))
    with socket.socket(fileno=control) as connection:
        zygote, children = os.getpid(), deque[int]()
        while (request := socket.recv_fds(connection, 1, 1))[0]:
            for descriptor in request[1]:
                child = os.fork()
                if child == 0:
                    connection.close()
                    _run_child(descriptor, zygote, serve, limits)
                os.close(descriptor)
                children.append(child)
            if request[1]:
                continue
            if request[0] == END:
                os.kill(children[0], signal.SIGKILL)
            _, status = os.waitpid(children.popleft(), 0)
            if request[0] == WAIT:
                write_answer(control, bytes([os.WTERMSIG(status) if os.WIFSIGNALED(status) else 0]))


def _run_child(descriptor: int, zygote: int, serve: Serve, limits: isolation.Limits) -> None:
    """Run a forked child: enter the sandbox, serve its socket, and exit without returning to the zygote's loop."""
    try:
        enter_sandbox(descriptor, zygote, greeting={}, limits=limits)
        serve(descriptor)
    finally:
        os._exit(0)
