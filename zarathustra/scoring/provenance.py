"""Provenance of a result: the platform that computed it, and a digest that requires running the evaluation."""

import hashlib
import platform
from collections.abc import Iterable
from functools import cache
from importlib.util import find_spec

import numpy as np
from numpy.typing import NDArray

from zarathustra.core.promotion import ModelRun

MAX_PLATFORM_LENGTH = 120  # a report has 4 KiB for everything


@cache
def describe_platform() -> str:
    """Return the machine and library versions for a report's `engine`. Workers use the same Python as their parent."""
    from importlib.metadata import version  # imported lazily: sandboxed processes load this module but never need it

    machine = " ".join(filter(None, (platform.system(), platform.machine(), *platform.libc_ver())))
    libraries = ", ".join(f"{name} {version(name)}" for name in ("numpy", "scipy") if find_spec(name))
    return f"{machine}, Python {platform.python_version()}, {libraries}"[:MAX_PLATFORM_LENGTH]


def compute_checksum(values: NDArray[np.floating]) -> int:
    """Return a 64-bit checksum of an array that ignores the sign of zeros and the payload of NaNs."""
    canonical = np.nan_to_num(values.astype("<f8")) + 0.0
    return int.from_bytes(hashlib.sha256(canonical.tobytes()).digest()[:8], "little")


def digest_losses(runs: Iterable[ModelRun]) -> bytes:
    """Return SHA-256 over the models' losses on all samples, or over their checksums if they keep no losses.

    Operators on different software versions compare values derived from this hash, so its computation must never
    change.
    """
    digest = hashlib.sha256()
    for run in runs:
        digest.update(run.checksum.to_bytes(8, "little") if run.losses is None else run.losses.astype("<i8").tobytes())
    return digest.digest()
