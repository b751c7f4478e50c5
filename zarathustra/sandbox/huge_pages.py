"""Moves a zygote's memory to transparent huge pages, which makes its children cheaper to fork, run and end.

These are only hints. A kernel without huge pages, or one before Linux 6.1, rejects some or all of them.
"""

import ctypes
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from zarathustra.sandbox.support import load_libc

HUGE_PAGE_BYTES: Final = 2 * 1024 * 1024
MADV_HUGEPAGE: Final = 14
MADV_COLLAPSE: Final = 25
RESERVED_BYTES: Final = 3 * HUGE_PAGE_BYTES
SMALL_PAGE_BYTES: Final = 64 * 1024  # of the reserve, for the zygote's own later allocations
HOLE_SIZES: Final = tuple(1 << power for power in range(20, 3, -1))  # from 1 MiB to 16 bytes


def fill_heap() -> None:
    """Allocate the gaps that imports have left in the heap, so that a child's arrays go to `reserve_heap`'s pages.

    A child shares those gaps with the zygote, and would take a page fault and a copy for every 4 KiB that it writes.
    """
    signature = ctypes.CFUNCTYPE(ctypes.c_size_t, ctypes.c_size_t)
    malloc, heap_end = signature(("malloc", load_libc())), signature(("sbrk", load_libc()))(0)
    for size in HOLE_SIZES:
        while 0 < malloc(size) < heap_end:
            pass


def collapse_memory() -> None:
    """Make the private memory physically contiguous. Forking and exiting visit the kernel's record of each page."""
    for start, end in _iter_anonymous_mappings():
        for address in range(_round_up(start), end - HUGE_PAGE_BYTES + 1, HUGE_PAGE_BYTES):
            _advise(address, HUGE_PAGE_BYTES, MADV_COLLAPSE)


def reserve_heap() -> None:
    """End the heap with untouched huge pages, so that a child's first arrays take one page fault instead of hundreds.

    This relies on `malloc` keeping freed memory, as the tunables in `scoring.worker_environment` make it do.
    """
    realloc = ctypes.CFUNCTYPE(ctypes.c_void_p, ctypes.c_void_p, ctypes.c_size_t)(("realloc", load_libc()))
    if start := realloc(None, RESERVED_BYTES):
        boundary = _round_up(start + 2 * SMALL_PAGE_BYTES)
        _advise(boundary, start + RESERVED_BYTES - boundary, MADV_HUGEPAGE)
        realloc(start, boundary - SMALL_PAGE_BYTES - start)  # the part before the first huge page stays allocated


def _iter_anonymous_mappings() -> Iterator[tuple[int, int]]:
    for line in Path("/proc/self/maps").read_bytes().splitlines():
        addresses, permissions, _offset, _device, _inode, *name = line.split()
        if permissions == b"rw-p" and name in ([], [b"[heap]"]):
            start, end = addresses.split(b"-")
            yield int(start, 16), int(end, 16)


def _round_up(address: int) -> int:
    return address + -address % HUGE_PAGE_BYTES


def _advise(address: int, length: int, advice: int) -> None:
    load_libc().madvise(ctypes.c_void_p(address), ctypes.c_size_t(length), advice)
