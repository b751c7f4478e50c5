"""Length-prefixed, little-endian messages between a sandboxed process and its parent, over a socket pair.

    request    bytes whose meaning the two programs agree on
    response   length u32 | bytes
    greeting   a response with one JSON object, sent once as soon as the worker is sandboxed;
               {"message": "the cause"} if sandboxing failed

Two sandboxed processes can exchange frames like the response over `Pipes` that their parent gives them.

The parent treats every response as untrusted, because a malicious model or program may control the process.
"""

import io
import json
import os
import select
import struct
from collections.abc import Mapping
from functools import partial
from typing import Self

ANSWER_HEADER = struct.Struct("<I")
MAX_GREETING_BYTES = 4096
READ_BYTES = 1 << 20
BUFFER_BYTES = 1 << 16
TOO_LONG = "the response of a sandboxed process is too long"
FORK, WAIT, END = b"\0", b"\1", b"\2"  # zygote commands: fork a child; wait for, or kill, the oldest child


class Receiver:
    """Buffered reader of a blocking socket or pipe, which receives a short message with a single `read` system call.

    It reads ahead, so the peer must wait for a response before it sends its next message.
    """

    def __init__(self, descriptor: int) -> None:
        self._file = io.BufferedReader(io.FileIO(descriptor, closefd=False), BUFFER_BYTES)
        self._poll = select.poll()
        self._poll.register(descriptor, select.POLLIN)

    def wait(self) -> None:
        """Sleep until a message arrives. In `read`, Linux also wakes a process when its own message is received."""
        self._poll.poll()

    def read(self, length: int) -> bytes:
        """Read exactly `length` bytes. Raises EOFError if the peer has closed the socket."""
        if len(received := self._file.read(length)) < length:
            raise EOFError
        return received

    def read_answer(self, max_bytes: int = 1 << 32) -> bytes:
        """Wait for a response, and return its body. Raises EOFError, or OSError if it exceeds `max_bytes`."""
        self.wait()
        return self.read_frame(max_bytes)

    def read_frame(self, max_bytes: int = 1 << 32) -> bytes:
        """Like `read_answer`, but for a pipe, which wakes its reader only for a message."""
        (length,) = ANSWER_HEADER.unpack(self.read(ANSWER_HEADER.size))
        if length > max_bytes:
            raise OSError(TOO_LONG)
        return self.read(length)


class Pipes:
    """One end of a pair of pipes between two sandboxed processes. It is a context manager that closes them.

    `receive` raises as `Receiver.read_frame` does, and `send` raises OSError if the peer has closed its end.
    """

    def __init__(self, reading: int, writing: int) -> None:
        self._descriptors = reading, writing
        self.receive = Receiver(reading).read_frame
        self.send = partial(write_answer, writing)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        for descriptor in self._descriptors:
            os.close(descriptor)


def encode_greeting(content: Mapping[str, object]) -> bytes:
    return json.dumps(content, separators=(",", ":")).encode()


def write_answer(descriptor: int, body: bytes) -> None:
    # Send a short response in a single write, because each write wakes the parent.
    write_all(descriptor, ANSWER_HEADER.pack(len(body)) + body[:READ_BYTES])
    if len(body) > READ_BYTES:
        write_all(descriptor, memoryview(body)[READ_BYTES:])


def read_answer(descriptor: int) -> bytes:
    """In the sandboxed process, read the parent's response to a request. Exits if the socket is closed."""
    (length,) = ANSWER_HEADER.unpack(read_exactly(descriptor, ANSWER_HEADER.size))
    return read_exactly(descriptor, length)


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
    while (written := os.write(descriptor, data)) < len(data):
        data = memoryview(data)[written:]
