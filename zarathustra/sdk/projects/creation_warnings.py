"""The warnings that only creation can find, which a project's folder keeps so that `check` and `publish` repeat them.

    creation-warnings.json    {"format": "warnings/2", "warnings": [{"text": "…", "objects": false, "files": {…}}]}

`files` has the hashes of the files that a warning is about. Once one of them changes, it no longer applies. A warning
that `objects` stops a project with a reward, unless that is forced. The file is not published.
"""

import hashlib
import json
from collections.abc import Sequence
from contextlib import suppress
from functools import cache, partial
from pathlib import Path
from typing import Final

from zarathustra.drafting.findings import BaselineWarning, Flaw
from zarathustra.files.user_files import write_file
from zarathustra.sdk.projects.folder import ARCHITECTURE, DATA, EVALUATOR, INITIAL, PYTHON_EVALUATOR
from zarathustra.sdk.projects.objections import Objection

FILE: Final = "creation-warnings.json"
FORMAT: Final = "warnings/2"
SCORED_FILES: Final = (ARCHITECTURE, INITIAL, EVALUATOR, PYTHON_EVALUATOR, DATA)


def save_creation_warnings(folder: Path, warnings: Sequence[str], about: Sequence[str] = SCORED_FILES) -> None:
    """Save any warnings in a folder whose other files are written. A `BaselineWarning` is about the baseline alone."""
    hash_file, records = cache(partial(_hash_file, folder)), []
    for warning in warnings:
        names = [INITIAL] if isinstance(warning, BaselineWarning) else about
        files = {name: hash_file(name) for name in names}
        records.append({"text": warning, "objects": isinstance(warning, Flaw), "files": files})
    if records:
        document = {"format": FORMAT, "warnings": records}
        write_file(folder / FILE, (json.dumps(document, ensure_ascii=False, indent=1) + "\n").encode())


def load_creation_warnings(folder: Path) -> list[str]:
    """Return the saved warnings that still apply, some as an `Objection`. A missing or damaged file has none."""
    hash_file = cache(partial(_hash_file, folder))
    with suppress(OSError, ValueError, TypeError, KeyError):
        document = json.loads((folder / FILE).read_bytes())
        if document["format"] == FORMAT:
            return [
                Objection(record["text"]) if record["objects"] else str(record["text"])
                for record in document["warnings"]
                if all(record["files"][name] == hash_file(name) for name in SCORED_FILES if name in record["files"])
            ]
    return []


def _hash_file(folder: Path, name: str) -> str:
    with suppress(FileNotFoundError), (folder / name).open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()
    return ""
