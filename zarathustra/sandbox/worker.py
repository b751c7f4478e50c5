"""The worker's side: jails its own process, then answers questions until the parent closes the socket.

    load everything needed → close other descriptors → jail → greet → question, answer, question, … → end of file: exit

Modules that load lazily must be loaded before: no file can be opened inside the jail.
"""

import os
import sys
from collections.abc import Callable, Mapping, Set

from zarathustra.core.errors import Retry
from zarathustra.sandbox import isolation
from zarathustra.sandbox.frames import encode_greeting, read_exactly, write_answer

Read = Callable[[int], bytes]
Answer = Callable[[Read], bytes]


def serve_jailed(
    descriptor: int, parent: int, answer: Answer, *, greeting: Mapping[str, object], limits: isolation.Limits
) -> None:
    """Jail this process and serve the socket `descriptor` until it closes.

    `answer` gets a function that reads bytes of the question, and returns the answer's bytes. Exits as `enter_jail`.
    """
    close_others(descriptor, limits.devices)
    enter_jail(descriptor, parent, greeting=greeting, limits=limits)
    while True:
        write_answer(descriptor, answer(lambda length: read_exactly(descriptor, length)))


def enter_jail(descriptor: int, parent: int, *, greeting: Mapping[str, object], limits: isolation.Limits) -> None:
    """Jail this process, then greet the parent.

    If the system cannot jail the process, the greeting tells the parent the cause and the process exits with status 1.
    """
    try:
        isolation.enter(limits, parent=parent)
    except (Retry, OSError) as error:  # OSError: the system refuses a limit or a file in /proc
        write_answer(descriptor, encode_greeting({"message": str(error)}))
        raise SystemExit(1) from error
    write_answer(descriptor, encode_greeting(greeting))


def close_others(descriptor: int, devices: Set[int] = frozenset()) -> None:
    """Keep the socket and the devices only. Discard output: a stranger's model could fill the operator's log."""
    sys.stdout.flush()
    null = os.open(os.devnull, os.O_RDWR)
    for stream in (0, 1, 2):
        os.dup2(null, stream)
    for other in list_descriptors() - {0, 1, 2, descriptor} - devices:
        os.close(other)


def list_descriptors() -> set[int]:
    """Return this process's open descriptors."""
    folder = "/proc/self/fd"
    return {int(name) for name in os.listdir(folder) if os.path.exists(f"{folder}/{name}")}  # not the one that listed
