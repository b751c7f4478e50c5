"""Tests for the sandboxed end of a worker's socket. `tests/sandbox/scoring` covers running models in it."""

import json
import os
import socket
import threading

import pytest

from tests.kit.sandbox.jailed import LIMITS, list_open, serve_in_fork, wait_for_end
from zarathustra.sandbox import isolation
from zarathustra.sandbox.frames import Pipes, read_answer
from zarathustra.sandbox.worker import Read, close_other_descriptors, enter_sandbox, list_descriptors, serve_sandboxed


def test_worker_serves_requests_until_the_socket_closes() -> None:
    def answer(read: Read) -> bytes:
        return read(read(1)[0])[::-1]

    parent = os.getpid()
    with serve_in_fork(lambda link: serve_sandboxed(link, parent, answer, greeting={"a": 1}, limits=LIMITS)) as (
        link,
        child,
    ):
        assert json.loads(read_answer(link.fileno())) == {"a": 1}
        for question in (b"\x03abc", b"\x00", b"\x02de"):
            link.sendall(question)
            assert read_answer(link.fileno()) == question[:0:-1]
        link.close()
        assert wait_for_end(child) == 0


def test_worker_closes_descriptors_inherited_from_its_parent() -> None:
    parent, (secret, other) = os.getpid(), socket.socketpair()

    def serve(link: int) -> None:
        def answer(read: Read) -> bytes:
            read(1)
            return json.dumps({"own": [link], "open": list_open()}).encode()

        serve_sandboxed(link, parent, answer, greeting={}, limits=LIMITS)

    with secret, other, serve_in_fork(serve) as (link, _):
        link.sendall(b"?")
        assert read_answer(link.fileno()) == b"{}"
        found = json.loads(read_answer(link.fileno()))
        assert found["open"] == found["own"]


def test_worker_uses_pipes_for_one_request_and_cannot_pass_them_on() -> None:
    parent = os.getpid()

    def serve(link: int) -> None:
        connection = socket.socket(fileno=link)

        def answer_with_pipes(read: Read, pipes: Pipes) -> bytes:
            pipes.send(read(1) + pipes.receive())
            with pytest.raises(PermissionError):
                socket.send_fds(connection, [b"!"], list_open())
            return b"served"

        def answer(read: Read) -> bytes:
            return read(1) + bytes([list_open() == [link]])

        serve_sandboxed(link, parent, answer, greeting={}, limits=LIMITS, answer_with_pipes=answer_with_pipes)

    with serve_in_fork(serve) as (link, _):
        assert read_answer(link.fileno()) == b"{}"
        (worker_reads, writing), (reading, worker_writes) = os.pipe(), os.pipe()
        with Pipes(reading, writing) as pipes:
            with Pipes(worker_reads, worker_writes):
                socket.send_fds(link, [b"a"], [worker_reads, worker_writes])
            pipes.send(b"b")
            assert (pipes.receive(), read_answer(link.fileno())) == (b"ab", b"served")
            with pytest.raises(EOFError):
                pipes.receive()
        link.sendall(b"c")
        assert read_answer(link.fileno()) == b"c\1"


def test_worker_keeps_only_the_descriptors_that_it_needs() -> None:
    device, secret = socket.socketpair()

    def report(link: int) -> None:
        for output in (0, 1, 2):
            os.dup2(secret.fileno(), output)
        close_other_descriptors(link, {device.fileno()})
        null = os.stat(os.devnull).st_rdev
        outputs = [os.fstat(descriptor).st_rdev == null for descriptor in (0, 1, 2)]
        os.write(link, json.dumps([outputs, sorted(list_descriptors() - {0, 1, 2, link})]).encode())

    with device, secret, serve_in_fork(report) as (link, _):
        assert json.loads(link.recv(4096)) == [[True] * 3, [device.fileno()]]


@pytest.mark.parametrize("is_jailed", [True, False], ids=["files_are_refused", "layer_is_missing"])
def test_worker_that_cannot_enter_the_sandbox_reports_the_cause_and_exits(is_jailed: bool) -> None:
    def enter(link: int) -> None:
        parent = os.getppid()
        if is_jailed:
            isolation.enter(LIMITS, parent=parent)
        else:
            threading.Thread(target=threading.Event().wait, daemon=True).start()
        enter_sandbox(link, lambda: isolation.enter(LIMITS, parent=parent), b"{}")

    with serve_in_fork(enter) as (link, child):
        cause = json.loads(read_answer(link.fileno()))["message"]
        assert ("Operation not permitted" if is_jailed else "the process already has threads") in cause
        assert wait_for_end(child) == 1
