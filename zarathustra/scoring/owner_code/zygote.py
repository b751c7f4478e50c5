"""Zygote (fork server) that forks a sandboxed child for each round of a Python evaluator. Loads NumPy, not torch.

`runner` starts it as `python -m zarathustra.scoring.owner_code.zygote <socket fd> <parent pid>`, with
`runner.ENVIRONMENT` as its entire environment.
"""

import os
import sys

import numpy as np
from numpy._core._multiarray_umath import __cpu_dispatch__, __cpu_features__  # type: ignore[import-not-found]

from zarathustra.sandbox import isolation
from zarathustra.sandbox.zygote import serve_forked
from zarathustra.scoring.owner_code import program

LIMITS = isolation.Limits(memory_bytes=256 * 1024 * 1024, cpu_seconds=5, has_randomness=False)


def main(descriptor: int, parent: int) -> None:
    """Preload everything that an evaluator may use, then serve. Exits if NumPy still uses CPU-specific kernels."""
    is_pinned = os.environ.get("NPY_DISABLE_CPU_FEATURES") != ""  # `project check` enables all CPU features
    if is_pinned and any(__cpu_features__[name] for name in __cpu_dispatch__):
        raise SystemExit("numpy chooses its kernels by processor")
    warm_up()
    serve_forked(descriptor, parent, program.serve, greeting={}, limits=LIMITS)


def warm_up() -> None:
    """Trigger NumPy's lazy imports now, because a sandboxed child cannot open files."""
    square = np.eye(2)
    np.linalg.inv(square @ square)
    np.fft.fft(square[0])
    np.polynomial.Polynomial([1.0, 2.0])(1.0)
    program.rehearse()


if __name__ == "__main__":
    main(int(sys.argv[1]), int(sys.argv[2]))
