"""Released functions that take a project's files as bytes. Their successors take a `ProjectSpec`."""

from collections.abc import Mapping
from pathlib import Path

from zarathustra.core.types import ProjectId
from zarathustra.formats.spec import ProjectSpec
from zarathustra.relaying.public_split import PublicSplit, build_public_split
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.projects.folder import build_data_files, read_project_model
from zarathustra.sdk.training.starter_kit import build_starter_kit


async def build_kit(
    reader: Reader,
    project_id: ProjectId,
    *,
    architecture: bytes,
    evaluator: bytes,
    metadata: bytes,
    data: bytes = b"",
    preprocessing: bytes = b"",
) -> Mapping[str, bytes]:
    """Return the starter kit's files by name. Deprecated: use `build_starter_kit`."""
    spec = ProjectSpec(architecture=architecture, evaluator=evaluator, preprocessing=preprocessing, metadata=metadata)
    return await build_starter_kit(reader, project_id, spec, data)


def build_table(data: bytes, preprocessing: bytes) -> dict[str, bytes]:
    """Return a table's training rows by file name. Deprecated: use `build_data_files`."""
    return build_data_files(ProjectSpec(preprocessing=preprocessing), data)


def read_model_file(path: Path, architecture: bytes) -> bytes:
    """Read a folder's model file. Deprecated: use `read_project_model`."""
    return read_project_model(path, ProjectSpec(architecture=architecture))


def load_public_split(architecture: bytes, evaluator: bytes, labels: bytes, rows: int) -> PublicSplit:
    """Load a leaderboard's labels. Deprecated: use `build_public_split`."""
    return build_public_split(ProjectSpec(architecture=architecture, evaluator=evaluator), labels, rows)
