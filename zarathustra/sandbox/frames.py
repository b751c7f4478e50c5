"""The frames that a jailed process and its parent exchange over a socket pair. Little-endian, length first.

    question   bytes; the two programs agree on their meaning
    answer     length u32 | bytes
    greeting   an answer with one JSON object that the worker sends once, as soon as it is jailed; {"message": "the
               cause"} if it cannot be

The parent trusts no answer: a stranger's model or code may control the process.
"""

import io
import json
import os
import struct
from collections.abc import Mapping

ANSWER_HEADER = struct.Struct("<I")
MAX_GREETING_BYTES = 4096
READ_BYTES = 1 << 20
FORK, WAIT, END = b"\0", b"\1", b"\2"  # what a zygote is to do: a new child, or the oldest one


def encode_greeting(content: Mapping[str, object]) -> bytes:
    return json.dumps(content, separators=(",", ":")).encode()


def write_answer(descriptor: int, body: bytes) -> None:
    # In one piece if it is short: each piece wakes the parent.
    write_all(descriptor, ANSWER_HEADER.pack(len(body)) + body[:READ_BYTES])
    write_all(descriptor, memoryview(body)[READ_BYTES:])


def read_answer(descriptor: int) -> bytes:
    """Read what the parent answers to a question that a jailed process asked. Ends as `read_exactly`."""
    (length,) = ANSWER_HEADER.unpack(read_exactly(descriptor, ANSWER_HEADER.size))
    return read_exactly(descriptor, length)


def read_exactly(descriptor: int, length: int) -> bytes:
    """Read `length` bytes from the parent. Ends the process when the parent has closed its end."""
    if length > READ_BYTES:  # straight into the result, without a copy; a buffer of one byte reads no further
        with io.BufferedReader(io.FileIO(descriptor, closefd=False), buffer_size=1) as file:
            if len(whole := file.read(length)) < length:
                raise SystemExit(0)
            return whole
    received = bytearray()
    while len(received) < length:
        chunk = os.read(descriptor, length - len(received))
        if not chunk:
            raise SystemExit(0)
        received += chunk
    return bytes(received)


def write_all(descriptor: int, data: bytes | memoryview) -> None:
    view = memoryview(data)
    while view:
        view = view[os.write(descriptor, view) :]
