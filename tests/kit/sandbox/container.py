"""Applies a seccomp profile like the default of container engines to this process and its children.

The profile blocks some system calls before our own filter sees them.
"""

import ctypes
import errno
import struct

from zarathustra.sandbox.seccomp import ALLOW, ERRNO, JUMP_EQUAL, LOAD, OFFSET_NUMBER, REFUSE, RETURN
from zarathustra.sandbox.support import SYS_LANDLOCK_CREATE_RULESET

# x86-64 system calls that the default Docker and containerd profiles deny to a container without capabilities.
REFUSED = {
    "syslog": 103, "personality": 135, "ustat": 136, "modify_ldt": 154, "pivot_root": 155, "adjtimex": 159,
    "acct": 163, "mount": 165, "umount2": 166, "swapon": 167, "reboot": 169, "sethostname": 170, "iopl": 172,
    "quotactl": 179, "clock_settime": 227, "mbind": 237, "set_mempolicy": 238, "kexec_load": 246, "add_key": 248,
    "request_key": 249, "keyctl": 250, "unshare": 272, "move_pages": 279, "perf_event_open": 298, "fanotify_init": 300,
    "name_to_handle_at": 303, "open_by_handle_at": 304, "setns": 308, "process_vm_readv": 310, "process_vm_writev": 311,
    "kcmp": 312, "finit_module": 313, "bpf": 321, "userfaultfd": 323, "io_uring_setup": 425, "open_tree": 428,
    "move_mount": 429, "fsopen": 430,
}  # fmt: skip
PR_SET_SECCOMP, PR_SET_NO_NEW_PRIVS, SECCOMP_MODE_FILTER = 22, 38, 2


class Program(ctypes.Structure):
    _fields_ = (("length", ctypes.c_ushort), ("instructions", ctypes.c_char_p))


def enter_container() -> None:
    """Block the system calls in REFUSED for this process and its children. Raises OSError."""
    block_calls(REFUSED.values(), REFUSE)


def hide_landlock() -> None:
    """Make this process and its children see a kernel without Landlock."""
    block_calls([SYS_LANDLOCK_CREATE_RULESET], ERRNO | errno.ENOSYS)


def block_calls(numbers, action: int) -> None:
    instructions = [(LOAD, 0, 0, OFFSET_NUMBER)]
    for number in numbers:
        instructions += [(JUMP_EQUAL, 0, 1, number), (RETURN, 0, 0, action)]
    instructions.append((RETURN, 0, 0, ALLOW))
    program = Program(len(instructions), b"".join(struct.pack("=HBBI", *instruction) for instruction in instructions))
    libc = ctypes.CDLL(None, use_errno=True)
    if libc.prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) or libc.prctl(
        PR_SET_SECCOMP, SECCOMP_MODE_FILTER, ctypes.byref(program), 0, 0
    ):
        raise OSError(ctypes.get_errno(), "load the container's profile")
