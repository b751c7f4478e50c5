"""The zygote's side: a process that has loaded everything, and forks one jailed child for each socket that it gets.

    load everything needed → greet → FORK with a socket: fork, and the child serves it, jailed
                                   → WAIT: wait for the oldest child, and say how it ended
                                   → END: end the oldest child, and say nothing

A fork takes a millisecond, where a new process takes a hundred. The zygote itself stays outside the jail, because the
jail forbids to fork. So it reads no byte of a stranger: only its children do, and each of them has but one socket.
"""

import gc
import os
import signal
import socket
from collections import deque
from collections.abc import Callable, Mapping

from zarathustra.sandbox import isolation
from zarathustra.sandbox.frames import END, WAIT, encode_greeting, write_answer
from zarathustra.sandbox.worker import close_others, enter_jail

Serve = Callable[[int], None]


def serve_forked(
    control: int, parent: int, serve: Serve, *, greeting: Mapping[str, object], limits: isolation.Limits
) -> None:
    """Fork a jailed child for each socket that arrives over `control`, until `control` closes.

    The child greets on its socket once it is jailed, then calls `serve` with it. The answer to WAIT is the signal that
    ended the oldest child, one byte, or 0 for an exit. The children end with this process.
    """
    isolation.die_with(parent)
    close_others(control)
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
                    _live(descriptor, zygote, serve, limits)
                os.close(descriptor)
                children.append(child)
            if request[1]:
                continue
            if request[0] == END:
                os.kill(children[0], signal.SIGKILL)
            _, status = os.waitpid(children.popleft(), 0)
            if request[0] == WAIT:
                write_answer(control, bytes([os.WTERMSIG(status) if os.WIFSIGNALED(status) else 0]))


def _live(descriptor: int, zygote: int, serve: Serve, limits: isolation.Limits) -> None:
    """The child's whole life. It never returns: the loop above is not its own."""
    try:
        enter_jail(descriptor, zygote, greeting={}, limits=limits)
        serve(descriptor)
    finally:
        os._exit(0)
