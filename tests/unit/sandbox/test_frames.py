"""Tests for length-prefixed messages over a pipe, at the lengths where they are split into chunks."""

import os
import threading
from pathlib import Path

import pytest

from zarathustra.sandbox.frames import READ_BYTES, read_answer, read_exactly, write_answer


@pytest.mark.parametrize("length", [0, 1, READ_BYTES - 1, READ_BYTES, READ_BYTES + 1, 2 * READ_BYTES + 5])
def test_response_of_any_length_round_trips(length: int) -> None:
    body = os.urandom(length)
    reader, writer = os.pipe()
    writing = threading.Thread(target=write_answer, args=(writer, body))  # a pipe holds 64 KiB
    writing.start()
    assert read_answer(reader) == body
    writing.join()
    os.write(writer, b"ab")
    assert read_exactly(reader, 1) + read_exactly(reader, 1) == b"ab"  # no extra bytes were consumed
    os.close(writer)
    with pytest.raises(SystemExit) as ended:
        read_exactly(reader, 1)
    assert ended.value.code == 0
    os.close(reader)


def test_read_exactly_spans_several_reads_and_leaves_the_following_bytes(tmp_path: Path) -> None:
    file = tmp_path / "frames"
    file.write_bytes(bytes(READ_BYTES + 5) + b"next")
    with file.open("rb", buffering=0) as opened:
        assert len(read_exactly(opened.fileno(), READ_BYTES + 5)) == READ_BYTES + 5
        assert opened.read() == b"next"
