"""Parent side of the sandbox: starts workers and zygotes, exchanges messages with them, and reports their exit.

The parent never parses untrusted files. It only forwards bytes and reads responses of limited length.
"""

import asyncio
import os
import socket
import sys
from asyncio.subprocess import DEVNULL, Process
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Self

from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.sandbox.frames import ANSWER_HEADER, END, FORK, MAX_GREETING_BYTES, TOO_LONG, WAIT
from zarathustra.sandbox.support import SECCOMP_ONLY_VARIABLE, announce_missing_landlock, has_landlock

PACKAGE_ROOT = Path(__file__).resolve().parents[2]
SEND_BYTES = 1 << 18
PIPE_BYTES = 1 << 19  # from a child to its worker; a longer message costs two task switches each time the pipe is full
START_SECONDS = 120.0  # importing torch takes 4 s with a warm disk cache, much longer without


class Link:
    """The parent's end of a socket to a sandboxed process. Use it as a context manager, or call `close`.

    Its methods raise OSError or IncompleteReadError if the process has exited.
    """

    def __init__(self, streams: tuple[asyncio.StreamReader, asyncio.StreamWriter]) -> None:
        self._reader, self._writer = streams

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        self._writer.close()

    async def send(self, parts: Sequence[bytes]) -> None:
        if sum(map(len, parts)) <= SEND_BYTES:  # each write wakes the process
            parts = [b"".join(parts)]
        for part in parts:
            for start in range(0, len(part), SEND_BYTES):  # the transport copies what does not fit into the socket
                self._writer.write(memoryview(part)[start : start + SEND_BYTES])
                await self._writer.drain()

    async def answer(self, body: bytes, more: bytes = b"") -> None:
        """Send a response to a request from the process. `more` is appended to `body` without being copied."""
        await self.send([ANSWER_HEADER.pack(len(body) + len(more)) + body, more])

    async def read_answer(self, *, max_bytes: int) -> bytes:
        """Read the next message from the sandboxed process. Raises OSError if it exceeds `max_bytes`.

        The first message is the greeting, which reports whether sandboxing succeeded.
        """
        (length,) = ANSWER_HEADER.unpack(await self._reader.readexactly(ANSWER_HEADER.size))
        if length > max_bytes:
            raise OSError(TOO_LONG)
        return await self._reader.readexactly(length)


class Child(Link):
    """The link to a zygote's child. `pipes` are the far ends of the child's own pipes, to read and to write."""

    def __init__(self, streams: tuple[asyncio.StreamReader, asyncio.StreamWriter], pipes: Sequence[int]) -> None:
        super().__init__(streams)
        self.pipes = pipes

    def close(self) -> None:
        self.close_pipes()
        super().close()

    def close_pipes(self) -> None:
        pipes, self.pipes = self.pipes, ()
        for descriptor in pipes:
            os.close(descriptor)


class SandboxedProcess:
    """Handle to a running sandboxed worker or fork server (zygote), as returned by `start_sandboxed`."""

    def __init__(self, process: Process, connection: socket.socket, link: Link) -> None:
        self._process = process
        self._connection = connection
        self.link = link
        self._awaits_response = False

    @property
    def pid(self) -> int:
        return self._process.pid

    @property
    def is_usable(self) -> bool:
        """Whether the process is running and has no unread response left over from a cancelled request."""
        return self._process.returncode is None and not self._awaits_response

    async def ask(self, parts: Sequence[bytes], *, max_bytes: int) -> bytes:
        """Send a request to the worker and return the body of its response.

        Raises OSError or IncompleteReadError if the worker exits, and OSError if the response exceeds `max_bytes`.
        """
        self._awaits_response = True
        await self.link.send(parts)
        return await self._read_response(max_bytes)

    async def ask_to_serve(self, child: Child, request: bytes, *, max_bytes: int) -> bytes:
        """Like `ask`, for a short request that hands the worker the pipes to `child`."""
        import fcntl  # clients on Windows import this module too

        self._awaits_response = True
        with suppress(OSError):  # the user's quota of pipe memory is used up
            fcntl.fcntl(child.pipes[0], fcntl.F_SETPIPE_SZ, PIPE_BYTES)
        socket.send_fds(self._connection, [request], child.pipes)
        child.close_pipes()  # or the child would not notice when the worker closes them
        return await self._read_response(max_bytes)

    async def discard_response(self, *, max_bytes: int, seconds: float) -> None:
        """Make the worker usable again if the short response to a cancelled request arrives in time."""
        if self._awaits_response:
            with suppress(OSError, asyncio.IncompleteReadError):  # TimeoutError is an OSError
                async with asyncio.timeout(seconds):
                    await self._read_response(max_bytes)

    async def _read_response(self, max_bytes: int) -> bytes:
        answer = await self.link.read_answer(max_bytes=max_bytes)
        self._awaits_response = False
        return answer

    async def fork(self) -> Child:
        """Make this fork server fork a sandboxed child with a new socket and new pipes, and return the link to it.

        Raises OSError if the zygote has exited.
        """
        ours, theirs = socket.socketpair()
        with theirs:
            streams = await asyncio.open_unix_connection(sock=ours)
            (from_child, child_writes), (child_reads, to_child) = os.pipe(), os.pipe()
            child = Child(streams, (from_child, to_child))
            try:
                socket.send_fds(self._connection, [FORK], [theirs.fileno(), child_reads, child_writes])
            except OSError:
                child.close()
                raise
            finally:
                os.close(child_reads)
                os.close(child_writes)
        return child

    async def wait_for_child(self) -> int:
        """Wait for this fork server's oldest child to exit.

        Return the signal that killed it, or 0 for a normal exit.
        """
        await self.link.send([WAIT])
        return int.from_bytes(await self.link.read_answer(max_bytes=1), "little")

    async def end_child(self) -> None:
        """Tell this fork server to kill its oldest child, without waiting for the child to exit."""
        await self.link.send([END])

    async def wait_for_signal(self) -> int:
        """Return the signal that killed the worker, or 0 for a normal exit.

        Also returns 0 if the worker closed its socket but is still running after 1 s. It is unusable then, so kill it.
        """
        try:
            async with asyncio.timeout(1):
                return -min(await self._process.wait(), 0)
        except TimeoutError:
            return 0

    async def kill(self) -> None:
        self.link.close()
        if self._process.returncode is None:
            self._process.kill()
        await self._process.wait()


async def start_sandboxed(
    module: str, environment: Mapping[str, str], interpreter: str = sys.executable
) -> tuple[SandboxedProcess, bytes]:
    """Start a sandboxed process as `python -m MODULE <socket fd> <parent pid>`. Return it and its greeting.

    `environment` is the process's entire environment (not even PATH is inherited) and must contain no secrets. The
    module must call `worker.serve_sandboxed` or `zygote.serve_forked`. Raises Retry(SANDBOX_UNAVAILABLE) if no greeting
    arrives or the system is not Linux.

    On a kernel without Landlock, the process uses seccomp alone. A service must therefore check
    `support.find_server_problem` when it starts.
    """
    if sys.platform != "linux":
        raise Retry(
            Reason.SANDBOX_UNAVAILABLE, "models are scored in a sandbox, which requires Linux", here=sys.platform
        )
    if not has_landlock():
        announce_missing_landlock()
        environment = {**environment, SECCOMP_ONLY_VARIABLE: "1"}
    ours, theirs = socket.socketpair()
    with theirs:
        process = await _spawn(interpreter, module, environment, theirs)
    link = Link(await asyncio.open_unix_connection(sock=ours))
    jailed = SandboxedProcess(process, ours, link)
    greeting = b""
    try:
        async with asyncio.timeout(START_SECONDS):
            greeting = await link.read_answer(max_bytes=MAX_GREETING_BYTES)
    except (OSError, asyncio.IncompleteReadError) as error:  # TimeoutError is an OSError
        raise Retry(Reason.SANDBOX_UNAVAILABLE, "cannot start worker; its output is above this line") from error
    finally:
        if not greeting:  # also on cancellation
            await jailed.kill()
    return jailed, greeting


async def _spawn(interpreter: str, module: str, environment: Mapping[str, str], connection: socket.socket) -> Process:
    return await asyncio.create_subprocess_exec(
        interpreter, "-B", "-s", "-m", module, str(connection.fileno()), str(os.getpid()),
        env=environment,
        cwd=PACKAGE_ROOT,
        stdin=DEVNULL,
        stdout=DEVNULL,
        pass_fds=(connection.fileno(),),
    )  # fmt: skip
