"""An emulated ARM CPU, on which tests compare the engines' results.

`install` puts an emulator, and our versions of Python and NumPy for ARM, into `.cache/arm`. It needs micromamba.
"""

import json
import os
import shutil
import subprocess
import sys
import sysconfig
from importlib.metadata import version
from pathlib import Path

from tests.kit.paths import ROOT
from zarathustra.legacy.exact_engine.digest import DIGESTS

FOLDER = ROOT / ".cache/arm"
EMULATOR, SYSTEM = FOLDER / "emulator/bin/qemu-execve-aarch64", FOLDER / "system"
VERSION = sysconfig.get_python_version()  # the tests' helpers need our own syntax
PYTHON, PACKAGES = SYSTEM / "bin/python3", SYSTEM / f"lib/python{VERSION}/site-packages"
LIBRARIES = SYSTEM / "aarch64-conda-linux-gnu/sysroot"
COMMAND = (str(EMULATOR), "-L", str(LIBRARIES), str(PYTHON))
PROGRAM = """
import json, platform
from zarathustra.legacy.exact_engine.digest import compute_digests
print(json.dumps([platform.machine(), compute_digests()]))
"""


def is_installed() -> bool:
    return EMULATOR.exists() and LIBRARIES.exists() and (PACKAGES / "safetensors").exists()


def install() -> None:
    packages = (f"python={VERSION}", "libstdcxx", "sysroot_linux-aarch64")
    _create(SYSTEM, "--platform", "linux-aarch64", *packages)
    _create(EMULATOR.parents[1], "qemu-execve-aarch64")
    platforms = ("--platform=manylinux2014_aarch64", "--platform=manylinux_2_28_aarch64")
    wheels = ("--only-binary=:all:", "--no-deps", *(f"{name}=={version(name)}" for name in ("numpy", "safetensors")))
    command = [sys.executable, "-m", "pip", "install", "--quiet", f"--target={PACKAGES}", *platforms, *wheels]
    subprocess.run(command, check=True)  # noqa: S603


def _create(folder: Path, *packages: str) -> None:
    shutil.rmtree(folder, ignore_errors=True)  # micromamba does not replace an incomplete environment
    command = ["micromamba", "create", "--yes", "--quiet", "--channel", "conda-forge", "--prefix", str(folder)]
    subprocess.run([*command, *packages], check=True)  # noqa: S603


def compare() -> list[str]:
    """Return the names of the digests that differ on the emulated ARM CPU."""
    command = [*COMMAND, "-c", PROGRAM]
    environment = {"PYTHONPATH": str(ROOT), "PYTHONDONTWRITEBYTECODE": "1", "PATH": os.environ["PATH"]}
    run = subprocess.run(command, env=environment, capture_output=True, text=True, check=True)  # noqa: S603
    machine, found = json.loads(run.stdout)
    if machine != "aarch64":
        raise RuntimeError(f"the emulated processor is {machine}")
    return [name for name, digest in DIGESTS.items() if found[name] != digest]
