"""Virtual environments with other versions than the locked ones, for the nightly run. They need a package index."""

import subprocess
from collections.abc import Iterable
from pathlib import Path
from typing import Final

from tools.contracts.solidity import BIN
from tools.paths import ROOT

OLDEST_PYTHON: Final = "3.11"


def resolve_lowest(extras: Iterable[str]) -> list[str]:
    """Pin the lowest version of each dependency that `pyproject.toml` declares, and the newest of their own."""
    options = ("--resolution=lowest-direct", f"--python-version={OLDEST_PYTHON}", "--no-annotate", "--no-header")
    return _run_uv("pip", "compile", "pyproject.toml", *options, *(f"--extra={extra}" for extra in extras)).split()


def create_environment(folder: Path, python: Path, requirements: Iterable[str]) -> Path:
    """Create a virtual environment with pip and these requirements, and return its Python."""
    _run_uv("venv", "--clear", "--python", python, folder)
    _run_uv("pip", "install", "--python", folder, "pip", *requirements)
    return folder / "bin" / "python"


def list_installed(python: Path) -> set[str]:
    """Return an environment's packages, each as `name==version`."""
    return set(_run_uv("pip", "freeze", "--python", python).splitlines())


def _run_uv(*arguments: str | Path) -> str:
    return subprocess.check_output([BIN / "uv", *arguments], cwd=ROOT, text=True)
