"""Permanently sandboxes the calling process with rlimits, Landlock and seccomp. Needs no privileges or helpers.

    rlimits     limited memory; no core dumps, file writes or new processes
    Landlock    no file access; no TCP from ABI 4; no signals to other processes from ABI 6
    seccomp     only the system calls listed in `seccomp`; no sockets or signals on any kernel

Requires Linux on x86-64 or aarch64. The sandbox cannot be turned off: if a layer is missing, `enter` raises. The one
exception is a kernel without Landlock, if the parent accepts that. Seccomp alone still allows no call that takes a
path, creates a descriptor, or starts or signals a process. A device's ioctl can do more, so it always needs Landlock.
A model's worker can receive descriptors, but only from its parent, and no sandboxed process can send one.
"""

import ctypes
import os
import platform
import resource
import signal
import struct
from dataclasses import dataclass

from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.sandbox.seccomp import AUDIT_ARCH, build_filter
from zarathustra.sandbox.support import (
    SECCOMP_ONLY_VARIABLE,
    SYS_LANDLOCK_CREATE_RULESET,
    has_landlock,
    load_libc,
    read_landlock_abi,
)

PR_SET_PDEATHSIG, PR_SET_DUMPABLE, PR_SET_NO_NEW_PRIVS = 1, 4, 38
SYS_LANDLOCK_RESTRICT_SELF = 446  # the same on both architectures
SYS_SECCOMP = {"x86_64": 317, "aarch64": 277}
SECCOMP_SET_MODE_FILTER, SECCOMP_FILTER_FLAG_TSYNC = 1, 1

# File rights by the Landlock ABI version that introduced them. A kernel rejects rights that it does not know.
LANDLOCK_FILE_RIGHTS = {1: (1 << 13) - 1, 2: (1 << 14) - 1, 3: (1 << 15) - 1, 5: (1 << 16) - 1}
LANDLOCK_NET_RIGHTS = 0b11  # bind and connect TCP, ABI 4
LANDLOCK_SCOPES = 0b11  # abstract Unix sockets and signals, ABI 6

NOBODY = 65_534
MAX_STACK_BYTES = 16 * 1024 * 1024

_libc = load_libc()


@dataclass(frozen=True)
class Limits:
    """Resource limits of a sandboxed process. It gets SIGXCPU after `cpu_seconds`, and SIGKILL a second later."""

    memory_bytes: int  # in addition to the memory in use when the sandbox is entered
    cpu_seconds: int | None = None
    has_randomness: bool = True  # whether it may ask the kernel for random bytes
    devices: frozenset[int] = frozenset()  # open device descriptors on which it may call ioctl
    parent_sockets: frozenset[int] = frozenset()  # sockets on which it may receive descriptors from its parent


@dataclass(frozen=True)
class Restrictions:
    """The arguments of the system calls that sandbox a process. A zygote builds them once for all its children."""

    rlimits: dict[int, tuple[int, int]]  # soft and hard
    ruleset: bytes | None  # None to go without Landlock
    program: bytes  # the seccomp filter


def die_with(parent: int) -> None:
    """Make the kernel kill this process when `parent` ends. Exit now if `parent` has ended already."""
    _prctl(PR_SET_PDEATHSIG, signal.SIGKILL)
    if os.getppid() != parent:
        raise SystemExit("parent is gone")


def enter(limits: Limits, *, parent: int) -> None:
    """Sandbox this process.

    Afterwards it can only compute within `limits` and use descriptors that are already open.

    Allowing a device weakens the sandbox. The process can reach the device's kernel driver, and threads that the driver
    has started are restricted by seccomp but not by Landlock.

    Raises Retry(SANDBOX_UNAVAILABLE) if the system lacks a layer. The process is then only partly sandboxed and must
    exit.
    """
    if not limits.devices:
        _require_one_thread()
    apply_restrictions(build_restrictions(limits), parent=parent)


def build_restrictions(limits: Limits) -> Restrictions:
    """Build the restrictions for a process of this one's present size.

    Raises Retry(SANDBOX_UNAVAILABLE) on an unsupported CPU architecture, or if Landlock is required and missing.
    """
    machine = platform.machine()
    if machine not in AUDIT_ARCH:
        raise _unavailable_error("no seccomp table for this architecture", machine=machine)
    program = build_filter(
        machine, has_randomness=limits.has_randomness, devices=limits.devices, parent_sockets=limits.parent_sockets
    )
    is_landlock_optional = SECCOMP_ONLY_VARIABLE in os.environ and not limits.devices
    ruleset = None if is_landlock_optional and not has_landlock() else build_ruleset(read_landlock_abi())
    return Restrictions(_build_rlimits(limits), ruleset, program)


def apply_restrictions(restrictions: Restrictions, *, parent: int) -> None:
    """Like `enter`, for a process that is known to have one thread, as every process has after a fork."""
    for kind, values in restrictions.rlimits.items():
        resource.setrlimit(kind, values)
    _drop_root()
    die_with(parent)  # must follow the change of user, which clears this setting
    _prctl(PR_SET_DUMPABLE, 0)  # other processes of the same user cannot trace it or read its /proc files
    _prctl(PR_SET_NO_NEW_PRIVS, 1)
    if restrictions.ruleset is not None:
        _restrict_with_landlock(restrictions.ruleset)
    _restrict_with_seccomp(restrictions.program)


def _require_one_thread() -> None:
    """Raise Retry if there are other threads: Landlock restricts only the calling thread."""
    threads = len(os.listdir("/proc/self/task"))
    if threads != 1:
        raise _unavailable_error("the process already has threads", threads=threads)


def _drop_root() -> None:
    if os.geteuid() != 0:
        return
    try:
        os.setgroups([])
        os.setresgid(NOBODY, NOBODY, NOBODY)
        os.setresuid(NOBODY, NOBODY, NOBODY)
    except OSError as error:
        raise _unavailable_error("cannot drop root; run the service as a plain user", error=error.strerror) from error


def _build_rlimits(limits: Limits) -> dict[int, tuple[int, int]]:
    # /proc/self/statm: size resident shared text lib data dirty, in pages
    with open("/proc/self/statm", "rb", buffering=0) as file:
        fields = [int(field) * resource.getpagesize() for field in file.read().split()]
    sizes = {
        resource.RLIMIT_AS: fields[0] + limits.memory_bytes,
        resource.RLIMIT_DATA: fields[5] + limits.memory_bytes,
        resource.RLIMIT_STACK: MAX_STACK_BYTES,
        resource.RLIMIT_CORE: 0,
        resource.RLIMIT_FSIZE: 0,
        resource.RLIMIT_NPROC: 0,
        resource.RLIMIT_MEMLOCK: 0,
        resource.RLIMIT_MSGQUEUE: 0,
    }
    rlimits = {kind: _cap_rlimit(kind, size, size) for kind, size in sizes.items()}
    if limits.cpu_seconds is not None:
        rlimits[resource.RLIMIT_CPU] = _cap_rlimit(resource.RLIMIT_CPU, limits.cpu_seconds, limits.cpu_seconds + 1)
    return rlimits


def _cap_rlimit(kind: int, soft: int, hard: int) -> tuple[int, int]:
    """Return an rlimit's values, capped at the current hard limit."""
    ceiling = resource.getrlimit(kind)[1]
    return (soft, hard) if ceiling == resource.RLIM_INFINITY else (min(soft, ceiling), min(hard, ceiling))


def _restrict_with_landlock(attributes: bytes) -> None:
    """Apply a Landlock ruleset that denies every access right in `attributes`."""
    ruleset = _libc.syscall(SYS_LANDLOCK_CREATE_RULESET, attributes, ctypes.c_size_t(len(attributes)), 0)
    if ruleset < 0:
        raise _unavailable_error("cannot create Landlock ruleset", errno=ctypes.get_errno())
    if _libc.syscall(SYS_LANDLOCK_RESTRICT_SELF, ruleset, 0) != 0:
        raise _unavailable_error("cannot enforce Landlock ruleset", errno=ctypes.get_errno())
    os.close(ruleset)


def build_ruleset(abi: int) -> bytes:
    """Build the Landlock ruleset attributes with every file, TCP and scope right of the given ABI version.

    Raises Retry(SANDBOX_UNAVAILABLE) if `abi` is below 1, which means that the kernel has no Landlock.
    """
    if abi < 1:
        raise _unavailable_error("Landlock is not enabled in this kernel")
    rights = [max(rights for since, rights in LANDLOCK_FILE_RIGHTS.items() if since <= abi)]
    if abi >= 4:
        rights.append(LANDLOCK_NET_RIGHTS)
    if abi >= 6:
        rights.append(LANDLOCK_SCOPES)
    return struct.pack(f"={len(rights)}Q", *rights)


class _BpfProgram(ctypes.Structure):
    _fields_ = (("length", ctypes.c_ushort), ("instructions", ctypes.c_char_p))


def _restrict_with_seccomp(instructions: bytes) -> None:
    program = _BpfProgram(len(instructions) // 8, instructions)
    if _libc.syscall(
        SYS_SECCOMP[platform.machine()], SECCOMP_SET_MODE_FILTER, SECCOMP_FILTER_FLAG_TSYNC, ctypes.byref(program)
    ):
        raise _unavailable_error("cannot load seccomp filter", errno=ctypes.get_errno())


def _prctl(option: int, value: int) -> None:
    zero = ctypes.c_ulong(0)
    if _libc.prctl(option, ctypes.c_ulong(value), zero, zero, zero) != 0:
        raise _unavailable_error("cannot call prctl", option=option, errno=ctypes.get_errno())


def _unavailable_error(message: str, **details: object) -> Retry:
    return Retry(Reason.SANDBOX_UNAVAILABLE, message, **details)
