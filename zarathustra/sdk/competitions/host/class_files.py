"""The public files that grading needs. Gateways may evict them after a class has ended, so its folder can stand in."""

from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Final, cast

from zarathustra.core.types import Cid, ProjectId
from zarathustra.files.user_files import read_file, write_file
from zarathustra.formats.limits import MAX_PARAMETERS_BYTES
from zarathustra.formats.metadata import MAX_BYTES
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


def add_folder(reader: Reader, folder: Path) -> Reader:
    """Return a reader that downloads only the files that a project's folder lacks. Raises Invalid."""
    files = load_artefacts(folder).list_files()
    files += [read_file(path, max_bytes=MAX_BYTES) for path in (folder / PUBLISHED).glob("*.json")]
    local = _LocalFirst({compute_cid(one): one for one in files}, reader.artefacts)
    return replace(reader, artefacts=cast(NetworkFiles, local))  # grading only fetches


async def fetch_class_files(reader: Reader, project_id: ProjectId) -> Artefacts:
    """Return a competition's files as they were published, without the training data. Raises Retry(UNAVAILABLE)."""
    project = await reader.market.fetch_project(project_id)
    fetch = partial(reader.artefacts.fetch, max_bytes=MAX_PARAMETERS_BYTES)
    spec = await fetch_spec(reader, project_id, "architecture", "evaluator", project=project)
    metadata = await fetch(project.params.metadata_cid)
    spec = spec.extend(metadata=metadata, preprocessing=await fetch_linked_preprocessing(reader, metadata))
    base = await fetch_referenced_file(reader, spec.get_file("architecture"))
    return Artefacts.from_spec(spec, await fetch(project.params.parameters_cid), base=base)
