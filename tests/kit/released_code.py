"""Extracts the source code of an earlier release from git."""

import subprocess
from io import BytesIO
from pathlib import Path
from zipfile import ZipFile

from tests.kit.paths import ROOT


def extract_release(commit: str, folder: Path) -> Path:
    command = ["git", "archive", "--format=zip", commit, "zarathustra", "services", "proto"]
    archive = subprocess.run(command, cwd=ROOT, check=True, capture_output=True).stdout  # noqa: S603
    with ZipFile(BytesIO(archive)) as files:
        files.extractall(folder)
    return folder
