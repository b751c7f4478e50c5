"""The parent's side: starts a jailed worker or a zygote, talks to jailed processes, and reports how they ended.

The parent parses no file from a stranger. It forwards bytes and reads answers of a length that it limits.
"""

import asyncio
import os
import socket
import sys
from asyncio.subprocess import DEVNULL, Process
from collections.abc import Mapping, Sequence
from pathlib import Path

from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.sandbox.frames import ANSWER_HEADER, END, FORK, MAX_GREETING_BYTES, WAIT

PACKAGE_ROOT = Path(__file__).resolve().parents[2]
SEND_BYTES = 1 << 18
START_SECONDS = 120.0  # importing torch takes 4 s with a warm disk cache, much longer without


class Link:
    """The parent's end of a socket to a jailed process. Use as a context manager, or close it.

    Its methods raise OSError or IncompleteReadError if the process has ended.
    """

    def __init__(self, streams: tuple[asyncio.StreamReader, asyncio.StreamWriter]) -> None:
        self._reader, self._writer = streams

    def __enter__(self) -> "Link":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        self._writer.close()

    async def send(self, parts: Sequence[bytes]) -> None:
        for part in parts:
            for start in range(0, len(part), SEND_BYTES):  # the transport copies what does not fit into the socket
                self._writer.write(memoryview(part)[start : start + SEND_BYTES])
                await self._writer.drain()

    async def answer(self, body: bytes, more: bytes = b"") -> None:
        """Answer a question of the process. `more` follows the body, and is not copied."""
        await self.send([ANSWER_HEADER.pack(len(body) + len(more)) + body, more])

    async def read_answer(self, *, max_bytes: int) -> bytes:
        """Return the body of the next answer. The first one is the greeting. Raises OSError if it is too long."""
        (length,) = ANSWER_HEADER.unpack(await self._reader.readexactly(ANSWER_HEADER.size))
        if length > max_bytes:
            raise OSError("the answer of a jailed process is too long")
        return await self._reader.readexactly(length)


class JailedProcess:
    """A started worker or zygote. `start_jailed` returns it after its greeting."""

    def __init__(self, process: Process, connection: socket.socket, link: Link) -> None:
        self._process = process
        self._connection = connection
        self._link = link
        self._is_asked = False

    @property
    def pid(self) -> int:
        return self._process.pid

    @property
    def is_usable(self) -> bool:
        """Whether it runs, and no answer is left that a cancelled question would have taken."""
        return self._process.returncode is None and not self._is_asked

    async def ask(self, parts: Sequence[bytes], *, max_bytes: int) -> bytes:
        """Send a question and return the answer's body.

        Raises OSError if the worker ends or answers with more than `max_bytes`, IncompleteReadError if it ends.
        """
        self._is_asked = True
        await self._link.send(parts)
        answer = await self._link.read_answer(max_bytes=max_bytes)
        self._is_asked = False
        return answer

    async def fork(self) -> Link:
        """Have this zygote fork a jailed child, and return the child's link. Raises OSError if the zygote has ended."""
        ours, theirs = socket.socketpair()
        with theirs:
            socket.send_fds(self._connection, [FORK], [theirs.fileno()])
        return Link(await asyncio.open_unix_connection(sock=ours))

    async def wait_for_child(self) -> int:
        """Wait until the oldest child of this zygote has ended. Return the signal that ended it, or 0 for an exit."""
        await self._link.send([WAIT])
        return int.from_bytes(await self._link.read_answer(max_bytes=1), "little")

    async def end_child(self) -> None:
        """Have the oldest child of this zygote ended. Nobody waits until it is."""
        await self._link.send([END])

    async def wait_for_signal(self) -> int:
        """Return the signal that ended the worker, or 0 for an exit.

        Also 0 for one that has closed its socket but still runs after 1 s. It is not usable: kill it.
        """
        try:
            async with asyncio.timeout(1):
                return -min(await self._process.wait(), 0)
        except TimeoutError:
            return 0

    async def kill(self) -> None:
        self._link.close()
        if self._process.returncode is None:
            self._process.kill()
        await self._process.wait()


async def start_jailed(module: str, environment: Mapping[str, str]) -> tuple[JailedProcess, bytes]:
    """Start `python -m MODULE <socket fd> <parent pid>`. Return the process and its greeting.

    `environment` is all that the process gets, not even PATH: put nothing into it that could leak.

    The module must call `worker.serve_jailed` or `zygote.serve_forked`. Raises Retry(SANDBOX_UNAVAILABLE) if no
    greeting arrives, and on another system than Linux.
    """
    if sys.platform != "linux":
        raise Retry(Reason.SANDBOX_UNAVAILABLE, "models are scored in a jail, which only Linux has", here=sys.platform)
    ours, theirs = socket.socketpair()
    with theirs:
        process = await asyncio.create_subprocess_exec(
            sys.executable, "-B", "-s", "-m", module, str(theirs.fileno()), str(os.getpid()),
            env=environment,
            cwd=PACKAGE_ROOT,
            stdin=DEVNULL,
            stdout=DEVNULL,
            pass_fds=(theirs.fileno(),),
        )  # fmt: skip
    link = Link(await asyncio.open_unix_connection(sock=ours))
    jailed = JailedProcess(process, ours, link)
    greeting = b""
    try:
        async with asyncio.timeout(START_SECONDS):
            greeting = await link.read_answer(max_bytes=MAX_GREETING_BYTES)
    except (OSError, asyncio.IncompleteReadError) as error:  # TimeoutError is an OSError
        raise Retry(Reason.SANDBOX_UNAVAILABLE, "start worker; its output is above this line") from error
    finally:
        if not greeting:  # also on cancellation
            await jailed.kill()
    return jailed, greeting
