"""Checks that this machine can run the demo or the tests, before `tools/prepare.py` downloads anything."""

import ctypes
import platform
import re
import shutil
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from importlib.util import find_spec
from pathlib import Path
from typing import Final

from zarathustra.sandbox.support import find_seccomp_problem

GB: Final = 10**9
MIN_GLIBC: Final = (2, 35)  # for anvil
MIN_MEMORY_GB: Final = 3
NO_OPENMP: Final = "OpenMP is missing, which LightGBM needs. Install libgomp1 on Debian or Ubuntu, or libgomp on Fedora"


@dataclass(frozen=True)
class Needs:
    """The requirements that depend on the command, and on how much is already installed."""

    disk_gb: float
    creates_venv: bool
    runs_checks: bool


def find_problems(root: Path, needs: Needs) -> Iterator[str]:
    """Yield each unmet requirement, with its remedy."""
    if problem := find_seccomp_problem():
        yield problem
        return  # the remaining probes need Linux
    yield from _check_system(needs)
    if needs.creates_venv and not (_has_module("venv") and _has_module("ensurepip")):
        packages = f"python3-venv, or python3.{sys.version_info[1]}-venv,"
        yield f"this Python cannot create a virtual environment. Install {packages} on Debian or Ubuntu"
    if not needs.creates_venv and not (root / f".venv/lib/python3.{sys.version_info[1]}").exists():
        yield ".venv belongs to another version of Python. Delete the folders .venv and .cache"
    if (free := shutil.disk_usage(root).free / GB) < needs.disk_gb:
        yield f"{root} has {free:.1f} GB of free disk space, but needs {needs.disk_gb:g} GB. Free some, or move it"
    if (memory := _read_memory_bytes() / GB) < MIN_MEMORY_GB:
        yield f"this machine has {memory:.1f} GB of memory, but a network needs {MIN_MEMORY_GB} GB. Add memory or swap"


def has_openmp() -> bool:
    try:
        ctypes.CDLL("libgomp.so.1")
    except OSError:
        return False
    return True


def _has_module(name: str) -> bool:
    spec = find_spec(name)
    return spec is not None and spec.origin is not None  # a removed package can leave its empty folder behind


def _check_system(needs: Needs) -> Iterator[str]:
    library, version = platform.libc_ver()
    if library != "glibc" or tuple(map(int, version.split(".")[:2])) < MIN_GLIBC:
        yield (
            f"the local chain needs glibc {MIN_GLIBC[0]}.{MIN_GLIBC[1]}, but this system has "
            f"{version if library == 'glibc' else 'none'}. Use Debian 12, Ubuntu 22.04 or later, if only in a container"
        )
    if needs.runs_checks and platform.machine() != "x86_64":
        yield f"the checks need x86-64 for forge, protoc and helm. On {platform.machine()}, use only `make demo`"
    if needs.runs_checks and not has_openmp():
        yield NO_OPENMP


def _read_memory_bytes() -> int:
    sizes = re.findall(r"(?:Mem|Swap)Total: +(\d+) kB", Path("/proc/meminfo").read_text(encoding="utf-8"))
    return 1024 * sum(map(int, sizes))
