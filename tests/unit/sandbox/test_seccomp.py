"""Tests that run the seccomp filter in a BPF interpreter, so that all CPU architectures are covered."""

import errno
import struct
from typing import Any

import pytest

from zarathustra.sandbox.seccomp import (
    ALLOW,
    AUDIT_ARCH,
    CONTROL_DEVICE,
    ERRNO,
    EXECUTABLE_MAPPERS,
    KILL,
    RECEIVE_MESSAGE,
    SYSTEM_CALLS,
    X32_BIT,
    build_filter,
)

REFUSED = ERRNO | errno.EPERM
MACHINES = sorted(AUDIT_ARCH)


def run_filter(
    machine: str, number: int, *, arch: int | None = None, descriptor: int = 0, prot: int = 0, **options: Any
) -> int:
    """Return the filter's verdict on a system call, by interpreting the five BPF instructions that it uses."""
    arch = AUDIT_ARCH[machine] if arch is None else arch
    data = struct.pack("<IIQ6Q", number, arch, 0, descriptor, 0, prot, 0, 0, 0)
    program = list(struct.iter_unpack("=HBBI", build_filter(machine, **options)))
    accumulator = position = 0
    while True:
        code, if_true, if_false, operand = program[position]
        position += 1
        match code:
            case 0x20:
                (accumulator,) = struct.unpack_from("<I", data, operand)
            case 0x15:
                position += if_true if accumulator == operand else if_false
            case 0x35:
                position += if_true if accumulator >= operand else if_false
            case 0x54:
                accumulator &= operand
            case 0x06:
                return int(operand)
            case _:
                raise AssertionError(f"unknown instruction {code:#x}")


@pytest.mark.parametrize("machine", MACHINES)
def test_only_allowlisted_syscalls_pass(machine: str) -> None:
    allowed = {number for number in range(600) if run_filter(machine, number) == ALLOW}
    assert allowed == set(SYSTEM_CALLS[machine].values())
    assert all(run_filter(machine, number) == REFUSED for number in set(range(600)) - allowed)


@pytest.mark.parametrize("machine", MACHINES)
def test_filter_without_randomness_differs_by_one_syscall(machine: str) -> None:
    allowed = {number for number in range(600) if run_filter(machine, number, has_randomness=False) == ALLOW}
    assert set(SYSTEM_CALLS[machine].values()) - allowed == {SYSTEM_CALLS[machine]["getrandom"]}


@pytest.mark.parametrize("machine", MACHINES)
@pytest.mark.parametrize("name", sorted(EXECUTABLE_MAPPERS))
@pytest.mark.parametrize(("prot", "verdict"), [(1, ALLOW), (3, ALLOW), (4, REFUSED), (5, REFUSED), (7, REFUSED)])
def test_memory_mappings_are_never_executable(machine: str, name: str, prot: int, verdict: int) -> None:
    assert run_filter(machine, SYSTEM_CALLS[machine][name], prot=prot) == verdict


@pytest.mark.parametrize("machine", MACHINES)
def test_other_syscalls_may_have_any_third_argument(machine: str) -> None:
    """For `write`, for example, the third argument is a length and not a set of protection flags."""
    others = SYSTEM_CALLS[machine].keys() - EXECUTABLE_MAPPERS
    assert {run_filter(machine, SYSTEM_CALLS[machine][name], prot=4) for name in others} == {ALLOW}


@pytest.mark.parametrize("machine", MACHINES)
def test_ioctl_is_allowed_only_on_the_listed_descriptors(machine: str) -> None:
    control = CONTROL_DEVICE[machine]
    verdicts = [run_filter(machine, control, descriptor=number, devices={5, 7}) for number in range(4, 9)]
    assert verdicts == [REFUSED, ALLOW, REFUSED, ALLOW, REFUSED]
    assert run_filter(machine, control + 1, descriptor=5, devices={5}) == REFUSED


@pytest.mark.parametrize("machine", MACHINES)
def test_worker_gains_only_recvmsg_on_the_socket_of_its_parent(machine: str) -> None:
    def list_allowed(descriptor: int) -> set[int]:
        options = {"descriptor": descriptor, "parent_sockets": {5}, "devices": {7}}
        allowed = {number for number in range(600) if run_filter(machine, number, **options) == ALLOW}
        return allowed - set(SYSTEM_CALLS[machine].values())

    assert [list_allowed(number) for number in (5, 6, 7)] == [
        {RECEIVE_MESSAGE[machine]},
        set(),
        {CONTROL_DEVICE[machine]},
    ]


@pytest.mark.parametrize("machine", MACHINES)
def test_syscall_of_another_architecture_kills_the_process(machine: str) -> None:
    others = {AUDIT_ARCH[other] for other in MACHINES if other != machine} | {0x40000003}  # i386
    assert all(run_filter(machine, 0, arch=arch) == KILL for arch in others)


def test_x32_syscall_kills_the_process() -> None:
    assert run_filter("x86_64", X32_BIT + 1) == KILL
    assert run_filter("aarch64", X32_BIT + 1) == REFUSED  # aarch64 has no x32 ABI


@pytest.mark.parametrize("machine", MACHINES)
def test_dangerous_syscalls_are_not_in_the_allowlist(machine: str) -> None:
    forbidden = {"open", "openat", "socket", "connect", "clone", "clone3", "fork", "execve", "ptrace", "ioctl", "prctl"}
    assert not forbidden & set(SYSTEM_CALLS[machine])
