"""Writes the wheel's type stubs for the SDK's old import paths, which exist only as rows in `zarathustra.compat`.

python -m tools.stubs FOLDER
"""

import sys
from collections.abc import Mapping
from pathlib import Path

from zarathustra.compat.modules import MOVED
from zarathustra.compat.names import RENAMED


def build_stubs() -> Mapping[Path, str]:
    """Return the text of each stub by its path in the wheel."""
    old_paths = [old for old in MOVED if old.startswith("zarathustra.sdk.")]
    packages = {old.rpartition(".")[0] for old in old_paths}
    return {
        Path(*old.split("."), *(["__init__"] if old in packages else [])).with_suffix(".pyi"): _build_stub(MOVED[old])
        for old in old_paths
    }


def _build_stub(module: str) -> str:
    lines = ["# Deprecated path.", "from typing import Any", "", f"from {module} import *"]
    for old, new in RENAMED.items():
        old_module, _, old_name = old.rpartition(".")
        if old_module == module:
            new_module, _, new_name = new.rpartition(".")
            # A stub exports an assignment, but not an import under another name.
            lines += [f"from {new_module} import {new_name} as _{old_name}", f"{old_name} = _{old_name}"]
    # For names that the module only imports, and for checkers that do not follow imports.
    return "\n".join([*lines, "", "def __getattr__(name: str) -> Any: ...", ""])


def write_stubs(folder: Path) -> None:
    """Write all stubs below `folder`."""
    for path, text in build_stubs().items():
        (folder / path).parent.mkdir(parents=True, exist_ok=True)
        (folder / path).write_text(text, encoding="utf-8")


if __name__ == "__main__":
    write_stubs(Path(sys.argv[1]))
