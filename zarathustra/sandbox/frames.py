"""Length-prefixed, little-endian messages between a sandboxed process and its parent, over a socket pair.

    request    bytes whose meaning the two programs agree on
    response   length u32 | bytes
    greeting   a response with one JSON object, sent once as soon as the worker is sandboxed;
               {"message": "the cause"} if sandboxing failed

The parent treats every response as untrusted, because a malicious model or program may control the process.
"""

import io
import json
import os
import select
import struct
from collections.abc import Mapping

ANSWER_HEADER = struct.Struct("<I")
MAX_GREETING_BYTES = 4096
READ_BYTES = 1 << 20
FORK, WAIT, END = b"\0", b"\1", b"\2"  # zygote commands: fork a child; wait for, or kill, the oldest child


def encode_greeting(content: Mapping[str, object]) -> bytes:
    return json.dumps(content, separators=(",", ":")).encode()


def write_answer(descriptor: int, body: bytes) -> None:
    # Send a short response in a single write, because each write wakes the parent.
    write_all(descriptor, ANSWER_HEADER.pack(len(body)) + body[:READ_BYTES])
    if len(body) > READ_BYTES:
        write_all(descriptor, memoryview(body)[READ_BYTES:])


def read_answer(descriptor: int) -> bytes:
    """In the sandboxed process, read the parent's response to a request. Exits if the socket is closed."""
    wait_for_message(descriptor)
    (length,) = ANSWER_HEADER.unpack(read_exactly(descriptor, ANSWER_HEADER.size))
    return read_exactly(descriptor, length)


def wait_for_message(descriptor: int) -> None:
    """Sleep until the socket is readable. In `read`, Linux also wakes a process when its own message is received."""
    poll = select.poll()
    poll.register(descriptor, select.POLLIN)
    poll.poll()


def read_exactly(descriptor: int, length: int) -> bytes:
    """Read `length` bytes from the parent. Exits the process if the parent has closed the socket."""
    if length > READ_BYTES:  # avoids a copy; a one-byte buffer prevents reading ahead
        with io.BufferedReader(io.FileIO(descriptor, closefd=False), buffer_size=1) as file:
            if len(whole := file.read(length)) < length:
                raise SystemExit(0)
            return whole
    received = b""
    while len(received) < length:
        chunk = os.read(descriptor, length - len(received))
        if not chunk:
            raise SystemExit(0)
        received += chunk
    return received


def write_all(descriptor: int, data: bytes | memoryview) -> None:
    view = memoryview(data)
    while view:
        view = view[os.write(descriptor, view) :]
