"""The warnings that only creation can find, which a project's folder keeps so that `check` and `publish` repeat them.

    creation-warnings.json    {"format": "warnings/1", "files": "…", "warnings": ["…"]}

`files` is a hash of the model, the evaluator and the data. Once one of them changes, the warnings no longer apply. The
file is not published.
"""

import hashlib
import json
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

from zarathustra.files.user_files import write_file
from zarathustra.sdk.projects.folder import ARCHITECTURE, DATA, EVALUATOR, INITIAL, PYTHON_EVALUATOR

FILE: Final = "creation-warnings.json"
FORMAT: Final = "warnings/1"


def save_creation_warnings(folder: Path, warnings: Sequence[str]) -> None:
    """Save any warnings in a folder whose other files are written."""
    if warnings:
        document = {"format": FORMAT, "files": _hash_files(folder), "warnings": list(warnings)}
        write_file(folder / FILE, (json.dumps(document, ensure_ascii=False, indent=1) + "\n").encode())


def load_creation_warnings(folder: Path) -> list[str]:
    """Return the saved warnings that still apply. A missing or damaged file has none."""
    with suppress(OSError, ValueError, TypeError, KeyError):
        document = json.loads((folder / FILE).read_bytes())
        if (document["format"], document["files"]) == (FORMAT, _hash_files(folder)):
            return [str(warning) for warning in document["warnings"]]
    return []


def _hash_files(folder: Path) -> str:
    digest = hashlib.sha256()
    for name in (ARCHITECTURE, INITIAL, EVALUATOR, PYTHON_EVALUATOR, DATA):
        with suppress(FileNotFoundError), (folder / name).open("rb") as file:
            digest.update(hashlib.file_digest(file, "sha256").digest())
    return digest.hexdigest()
