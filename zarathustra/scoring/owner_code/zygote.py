"""Zygote (fork server) that forks a sandboxed child for each round of a Python evaluator. Loads NumPy, not torch.

`runner` starts it as `python -m zarathustra.scoring.owner_code.zygote <socket fd> <parent pid>`, with
`runner.ENVIRONMENT` as its entire environment. Each format with packages has its own zygote, because it loads more
modules. With those, an evaluator in another format could work here, but fail on an earlier release.
"""

import os
import sys
from dataclasses import replace
from functools import partial

from numpy._core._multiarray_umath import __cpu_dispatch__, __cpu_features__  # type: ignore[import-not-found]

from zarathustra.formats import versions
from zarathustra.sandbox import isolation
from zarathustra.sandbox.zygote import serve_forked
from zarathustra.scoring.owner_code import profiling, program  # noqa: F401  (`check` profiles in the sandbox)
from zarathustra.scoring.owner_code.messages import CPU_SECONDS, WITH_PACKAGES

LIMITS = isolation.Limits(memory_bytes=256 * 1024 * 1024, cpu_seconds=CPU_SECONDS, has_randomness=False)
LANGUAGE_LIMITS = replace(LIMITS, memory_bytes=768 * 1024 * 1024)  # with room for a tokenizer of 262,000 tokens


def main(descriptor: int, parent: int) -> None:
    """Preload everything that an evaluator may use, then serve. Exits if NumPy still uses CPU-specific kernels."""
    is_pinned = os.environ.get("NPY_DISABLE_CPU_FEATURES") != ""  # `project check` enables all CPU features
    if is_pinned and any(__cpu_features__[name] for name in __cpu_dispatch__):
        raise SystemExit("numpy chooses its kernels by processor")
    program.warm_up()
    run: program.RunJob = program.run_job
    if package_format := os.environ.get(WITH_PACKAGES):
        from zarathustra.scoring.owner_code.packed import rounds

        rounds.warm_up(package_format)
        run = rounds.run_job
    limits = LANGUAGE_LIMITS if package_format == versions.EVALUATOR_13 else LIMITS
    # Importing a later format's name fails in the earlier formats, as it does on earlier releases.
    if package_format not in (versions.EVALUATOR_12, versions.EVALUATOR_13):
        del versions.EVALUATOR_12
    if package_format != versions.EVALUATOR_13:
        del versions.EVALUATOR_13
    serve_forked(descriptor, parent, partial(program.serve, run=run), greeting={}, limits=limits)


if __name__ == "__main__":
    main(int(sys.argv[1]), int(sys.argv[2]))
