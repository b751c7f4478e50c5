"""Extracts the source code of an earlier release from git."""

import subprocess
from io import BytesIO
from pathlib import Path
from zipfile import ZipFile

from tests.kit.paths import ROOT

LAST_UNCAPPED, LAST_UNCAPPED_TAG = "1a8cd756", "0.8.0.dev0"  # the last release that deploys contracts 0.6.0


def extract_release(commit: str, folder: Path, *more_paths: str) -> Path:
    command = ["git", "archive", "--format=zip", commit, "zarathustra", "services", "proto", *more_paths]
    archive = subprocess.run(command, cwd=ROOT, check=True, capture_output=True).stdout  # noqa: S603
    with ZipFile(BytesIO(archive)) as files:
        files.extractall(folder)
    return folder
