"""Virtual environments with other versions than the locked ones, for the nightly run. They need a package index."""

import subprocess
from collections.abc import Iterable
from pathlib import Path
from typing import Final

from tools.contracts.solidity import BIN
from tools.paths import ROOT

# A version without a wheel for the chosen Python is skipped. Only these two packages have no wheel at all.
WHEELS_ONLY: Final = ("--only-binary=:all:", "--no-binary=varint", "--no-binary=python-baseconv")
ALL_EXTRAS: Final = ("devnet", "keyring", "solvers", "torch", "tracing")  # they include all others
TEST_LIBRARIES: Final = (
    *("pytest", "pytest-asyncio", "hypothesis", "jsonschema", "trustme"),
    *("catboost", "onnxruntime", "openpyxl", "polars", "skl2onnx"),
)


def resolve_lowest(python: str, extras: Iterable[str]) -> list[str]:
    """Pin the lowest version of each dependency that `pyproject.toml` declares, and the newest of their own."""
    options = ("--resolution=lowest-direct", f"--python-version={python}", "--no-annotate", "--no-header")
    chosen = (f"--extra={extra}" for extra in extras)
    return _run_uv("pip", "compile", "pyproject.toml", *options, *WHEELS_ONLY, *chosen).split()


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
