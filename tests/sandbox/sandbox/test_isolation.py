"""Tests for what the sandbox allows, what each layer blocks, and which layers it needs in order to start.

`test_siege` tests all layers together.
"""

import ctypes
import fcntl
import os
import platform
import resource
import socket
import struct
import threading
import time
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

import pytest

from tests.kit.sandbox.container import hide_landlock
from tests.kit.sandbox.jailed import LIMITS, run_in_fork, run_jailed, serve_in_fork
from zarathustra.sandbox import isolation, seccomp, support

MIB = 1 << 20
BYTES_TO_READ = 0x541B  # FIONREAD, which every socket supports
UNAVAILABLE = "Retry: sandbox_unavailable"
MACHINE = platform.machine()
SYS_PRCTL = {"x86_64": 157, "aarch64": 167}

needs_landlock = pytest.mark.skipif(not support.has_landlock(), reason="this kernel has no Landlock")


def test_benign_program_runs_in_the_sandbox() -> None:
    outcome = run_jailed(lambda: sum(x * x for x in range(10)) + len(bytearray(50 * MIB)) + (time.time() > 0))
    assert (outcome.report, outcome.status) == (str(285 + 50 * MIB + 1), 0)


def test_process_can_wait_with_ppoll_as_python_3_15_does() -> None:
    libc, no_time = ctypes.CDLL(None), bytes(16)
    assert run_jailed(lambda: libc.ppoll(None, 0, no_time, None)).report == "0"


def test_x32_syscall_kills_the_process() -> None:
    if platform.machine() != "x86_64":
        pytest.skip("x32 is an ABI of x86-64")
    outcome = run_jailed(lambda: ctypes.CDLL(None).syscall(0x40000000 + 39))
    assert (outcome.report, outcome.status < 0) == ("", True)


def test_allocation_over_the_memory_limit_fails() -> None:
    assert run_jailed(lambda: len(bytearray(300 * MIB))).report.startswith("MemoryError")


def test_resource_limits_are_set_and_can_only_be_lowered() -> None:
    found: dict[str, tuple[str, str]] = {}
    sizes = []

    def watch(process: int) -> None:
        for line in Path(f"/proc/{process}/limits").read_text().splitlines()[1:]:
            found[line[4:26].strip()] = (line[26:47].strip(), line[47:68].strip())
        sizes.append(int(Path(f"/proc/{process}/statm").read_text().split()[0]) * resource.getpagesize())

    def enter() -> None:
        resource.setrlimit(resource.RLIMIT_STACK, (8 * MIB, 8 * MIB))
        isolation.enter(replace(LIMITS, cpu_seconds=5), parent=os.getppid())

    assert run_in_fork(enter, watch=watch).report == "None"
    memory, data = (int(found[name][0]) for name in ("address space", "data size"))
    assert abs(memory - sizes[0] - LIMITS.memory_bytes) < 16 * MIB
    assert LIMITS.memory_bytes < data < memory
    assert (found["address space"][1], found["data size"][1]) == (str(memory), str(data))
    assert (found["stack size"], found["cpu time"]) == ((str(8 * MIB),) * 2, ("5", "6"))
    none = ("core file size", "file size", "processes", "locked memory", "msgqueue size")
    assert {found[name] for name in none} == {("0", "0")}


def test_sandboxed_process_is_unprivileged_and_non_dumpable() -> None:
    found: dict[str, str] = {}
    owners = []

    def watch(process: int) -> None:
        lines = Path(f"/proc/{process}/status").read_text().splitlines()
        found.update({name: value.strip() for name, _, value in (line.partition(":") for line in lines)})
        owners.append(os.stat(f"/proc/{process}/environ").st_uid)

    def enter() -> None:
        if os.getuid() == 0:
            os.setgroups([0, 1])
        isolation.enter(LIMITS, parent=os.getppid())

    assert run_in_fork(enter, watch=watch).report == "None"
    assert (found["NoNewPrivs"], found["Seccomp"], owners) == ("1", "2", [0])  # non-dumpable, so owned by root
    if os.getuid() == 0:
        user = [str(isolation.NOBODY)] * 4
        assert (found["Uid"].split(), found["Gid"].split(), found["Groups"]) == (user, user, "")


def test_sandboxed_process_of_a_regular_user_is_also_non_dumpable() -> None:
    """The kernel hides /proc files when root drops privileges, but an unprivileged user never changes its UID."""
    owners = []

    def enter() -> None:
        if os.getuid() == 0:
            os.setresuid(isolation.NOBODY, isolation.NOBODY, isolation.NOBODY)
            isolation._prctl(isolation.PR_SET_DUMPABLE, 1)
        isolation.enter(LIMITS, parent=os.getppid())

    def watch(process: int) -> None:
        owners.append(os.stat(f"/proc/{process}/environ").st_uid)

    assert run_in_fork(enter, watch=watch).report == "None"
    assert owners == [0]


def test_sandbox_fails_to_start_if_root_cannot_drop_privileges() -> None:
    if os.getuid() != 0:
        pytest.skip("only root can be root without its rights")

    def enter() -> None:
        version, no_rights = 0x20080522, bytes(24)
        assert ctypes.CDLL(None).capset(struct.pack("=Ii", version, 0), no_rights) == 0
        isolation.enter(LIMITS, parent=os.getppid())

    assert run_in_fork(enter).report.startswith(f"{UNAVAILABLE}: cannot drop root")


@pytest.mark.parametrize(
    ("act", "since"),
    [
        (lambda: Path("/etc/passwd").read_text(), 1),
        (lambda: os.listdir("/"), 1),
        (lambda: Path(f"/tmp/{os.getpid()}").write_text("x"), 1),  # noqa: S108
        (lambda: socket.create_server(("127.0.0.1", 0)), 4),
        (lambda: os.kill(os.getppid(), 0), 6),
    ],
    ids=["read", "list", "write", "listen", "signal"],
)
def test_landlock_alone_blocks_the_actions_that_its_version_covers(act: Callable[[], object], since: int) -> None:
    """Seccomp blocks the same calls, so each layer is tested without the other."""

    def restrict() -> object:
        isolation._prctl(isolation.PR_SET_NO_NEW_PRIVS, 1)
        isolation._restrict_with_landlock(isolation.build_ruleset(support.read_landlock_abi()))
        return act()

    if support.read_landlock_abi() < since:
        pytest.skip("this kernel's Landlock does not know it")
    assert run_in_fork(restrict).report.startswith("PermissionError")


@needs_landlock
def test_landlock_leaves_no_descriptor_open() -> None:
    def restrict() -> int:
        os.close(0)
        isolation._prctl(isolation.PR_SET_NO_NEW_PRIVS, 1)
        isolation._restrict_with_landlock(isolation.build_ruleset(support.read_landlock_abi()))
        return os.dup(1)  # returns the lowest free descriptor

    assert run_in_fork(restrict).report == "0"


@pytest.mark.parametrize(
    "act",
    [
        lambda: Path(__file__).read_text(),
        lambda: os.listdir("."),
        socket.socket,
        os.fork,
        lambda: os.kill(os.getpid(), 0),
    ],
    ids=["read", "list", "socket", "fork", "signal"],
)
def test_seccomp_alone_forbids_files_sockets_and_processes(act: Callable[[], object]) -> None:
    def enter() -> object:
        hide_landlock()
        os.environ[support.SECCOMP_ONLY_VARIABLE] = "1"
        isolation.enter(LIMITS, parent=os.getppid())
        return act()

    assert run_in_fork(enter).report.startswith("PermissionError: [Errno 1]")


def test_worker_with_a_device_never_runs_without_landlock() -> None:
    def enter() -> None:
        hide_landlock()
        os.environ[support.SECCOMP_ONLY_VARIABLE] = "1"
        isolation.enter(replace(LIMITS, devices=frozenset({0})), parent=os.getppid())

    assert run_in_fork(enter).report.startswith(f"{UNAVAILABLE}: Landlock is not enabled")


@needs_landlock
def test_ioctl_is_allowed_only_on_device_descriptors() -> None:
    """A GPU driver needs ioctl on its device and runs its own thread. A socket stands in for the device."""
    device, other = socket.socketpair()

    def control() -> str:
        threading.Thread(target=threading.Event().wait, daemon=True).start()
        isolation.enter(replace(LIMITS, devices=frozenset({device.fileno()})), parent=os.getppid())
        fcntl.ioctl(device, BYTES_TO_READ, bytes(4))
        fcntl.ioctl(other, BYTES_TO_READ, bytes(4))
        return "controls both"

    with device, other:
        assert run_in_fork(control).report.startswith("PermissionError")
        assert run_jailed(
            lambda: fcntl.ioctl(device, BYTES_TO_READ, bytes(4)),
            limits=replace(LIMITS, devices=frozenset({device.fileno()})),
        ).report == str(bytes(4))


def test_sandbox_fails_to_start_in_a_multithreaded_process() -> None:
    def enter() -> None:
        threading.Thread(target=threading.Event().wait, daemon=True).start()
        isolation.enter(LIMITS, parent=os.getppid())

    assert run_in_fork(enter).report.startswith(UNAVAILABLE)


@pytest.mark.parametrize(
    ("call", "argument", "value", "cause"),
    [
        (
            isolation.SYS_LANDLOCK_CREATE_RULESET,
            2,
            support.LANDLOCK_CREATE_RULESET_VERSION,
            "Landlock is not enabled",
        ),
        (isolation.SYS_LANDLOCK_CREATE_RULESET, 2, 0, "cannot create Landlock ruleset"),
        (isolation.SYS_LANDLOCK_RESTRICT_SELF, 1, 0, "cannot enforce Landlock ruleset"),
        (isolation.SYS_SECCOMP[MACHINE], 0, isolation.SECCOMP_SET_MODE_FILTER, "cannot load seccomp filter"),
        (SYS_PRCTL[MACHINE], 0, isolation.PR_SET_DUMPABLE, "cannot call prctl"),
    ],
    ids=["no_landlock", "ruleset", "landlock", "seccomp", "prctl"],
)
@needs_landlock
def test_sandbox_fails_to_start_if_the_kernel_rejects_a_layer(call: int, argument: int, value: int, cause: str) -> None:
    """A seccomp filter simulates such a kernel by rejecting the system call with the given argument."""
    number, place = seccomp.OFFSET_NUMBER, seccomp.OFFSET_DESCRIPTOR + 8 * argument
    kernel = [
        (seccomp.LOAD, 0, 0, number),
        (seccomp.JUMP_EQUAL, 0, 3, call),
        (seccomp.LOAD, 0, 0, place),
        (seccomp.JUMP_EQUAL, 0, 1, value),
        (seccomp.RETURN, 0, 0, seccomp.REFUSE),
        (seccomp.RETURN, 0, 0, seccomp.ALLOW),
    ]

    def enter() -> None:
        isolation._prctl(isolation.PR_SET_NO_NEW_PRIVS, 1)
        isolation._restrict_with_seccomp(seccomp._encode(kernel))
        isolation.enter(LIMITS, parent=os.getppid())

    assert run_in_fork(enter).report.startswith(f"{UNAVAILABLE}: {cause}")


def test_sandboxed_process_exits_if_its_parent_is_already_gone() -> None:
    assert run_in_fork(lambda: isolation.enter(LIMITS, parent=1)).report == "SystemExit: parent is gone"


def test_sandboxed_process_ends_when_its_parent_does() -> None:
    """The sandboxed process holds the last copy of the socket's other end, so EOF shows that it has exited."""

    def live(link: int) -> None:
        parent = os.getpid()
        if os.fork() == 0:
            isolation.enter(LIMITS, parent=parent)
            os.write(link, b"jailed")
            time.sleep(60)
        time.sleep(60)

    with serve_in_fork(live) as (link, parent):
        link.settimeout(30)
        assert link.recv(6) == b"jailed"
        os.kill(parent, 9)
        assert link.recv(1) == b""
