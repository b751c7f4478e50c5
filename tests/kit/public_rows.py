"""Projects with public test rows, as `project init --data` of release 0.11.0 wrote them without `--holdout`."""

from pathlib import Path
from typing import Literal
from zipfile import ZipFile

from tests.kit.paths import ROOT
from zarathustra.drafting.baselines.networks import build_random_parameters
from zarathustra.sdk.projects.folder import ARCHITECTURE, INITIAL


def extract_public_rows_project(parent: Path, kind: Literal["table", "text"]) -> Path:
    """Write a project's folder into `parent`, and return it. The text's weights (3 MB) are not kept, but random."""
    with ZipFile(ROOT / "tests" / "golden" / "public_rows.zip") as archive:
        archive.extractall(parent, [name for name in archive.namelist() if name.startswith(f"{kind}/")])
    folder = parent / kind
    if kind == "text":
        (folder / INITIAL).write_bytes(build_random_parameters((folder / ARCHITECTURE).read_bytes(), seed=0))
    return folder
