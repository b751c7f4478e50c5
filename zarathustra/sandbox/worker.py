"""Worker side of the sandbox: sandboxes its own process, then serves requests until the parent closes the socket.

    load everything needed → close other descriptors → enter sandbox → greet → request, response, … → exit at EOF

Import lazily loaded modules beforehand, because no file can be opened inside the sandbox.
"""

import os
import sys
from collections.abc import Callable, Mapping, Set
from contextlib import suppress

from zarathustra.core.errors import Retry
from zarathustra.sandbox import isolation
from zarathustra.sandbox.frames import Receiver, encode_greeting, write_answer

Read = Callable[[int], bytes]
Answer = Callable[[Read], bytes]


def serve_sandboxed(
    descriptor: int, parent: int, answer: Answer, *, greeting: Mapping[str, object], limits: isolation.Limits
) -> None:
    """Sandbox this process and serve requests on the socket `descriptor` until it closes.

    `answer` receives a function that reads request bytes, and returns the response. Exits with status 1 if sandboxing
    fails.
    """
    close_other_descriptors(descriptor, limits.devices)
    receiver = Receiver(descriptor)
    enter_sandbox(descriptor, parent, greeting=greeting, limits=limits)
    with suppress(EOFError):
        while True:
            receiver.wait()
            write_answer(descriptor, answer(receiver.read))


def enter_sandbox(descriptor: int, parent: int, *, greeting: Mapping[str, object], limits: isolation.Limits) -> None:
    """Sandbox this process, then tell the parent in a first message (the greeting) that it is ready.

    If sandboxing fails, the greeting reports the cause and the process exits with status 1.
    """
    try:
        isolation.enter(limits, parent=parent)
    except (Retry, OSError) as error:  # OSError: an rlimit cannot be set, or /proc cannot be read
        write_answer(descriptor, encode_greeting({"message": str(error)}))
        raise SystemExit(1) from error
    write_answer(descriptor, encode_greeting(greeting))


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
