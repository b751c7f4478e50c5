"""Runs a benchmark as on a CPU without AVX-512, so that the engine and its peers all use their AVX2 code.

    python -m benchmarks.engine.avx2 MODULE [ARGUMENT ...]

On a CPU with AVX-512, this needs the flag `cpuid_fault` in /proc/cpuinfo.
"""

import os
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from tools.paths import ROOT
from zarathustra.scoring.float32.native import load_kernels

SOURCE: Final = Path(__file__).with_name("hide_avx512.c")
LIBRARY: Final = ROOT / ".cache" / "hide_avx512.so"


def repeat_with_avx2() -> None:
    """Run this program again with AVX2, if it has used AVX-512."""
    if load_kernels().name == "avx512":
        print(flush=True)
        run_with_avx2(sys.orig_argv[1:])


def run_with_avx2(arguments: Sequence[str]) -> None:
    environment = dict(os.environ)
    if load_kernels().name == "avx512":
        if environment.get("LD_PRELOAD") == str(LIBRARY) or "cpuid_fault" not in Path("/proc/cpuinfo").read_text():
            sys.exit("This machine cannot hide AVX-512. Measure AVX2 on a CPU without it.")
        compiler = sys.executable, "-m", "ziglang", "cc", "-O2", "-shared", "-fPIC"
        subprocess.run([*compiler, SOURCE, "-o", LIBRARY], check=True)  # noqa: S603
        environment["LD_PRELOAD"] = str(LIBRARY)
    subprocess.run([sys.executable, *arguments], env=environment, check=True)  # noqa: S603


if __name__ == "__main__":
    run_with_avx2(["-m", *sys.argv[1:]])
