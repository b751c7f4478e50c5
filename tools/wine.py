"""Windows' own CPython under Wine, for the nightly test of the client wheel. It needs `wine` and `micromamba`."""

import shutil
import sys
from pathlib import Path
from typing import Final

from tools.real_parts import FOLDER, NoPartError, run

VERSION: Final = "3.14"  # the last one whose pipes have the system's code page
# Prefer Microsoft's C runtime, which conda-forge ships, to Wine's. Disable .NET and HTML, or Wine offers downloads.
ENVIRONMENT: Final = {"WINEDEBUG": "-all", "WINEDLLOVERRIDES": "ucrtbase=n,b;mscoree=;mshtml="}
# Extensions in Rust get their randomness from this library, which Wine 8 lacks.
RANDOM_LIBRARY: Final = "bcryptprimitives.dll"
RANDOM_EXPORT: Final = "ProcessPrng=advapi32.SystemFunction036"  # RtlGenRandom takes the same arguments


def install_windows_client(wheel: Path, prefix: Path = FOLDER / f"windows-python-{VERSION}") -> list[str]:
    """Install the client and its dependencies from wheels alone, and return the command that starts their Python."""
    if (wine := shutil.which("wine")) is None:
        raise NoPartError("wine is not installed")
    if not (prefix / RANDOM_LIBRARY).exists():
        _install_python(prefix)
    packages = prefix / "Lib" / "site-packages"
    shutil.rmtree(packages)
    platform = ("--python-platform=x86_64-pc-windows-msvc", f"--python-version={VERSION}", "--only-binary=:all:")
    run(sys.executable, "-m", "uv", "pip", "install", "--no-config", *platform, f"--target={packages}", str(wheel))
    return [wine, str(prefix / "python.exe")]


def _install_python(prefix: Path) -> None:
    channel = ("--channel", "conda-forge", "--override-channels", "--platform", "win-64")
    run("micromamba", "create", "--yes", "--prefix", str(prefix), *channel, f"python={VERSION}")
    (prefix / "DLLs" / "_wmi.pyd").unlink()  # Wine's WMI is incomplete, and `platform` works without it
    zig = (sys.executable, "-m", "ziglang")
    (prefix / "empty.c").touch()  # the linker needs an input
    run(*zig, "clang", "--target=x86_64-windows-msvc", "-c", "empty.c", "-o", "empty.obj", directory=prefix)
    options = ("/dll", "/noentry", f"/export:{RANDOM_EXPORT}", f"/out:{RANDOM_LIBRARY}")
    run(*zig, "lld-link", *options, "empty.obj", directory=prefix)
