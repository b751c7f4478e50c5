"""An emulated ARM CPU, on which tests compare the engines' results.

`install` puts an emulator, and Python with numpy for ARM, into `.cache/arm`: 1.3 GB. It needs micromamba.
"""

import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

from tests.kit.paths import ROOT
from zarathustra.legacy.exact_engine.digest import DIGESTS

FOLDER = ROOT / ".cache/arm"
EMULATOR, SYSTEM = FOLDER / "emulator/bin/qemu-execve-aarch64", FOLDER / "system"
PYTHON, PACKAGES = SYSTEM / "bin/python3", SYSTEM / "lib/python3.13/site-packages"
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
    packages = ("python=3.13", "numpy", "sysroot_linux-aarch64")
    _create(SYSTEM, "--platform", "linux-aarch64", *packages)
    _create(EMULATOR.parents[1], "qemu-execve-aarch64")
    wheel = ("--platform=manylinux2014_aarch64", "--python-version=3.13", "--only-binary=:all:", "--no-deps")
    command = [sys.executable, "-m", "pip", "install", "--quiet", f"--target={PACKAGES}", *wheel, "safetensors"]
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
