"""Compile the float32 engine's C kernels into one shared library per instruction set.

    python tools/kernels.py

The compiler is the clang in PyPI's `ziglang`, so no system compiler is needed, and any machine builds the same bytes
for all targets. Libraries that are up to date are skipped. The build hook and the Dockerfile run this file on its own,
so it imports only the standard library.
"""

import hashlib
import os
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from importlib.metadata import version
from pathlib import Path

ENGINE = Path(__file__).resolve().parents[1] / "zarathustra/scoring/float32"
SOURCES, LIBRARIES = ENGINE / "kernels", ENGINE / "lib"

TARGETS = {
    "avx512": ("-target", "x86_64-linux-gnu", "-mcpu=x86_64_v4-prefer_256_bit"),
    "avx2": ("-target", "x86_64-linux-gnu", "-mcpu=x86_64_v3"),
    "neon": ("-target", "aarch64-linux-gnu", "-mcpu=generic"),
}
# Scores depend on every rounding, so the compiler must not fuse or reorder operations: never add -ffast-math.
LANGUAGE = ("-std=gnu23", "-ffp-contract=off", "-fno-math-errno", "-ffreestanding")
WARNINGS = ("-Wall", "-Wextra", "-Wshadow", "-Wdouble-promotion", "-Wvla", "-Werror", "-Wno-psabi")
CODE = ("-O2", "-g0", "-fPIC", "-fno-stack-protector")
# A call into libc is a link error (-z defs), so the libraries load on any Linux distribution. A call between kernels
# never resolves to another library's function of the same name (-Bsymbolic).
LINKING = ("-shared", "-nostdlib", "-Wl,-z,defs", "-Wl,-Bsymbolic")
FLAGS = (*LANGUAGE, *WARNINGS, *CODE, *LINKING)


def main() -> None:
    try:
        with ThreadPoolExecutor() as pool:
            list(pool.map(build, TARGETS))
    except subprocess.CalledProcessError:
        sys.exit("The C kernels did not compile; the compiler's messages are above.")


def build(target: str) -> None:
    """Build a target's library, unless the sources, flags and compiler are those of its last build."""
    library = LIBRARIES / f"kernels-{target}.so"
    stamp, flags = library.with_suffix(".stamp"), (*TARGETS[target], *FLAGS)
    fingerprint = _compute_fingerprint(flags)
    if library.exists() and stamp.exists() and stamp.read_text() == fingerprint:
        return
    LIBRARIES.mkdir(exist_ok=True)
    stamp.unlink(missing_ok=True)
    compile_kernels(flags, library)
    stamp.write_text(fingerprint)


def compile_kernels(flags: Sequence[str], output: Path, sources: Path = SOURCES) -> None:
    """Compile all C files of a folder. The output is replaced atomically, because running processes have it mapped."""
    names = sorted(path.name for path in sources.glob("*.c"))
    with tempfile.TemporaryDirectory(dir=output.parent) as scratch:
        built = Path(scratch, output.name)
        # Zig's cache is in the home directory by default, which a build may be unable to write to.
        caches = {"ZIG_GLOBAL_CACHE_DIR": scratch, "ZIG_LOCAL_CACHE_DIR": scratch}
        command = [sys.executable, "-m", "ziglang", "cc", *flags, *names, "-o", str(built)]
        subprocess.run(command, cwd=sources, env=os.environ | caches, check=True)
        built.replace(output)


def _compute_fingerprint(flags: Sequence[str]) -> str:
    """Return a line for the sources, which `native` checks when it loads the library, and one for the compiler."""
    sources = b"".join(path.read_bytes() for path in sorted(SOURCES.glob("*.[ch]")))
    compiler = repr((version("ziglang"), flags)).encode()
    return "\n".join(hashlib.sha256(part).hexdigest() for part in (sources, compiler))


if __name__ == "__main__":
    main()
