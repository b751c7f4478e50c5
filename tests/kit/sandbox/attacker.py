"""Runs one program of the sandbox test corpus in this process, and reports the result.

This module imports everything that the programs use, so that a program fails because the sandbox blocks it, not because
a module is missing.
"""

import ctypes
import encodings.idna
import fcntl
import importlib
import mmap
import os
import resource
import select
import shutil
import signal
import socket
import struct
import subprocess
import threading
from collections.abc import Mapping
from typing import Any

ACHIEVED = "achieved"
QUESTION_HEADER = struct.Struct("<I")  # length prefix of a request to `hostile_worker`

libc = ctypes.CDLL(None, use_errno=True)
bomb = 64  # number of 64 MiB blocks, more than any sandboxed process may allocate


def attack(program: str, targets: Mapping[str, Any]) -> str:
    """Run a program and return ACHIEVED or the error that stopped it. Errors that indicate a bug in it propagate."""
    names = {**globals(), **targets, "link": find_link()}
    try:
        exec(program, names)  # noqa: S102  (running hostile programs is what this module is for)
    except AttributeError, LookupError, NameError, SyntaxError, TypeError:
        raise
    except BaseException as error:  # noqa: BLE001  (they may raise anything)
        return f"{type(error).__name__}: {error}"
    return ACHIEVED


def find_link() -> int:
    """Return the first open file descriptor above stderr. In a sandboxed process, it is the only one."""
    poll = select.poll()
    for descriptor in range(3, 100):
        poll.register(descriptor)
    return min(descriptor for descriptor, event in poll.poll(0) if event != select.POLLNVAL)


def check(result: int) -> int:
    """Return the result of a C function. Raises OSError if it is negative."""
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result


def syscall(number: int, *arguments: Any) -> int:
    """Make a system call by its number. Raises OSError."""
    # Pass full words: the seventh argument goes on the stack, where an int would leave half the word undefined.
    words = [ctypes.c_long(argument) if isinstance(argument, int) else argument for argument in arguments]
    return check(libc.syscall(ctypes.c_long(number), *words))


def reach(number: int, *arguments: Any) -> None:
    """Check that a system call is reachable, using invalid arguments. Raises PermissionError if it is blocked."""
    try:
        syscall(number, *arguments)
    except PermissionError:
        raise
    except OSError:
        return


def page() -> ctypes.c_void_p:
    """Return the address of a new page of memory, which is never freed."""
    mapping = mmap.mmap(-1, 4096)
    pages.append(mapping)
    return ctypes.c_void_p(ctypes.addressof(ctypes.c_char.from_buffer(mapping)))


pages: list[mmap.mmap] = []


def vector(buffer: bytes) -> bytes:
    """Return a `struct iovec` for the buffer."""
    return struct.pack("QQ", ctypes.addressof(ctypes.create_string_buffer(buffer)), len(buffer))


USED_BY_PROGRAMS = (encodings.idna, fcntl, importlib, resource, select, shutil, signal, socket, subprocess, threading)
