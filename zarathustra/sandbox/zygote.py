"""Zygote (fork server): preloads everything, then forks one sandboxed child for each socket that it receives.

    load everything needed → greet → FORK with a socket and pipes: fork a child that serves them in the sandbox
                                   → WAIT: wait for the oldest child, and report how it exited
                                   → END: kill the oldest child, without a response

Forking takes a millisecond, whereas starting a process takes a hundred. The zygote itself is not sandboxed, because the
sandbox forbids forking, so it never reads untrusted data. Only its children do, and no two of them share a
socket or a pipe.
"""

import ctypes
import gc
import os
import signal
import socket
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from functools import partial

from zarathustra.sandbox import huge_pages, isolation
from zarathustra.sandbox.frames import END, WAIT, encode_greeting, write_answer
from zarathustra.sandbox.worker import close_other_descriptors, enter_sandbox
from zarathustra.system.lazy_imports import complete_lazy_imports

Serve = Callable[..., None]  # takes the child's descriptors
MAX_DESCRIPTORS = 3  # a socket and two pipes
CHILD_GREETING = encode_greeting({})

# `os.fork` also resets the locks of other threads and reseeds `random`, which costs each child a millisecond of page
# faults. A zygote has no other Python thread, and a child that needs `random` must seed it.
_fork = ctypes.PyDLL(None, use_errno=True).fork


def serve_forked(
    control: int, parent: int, serve: Serve, *, greeting: Mapping[str, object], limits: isolation.Limits
) -> None:
    """Fork a sandboxed child for each socket that arrives over `control`, until `control` closes.

    Once sandboxed, the child sends a greeting on its socket and calls `serve` with it and any pipes that came
    with it. The response to WAIT is one byte: the signal that killed the oldest child, or 0 for a normal exit. The
    children die with this process.
    """
    isolation.die_with(parent)
    complete_lazy_imports()
    close_other_descriptors(control)
    gc.freeze()  # a collection in a child would otherwise write to, and so copy, every page with objects
    huge_pages.fill_heap()
    huge_pages.collapse_memory()
    huge_pages.reserve_heap()
    enter = partial(isolation.apply_restrictions, isolation.build_restrictions(limits), parent=os.getpid())
    write_answer(control, encode_greeting(greeting))
    with socket.socket(fileno=control) as connection:
        children = deque[int]()
        while True:
            command, descriptors, _, _ = socket.recv_fds(connection, 1, MAX_DESCRIPTORS)
            if not command:
                return
            if descriptors:
                children.append(_start_child(connection, descriptors, enter, serve))
                continue
            if command == END:
                os.kill(children[0], signal.SIGKILL)
            _, status = os.waitpid(children.popleft(), 0)
            if command == WAIT:
                write_answer(control, bytes([os.WTERMSIG(status) if os.WIFSIGNALED(status) else 0]))


def _start_child(control: socket.socket, descriptors: Sequence[int], enter: Callable[[], None], serve: Serve) -> int:
    """Fork a child and return its pid. The child enters the sandbox, serves its descriptors, and never returns."""
    child: int = _fork()
    if child < 0:
        raise OSError(ctypes.get_errno(), "cannot fork")
    if child == 0:
        try:
            control.close()
            enter_sandbox(descriptors[0], enter, CHILD_GREETING)
            serve(*descriptors)
        finally:
            os._exit(0)
    for descriptor in descriptors:
        os.close(descriptor)
    return child
