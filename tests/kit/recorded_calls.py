"""Runs the calls of `ordinary_calls.py` on a checkout, and compares their results with those of a release."""

import json
import math
import os
import subprocess
import sys
from collections.abc import Iterator, Mapping
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from tests.kit.paths import GOLDEN

RECORD = GOLDEN / "released_calls.json"
PROGRAM = Path(__file__).with_name("ordinary_calls.py")
TOLERANCE = 1e-3  # CPUs and versions of libraries round differently, and solvers stop at other points
MISSING = "<missing>"

Results = dict[str, dict[str, Any]]  # the facts of each call, by paths such as "predict.shape"


def run_calls(checkout: Path) -> Results:
    """Make all calls in a new process, which has this checkout's code and none of the user's settings."""
    with TemporaryDirectory() as folder:
        output = Path(folder, "results.json")
        environment = {name: value for name, value in os.environ.items() if not name.startswith("ZARATHUSTRA_")}
        environment |= {"PYTHONPATH": str(checkout), "XDG_CONFIG_HOME": folder, "XDG_CACHE_HOME": folder}
        environment["OMP_NUM_THREADS"] = "1"
        subprocess.run([sys.executable, "-P", PROGRAM, output], cwd=folder, env=environment, check=True)  # noqa: S603
        return {name: dict(sorted(_flatten(facts))) for name, facts in json.loads(output.read_text()).items()}


def _flatten(facts: Mapping[str, Any], prefix: str = "") -> Iterator[tuple[str, Any]]:
    for name, value in facts.items():
        if isinstance(value, dict):
            yield from _flatten(value, f"{prefix}{name}.")
        else:
            yield prefix + name, value


def find_differences(released: Mapping[str, Any], found: Mapping[str, Any]) -> dict[str, str]:
    """Describe each fact of a call that has changed or is gone. A new fact, such as a further file, breaks nothing."""
    if "refused" not in released and (failure := found.get("refused") or found.get("crashed")):
        return {"failure": failure}
    return {
        path: f"{value!r} became {found.get(path, MISSING)!r}"
        for path, value in released.items()
        if not _is_same(value, found.get(path, MISSING))
    }


def _is_same(released: Any, found: Any) -> bool:
    if type(released) is not type(found):
        return False
    if isinstance(released, list):
        return len(released) == len(found) and all(map(_is_same, released, found, strict=True))
    if isinstance(released, float):
        return math.isclose(released, found, rel_tol=TOLERANCE, abs_tol=TOLERANCE / 100)
    return bool(released == found)
