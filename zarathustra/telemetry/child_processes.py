"""Measures the CPU time and memory of a process's descendants, which the `process_…` metrics leave out."""

import os
import sys
import time
from collections import defaultdict
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

# Positions in /proc/PID/stat, after the command's name.
PARENT, RESIDENT_PAGES = 1, 21
ALL_TICKS: Final = slice(11, 15)  # user and system time, of the process and of the children that it has waited for


class Usage(NamedTuple):
    cpu_seconds: float
    resident_bytes: int  # shared pages count once for each process


class Stopwatch:
    """Measures how long work in this process and its descendants would take if nothing else ran on the machine."""

    def __init__(self) -> None:
        self._started = time.monotonic()
        self._cpu_before = read_cpu_seconds()

    def read(self) -> float:
        """Return the CPU seconds so far, or the elapsed time if that is less, as it is with several busy threads."""
        return min(time.monotonic() - self._started, max(0.0, read_cpu_seconds() - self._cpu_before))


def read_cpu_seconds() -> float:
    """Return the CPU time of this process and its descendants. Only Linux has it, so other systems use the clock."""
    has_proc = sys.platform == "linux"
    return time.process_time() + measure_descendants().cpu_seconds if has_proc else time.monotonic()


def measure_descendants() -> Usage:
    """Return the total usage of this process's descendants. The CPU time includes those that have ended."""
    children = defaultdict[int, dict[int, list[bytes]]](dict)
    for folder in Path("/proc").glob("[0-9]*"):
        with suppress(OSError, IndexError):  # it has just ended
            fields = (folder / "stat").read_bytes().rpartition(b")")[2].split()
            children[int(fields[PARENT])][int(folder.name)] = fields
    ticks, pages, parents = 0, 0, [os.getpid()]
    while parents:
        for pid, fields in children.pop(parents.pop(), {}).items():
            ticks += sum(map(int, fields[ALL_TICKS]))
            pages += int(fields[RESIDENT_PAGES])
            parents.append(pid)
    ended = os.times()
    seconds = ticks / os.sysconf("SC_CLK_TCK") + ended.children_user + ended.children_system
    return Usage(seconds, pages * os.sysconf("SC_PAGE_SIZE"))
