"""Extracts the source code of an earlier release from git."""

import subprocess
from io import BytesIO
from pathlib import Path
from zipfile import ZipFile

from tests.kit.paths import ROOT

LAST_RELEASE = "c868d821"
LAST_UNCAPPED = "1a8cd756"  # release 0.8.0, which tests run only to create stored state
TAG_0_8 = "0.8.0.dev0"  # of its image
KERNELS = "zarathustra/scoring/float32/lib"


def extract_release_0_8(folder: Path) -> Path:
    """Extract all of the last release that deploys contracts 0.6.0."""
    return extract_runnable_release(LAST_UNCAPPED, folder)


def extract_runnable_release(commit: str, folder: Path) -> Path:
    """Extract all of a release, with this checkout's kernels and programs."""
    extract_release(commit, folder, ".")
    (folder / ".cache").symlink_to(ROOT / ".cache")
    link_kernels(folder)
    return folder


def link_kernels(release: Path) -> None:
    """Give a release this checkout's compiled kernels, which include its own with the same signatures.

    Their stamps stay behind, because the release would reject a library that has further sources.
    """
    (release / KERNELS).mkdir()
    for library in (ROOT / KERNELS).glob("*.so"):
        (release / KERNELS / library.name).symlink_to(library)


def extract_release(commit: str, folder: Path, *more_paths: str) -> Path:
    return extract_paths(commit, folder, "zarathustra", "services", "proto", *more_paths)


def has_commit(commit: str) -> bool:
    """Return whether git has a commit. A ZIP download and a shallow clone do not."""
    command = ["git", "cat-file", "-e", commit]
    try:
        return subprocess.run(command, cwd=ROOT, check=False, capture_output=True).returncode == 0  # noqa: S603
    except FileNotFoundError:
        return False


def extract_paths(commit: str, folder: Path, *paths: str) -> Path:
    command = ["git", "archive", "--format=zip", commit, *paths]
    archive = subprocess.run(command, cwd=ROOT, check=True, capture_output=True).stdout  # noqa: S603
    with ZipFile(BytesIO(archive)) as files:
        files.extractall(folder)
    return folder
