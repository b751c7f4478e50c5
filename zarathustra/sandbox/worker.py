"""Worker side of the sandbox: sandboxes its own process, then serves requests until the parent closes the socket.

    load everything needed → close other descriptors → enter sandbox → greet → request, response, … → exit at EOF

Import lazily loaded modules beforehand, because no file can be opened inside the sandbox.
"""

import array
import os
import socket
import sys
from collections.abc import Callable, Mapping, Set
from contextlib import suppress
from dataclasses import replace
from functools import partial

from zarathustra.core.errors import Retry
from zarathustra.sandbox import isolation
from zarathustra.sandbox.frames import Pipes, Receiver, encode_greeting, write_answer
from zarathustra.system.lazy_imports import complete_lazy_imports

Read = Callable[[int], bytes]
Answer = Callable[[Read], bytes]
AnswerWithPipes = Callable[[Read, Pipes], bytes]


def serve_sandboxed(
    descriptor: int,
    parent: int,
    answer: Answer,
    *,
    greeting: Mapping[str, object],
    limits: isolation.Limits,
    answer_with_pipes: AnswerWithPipes | None = None,
) -> None:
    """Sandbox this process and serve requests on the socket `descriptor` until it closes.

    `answer` receives a function that reads request bytes, and returns the response. `answer_with_pipes` handles the
    requests that bring pipes, which are closed before the response is sent. Exits with status 1 if sandboxing fails.
    """
    complete_lazy_imports()
    close_other_descriptors(descriptor, limits.devices)
    receiver, connection = Receiver(descriptor), socket.socket(fileno=descriptor)
    limits = replace(limits, parent_sockets=frozenset({descriptor}))
    enter_sandbox(descriptor, partial(isolation.enter, limits, parent=parent), encode_greeting(greeting))
    with connection, suppress(EOFError):
        while True:
            receiver.wait()
            if answer_with_pipes and (descriptors := _peek_descriptors(connection)):
                with Pipes(*descriptors) as pipes:
                    response = answer_with_pipes(receiver.read, pipes)
                write_answer(descriptor, response)
            else:
                write_answer(descriptor, answer(receiver.read))


def _peek_descriptors(connection: socket.socket) -> list[int]:
    """Return the pair of descriptors that comes with the next request, if any, and leave the request unread."""
    descriptors = array.array("i")
    _, attachments, _, _ = connection.recvmsg(1, socket.CMSG_LEN(2 * descriptors.itemsize), socket.MSG_PEEK)
    for _level, _kind, data in attachments:
        descriptors.frombytes(data)
    return descriptors.tolist()


def enter_sandbox(descriptor: int, enter: Callable[[], None], greeting: bytes) -> None:
    """Sandbox this process with `enter`, then tell the parent in a first message (the greeting) that it is ready.

    If sandboxing fails, the greeting reports the cause and the process exits with status 1.
    """
    try:
        enter()
    except (Retry, OSError) as error:  # OSError: an rlimit cannot be set, or /proc cannot be read
        write_answer(descriptor, encode_greeting({"message": str(error)}))
        raise SystemExit(1) from error
    write_answer(descriptor, greeting)


def close_other_descriptors(descriptor: int, devices: Set[int] = frozenset()) -> None:
    """Close all descriptors except the socket and devices. Discard output, which could flood the operator's log."""
    sys.stdout.flush()
    null = os.open(os.devnull, os.O_RDWR)
    for stream in (0, 1, 2):
        os.dup2(null, stream)
    for other in list_descriptors() - {0, 1, 2, descriptor} - devices:
        os.close(other)


def list_descriptors() -> set[int]:
    """Return this process's open descriptors."""
    folder = "/proc/self/fd"
    return {int(name) for name in os.listdir(folder) if os.path.exists(f"{folder}/{name}")}  # skips listdir's own
