"""Questions on a real pseudo-terminal."""

import asyncio
import io
import os
import pty
import sys
from contextlib import contextmanager
from unittest.mock import patch

import pytest

from zarathustra.system.terminal import confirm_if_interactive


@contextmanager
def open_terminal():
    keyboard, terminal = pty.openpty()
    with (
        os.fdopen(keyboard, "r+b", buffering=0) as person,
        os.fdopen(os.dup(terminal)) as stdin,
        os.fdopen(terminal, "w") as stdout,
        patch.multiple(sys, stdin=stdin, stdout=stdout),
    ):
        yield person


@pytest.mark.parametrize(
    ("typed", "is_confirmed"), [(b"y\n", True), (b" Yes\n", True), (b"n\n", False), (b"\n", False), (b"\x04", False)]
)
async def test_only_yes_confirms(typed, is_confirmed):
    with open_terminal() as person:
        answer = asyncio.create_task(confirm_if_interactive("Pay?"))
        question = await asyncio.to_thread(person.read, 100)
        assert (
            question == b"Pay? Press Enter to stop. Without an answer, the command goes on after a minute. [yes/no]: "
        )
        person.write(typed)
        assert await answer is is_confirmed


async def test_unanswered_question_goes_on_and_leaves_the_next_line_alone(monkeypatch):
    monkeypatch.setattr("zarathustra.system.terminal.ANSWER_SECONDS", 0.001)
    with open_terminal() as person:
        assert await confirm_if_interactive("Pay?")
        person.write(b"next\n")
        assert sys.stdin.readline() == "next\n"


@pytest.mark.parametrize("stream", ["stdin", "stdout"])
@pytest.mark.parametrize("replacement", [None, io.StringIO()])
async def test_nobody_is_asked_if_a_stream_is_redirected(stream, replacement):
    with open_terminal() as person, patch.object(sys, stream, replacement):
        person.write(b"n\n")
        assert await confirm_if_interactive("Pay?")


async def test_cancelled_question_leaves_the_next_line_alone():
    with open_terminal() as person:
        answer = asyncio.create_task(confirm_if_interactive("Pay?"))
        await asyncio.to_thread(person.read, 100)
        answer.cancel()
        await asyncio.wait([answer])
        person.write(b"next\n")
        assert sys.stdin.readline() == "next\n"
