"""Zygote (fork server) that forks a sandboxed child for each round of a Python evaluator. Loads NumPy, not torch.

`runner` starts it as `python -m zarathustra.scoring.owner_code.zygote <socket fd> <parent pid>`, with
`runner.ENVIRONMENT` as its entire environment.
"""

import os
import sys
from importlib import import_module

import numpy as np
from numpy._core._multiarray_umath import __cpu_dispatch__, __cpu_features__  # type: ignore[import-not-found]

from zarathustra.formats.python_imports import GOAL_IMPORTS, is_scipy
from zarathustra.sandbox import isolation
from zarathustra.sandbox.zygote import serve_forked
from zarathustra.scoring.owner_code import profiling, program
from zarathustra.scoring.owner_code.messages import CPU_SECONDS

LIMITS = isolation.Limits(memory_bytes=256 * 1024 * 1024, cpu_seconds=CPU_SECONDS, has_randomness=False)
LAZY_IMPORTS = frozenset({"encodings.ascii", "encodings.latin_1", "encodings.unicode_escape", "numpy.ctypeslib"})


def main(descriptor: int, parent: int) -> None:
    """Preload everything that an evaluator may use, then serve. Exits if NumPy still uses CPU-specific kernels."""
    is_pinned = os.environ.get("NPY_DISABLE_CPU_FEATURES") != ""  # `project check` enables all CPU features
    if is_pinned and any(__cpu_features__[name] for name in __cpu_dispatch__):
        raise SystemExit("numpy chooses its kernels by processor")
    warm_up()
    serve_forked(descriptor, parent, program.serve, greeting={}, limits=LIMITS)


def warm_up() -> None:
    """Import all that an evaluator may use except SciPy, because a sandboxed child cannot open files."""
    for name in sorted(GOAL_IMPORTS | LAZY_IMPORTS | {profiling.__name__}):
        if not is_scipy(name):
            import_module(name)
    square = np.eye(2)
    np.linalg.inv(square @ square)
    program.rehearse()


if __name__ == "__main__":
    main(int(sys.argv[1]), int(sys.argv[2]))
