"""The public files that grading needs. Gateways may evict them after a class has ended, so its folder can stand in."""

from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final, cast

from zarathustra.core.types import Cid, ProjectId
from zarathustra.files.reading import read_file
from zarathustra.files.user_files import write_file
from zarathustra.formats.limits import MAX_PARAMETERS_BYTES
from zarathustra.formats.metadata import MAX_BYTES
from zarathustra.formats.spec import ProjectSpec
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.network.files import NetworkFiles
from zarathustra.sdk.projects.definition import Artefacts
from zarathustra.sdk.projects.download import fetch_referenced_file, fetch_spec
from zarathustra.sdk.projects.folder import load_artefacts
from zarathustra.sdk.projects.preprocessing import fetch_linked_preprocessing
from zarathustra.store.port import ArtefactReader
from zarathustra.store.unixfs import compute_cid

PUBLISHED: Final = "published"  # in a project's folder


@dataclass(frozen=True)
class _LocalFirst:
    """Serves files by their CIDs, so an edited file or another project's cannot be mistaken for the published one."""

    files: dict[str, bytes]
    network: ArtefactReader

    async def fetch(self, cid: Cid | str, *, max_bytes: int) -> bytes:
        return self.files.get(cid) or await self.network.fetch(cid, max_bytes=max_bytes)


def save_published_metadata(folder: Path, metadata: bytes) -> None:
    """Keep the metadata in its project's folder with the rules that `publish` adds. Raises Invalid(UNREADABLE)."""
    write_file(folder / PUBLISHED / f"{compute_cid(metadata)}.json", metadata)


def _load_published_metadata(folder: Path) -> list[bytes]:
    return [read_file(path, max_bytes=MAX_BYTES) for path in (folder / PUBLISHED).glob("b*.json")]  # named by CID


def add_folder(reader: Reader, folder: Path) -> Reader:
    """Return a reader that downloads only the files that a project's folder lacks. Raises Invalid."""
    files = load_artefacts(folder).list_files() + _load_published_metadata(folder)
    local = _LocalFirst({compute_cid(one): one for one in files}, reader.artefacts)
    return replace(reader, artefacts=cast(NetworkFiles, local))  # grading only fetches


async def fetch_class_spec(reader: Reader, project_id: ProjectId) -> ProjectSpec:
    """Return a competition's definition as it was published. Raises Retry(UNAVAILABLE)."""
    project = await reader.market.fetch_project(project_id)
    spec = await fetch_spec(reader, project_id, "architecture", "evaluator", project=project)
    metadata = await reader.artefacts.fetch(project.params.metadata_cid, max_bytes=MAX_BYTES)
    return spec.extend(metadata=metadata, preprocessing=await fetch_linked_preprocessing(reader, metadata))


async def fetch_class_files(reader: Reader, project_id: ProjectId, spec: ProjectSpec) -> Artefacts:
    """Add the weights that scoring needs to a competition's definition. Raises Retry(UNAVAILABLE)."""
    params = (await reader.market.fetch_project(project_id)).params
    baseline = await reader.artefacts.fetch(params.parameters_cid, max_bytes=MAX_PARAMETERS_BYTES)
    return Artefacts.from_spec(spec, baseline, base=await fetch_referenced_file(reader, spec.get_file("architecture")))
