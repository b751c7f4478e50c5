"""Probes which layers of the sandbox this machine supports. Works on any system, with the standard library only."""

import ctypes
import errno
import os
import platform
import sys
from collections.abc import Callable
from functools import cache
from typing import Final

from zarathustra.sandbox.seccomp import AUDIT_ARCH

SYS_LANDLOCK_CREATE_RULESET, LANDLOCK_CREATE_RULESET_VERSION = 444, 1  # the same on both architectures
PR_SET_SECCOMP, SECCOMP_MODE_FILTER = 22, 2

SECCOMP_ONLY_VARIABLE: Final = "SANDBOX_SECCOMP_ONLY"  # set by a worker's parent; workers inherit no environment
NOTICE_VARIABLE: Final = "LANDLOCK_NOTICE_SHOWN"
NOTICE: Final = (
    "This kernel has no Landlock, so the sandbox uses only its seccomp allowlist, which also forbids files, sockets "
    "and new processes. An operator's server needs both layers."
)


def find_server_problem() -> str | None:
    """Explain why this machine cannot run the sandbox with both layers, and how to fix that. None if it can."""
    problem = find_seccomp_problem()
    if problem or has_landlock():
        return problem
    return (
        "this kernel has no Landlock, which a server's sandbox needs. Use Linux 5.13 or later with `landlock` in the "
        "boot parameter `lsm=`, and a container runtime that allows it, which gVisor does not"
    )


def find_seccomp_problem() -> str | None:
    """Explain why this machine cannot run the sandbox at all, and how to fix that. None if it can."""
    if sys.platform != "linux" or platform.machine() not in AUDIT_ARCH:
        here = f"{sys.platform} on {platform.machine()}"
        return f"the sandbox needs Linux on x86-64 or ARM64, but this is {here}. Use a Linux server or virtual machine"
    # A kernel with seccomp filters tries to read the filter, and fails on the null pointer.
    ctypes.CDLL(None, use_errno=True).prctl(PR_SET_SECCOMP, ctypes.c_ulong(SECCOMP_MODE_FILTER), None, None, None)
    if ctypes.get_errno() != errno.EFAULT:
        return "the sandbox needs seccomp filters. Use a kernel with CONFIG_SECCOMP_FILTER, and no CPU emulator"
    return None


def has_landlock() -> bool:
    return sys.platform == "linux" and read_landlock_abi() >= 1


def read_landlock_abi() -> int:
    """Return the ABI version of Linux's Landlock, or -1 if it is missing, disabled or blocked."""
    size = ctypes.c_size_t(0)
    return int(load_libc().syscall(SYS_LANDLOCK_CREATE_RULESET, None, size, LANDLOCK_CREATE_RULESET_VERSION))


@cache
def load_libc() -> ctypes.CDLL:
    """Load the C library once, so that a forked child does not spend time on it."""
    return ctypes.CDLL(None, use_errno=True)


def announce_missing_landlock(say: Callable[[str], object] = lambda text: sys.stderr.write(f"{text}\n")) -> None:
    """Tell the user if Landlock is missing, once for this process and the commands that it starts."""
    if not has_landlock() and NOTICE_VARIABLE not in os.environ:
        os.environ[NOTICE_VARIABLE] = "1"
        say(NOTICE)
