"""Tests for the zygote (fork server): it forks a sandboxed child per socket and reports how each one exited."""

import ctypes
import json
import os
import signal
import socket

from tests.kit.sandbox.jailed import LIMITS, list_open, serve_in_fork, wait_for_end
from zarathustra.sandbox.frames import END, FORK, WAIT, Pipes, read_answer, read_exactly, write_answer
from zarathustra.sandbox.zygote import serve_forked


def serve(link: int) -> None:
    """Child process: crash on request, or else try to list a directory and exit."""
    if read_exactly(link, 1) == b"!":
        ctypes.string_at(0)
    try:
        os.listdir("/")
    except PermissionError:
        write_answer(link, b"jailed")


def fork_child(control: socket.socket, *pipes: int) -> socket.socket:
    ours, theirs = socket.socketpair()
    with theirs:
        socket.send_fds(control, [FORK], [theirs.fileno(), *pipes])
    return ours


def ask_for_end(control: socket.socket) -> bytes:
    control.sendall(WAIT)
    return read_answer(control.fileno())


def test_forked_children_are_sandboxed_and_their_exits_are_reported_in_order() -> None:
    parent = os.getpid()
    with serve_in_fork(lambda link: serve_forked(link, parent, serve, greeting={"a": 1}, limits=LIMITS)) as (
        control,
        zygote,
    ):
        assert json.loads(read_answer(control.fileno())) == {"a": 1}
        with fork_child(control) as first, fork_child(control) as second:
            assert [read_answer(link.fileno()) for link in (first, second)] == [b"{}"] * 2
            second.sendall(b"!")
            first.sendall(b"?")
            assert read_answer(first.fileno()) == b"jailed"
            assert first.recv(1) == b""  # only the child had the socket, so its exit gives EOF
            assert [ask_for_end(control) for _ in range(2)] == [b"\0", bytes([signal.SIGSEGV])]
        control.close()
        assert wait_for_end(zygote) == 0


def test_unneeded_child_is_killed_and_the_next_exit_is_reported() -> None:
    parent = os.getpid()
    with serve_in_fork(lambda link: serve_forked(link, parent, serve, greeting={}, limits=LIMITS)) as (control, _):
        read_answer(control.fileno())
        with fork_child(control) as first, fork_child(control) as second:
            assert [read_answer(link.fileno()) for link in (first, second)] == [b"{}"] * 2
            control.sendall(END)
            first.settimeout(30)
            assert first.recv(1) == b""  # killed without having received a request
            control.sendall(WAIT)  # waiting kills no child
            second.sendall(b"!")
            assert read_answer(control.fileno()) == bytes([signal.SIGSEGV])


def test_children_end_when_the_zygote_does() -> None:
    parent = os.getpid()
    with serve_in_fork(lambda link: serve_forked(link, parent, serve, greeting={}, limits=LIMITS)) as (control, zygote):
        read_answer(control.fileno())
        with fork_child(control) as link:
            assert read_answer(link.fileno()) == b"{}"
            os.kill(zygote, signal.SIGKILL)
            link.settimeout(30)
            assert link.recv(1) == b""


def test_forked_child_holds_only_its_own_socket() -> None:
    """With the zygote's socket, a child could impersonate the zygote to the parent."""
    parent, (secret, other) = os.getpid(), socket.socketpair()

    def tell(link: int) -> None:
        write_answer(link, json.dumps({"own": [link], "open": list_open()}).encode())

    def run(control: int) -> None:
        serve_forked(control, parent, tell, greeting={}, limits=LIMITS)

    with secret, other, serve_in_fork(run) as (control, _), fork_child(control) as link:
        assert read_answer(link.fileno()) == b"{}"
        found = json.loads(read_answer(link.fileno()))
        assert found["open"] == found["own"]


def test_forked_child_has_no_pipe_and_no_memory_of_an_earlier_one() -> None:
    parent, memory = os.getpid(), bytearray(8 << 20)  # large enough to lie in huge pages

    def tell(link: int, *pipes: int) -> None:
        found = {"own": sorted([link, *pipes]), "open": list_open(), "marks": memory.count(1)}
        memory[::4096] = b"\1" * (len(memory) // 4096)
        write_answer(link, json.dumps(found).encode())
        read_exactly(link, 1)

    def ask(link: socket.socket) -> tuple[int, bool, int]:
        assert read_answer(link.fileno()) == b"{}"
        found = json.loads(read_answer(link.fileno()))
        return len(found["own"]), found["open"] == found["own"], found["marks"]

    with serve_in_fork(lambda link: serve_forked(link, parent, tell, greeting={}, limits=LIMITS)) as (control, _):
        read_answer(control.fileno())
        with Pipes(*(pipes := os.pipe())), fork_child(control, *pipes) as first:
            assert ask(first) == (3, True, 0)
            with fork_child(control) as second:
                assert ask(second) == (1, True, 0)


def test_zygote_ends_when_its_parent_does() -> None:
    """The zygote holds the last copy of the socket's other end, so EOF shows that it has exited."""

    def live(control: int) -> None:
        parent = os.getpid()
        if os.fork() == 0:
            serve_forked(control, parent, serve, greeting={}, limits=LIMITS)
        signal.pause()

    with serve_in_fork(live) as (control, parent):
        assert read_answer(control.fileno()) == b"{}"
        os.kill(parent, signal.SIGKILL)
        control.settimeout(30)
        assert control.recv(1) == b""
